import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { DecodeOptions } from '../../../tools/decoding/decode-value.js';
import { isClusterEvent } from '../../../tools/read/wal-view/member-survey.js';
import { type DescribedEntry, WalView } from '../../../tools/read/wal-view/wal-view.js';
import { decodeEntryContent } from '../../../tools/wal/decode-entry.js';
import { type EntrySearch, searchFilter, writeFilter } from '../../../tools/wal/entry-search.js';
import { EntryTable, paragraphs } from './entry-table.js';
import type { PrintOptions } from './print-entries.js';
import { walHeader } from './wal-header.js';

interface FollowOptions extends PrintOptions {
  readonly search: EntrySearch;
  readonly onlyEvents: boolean;
  readonly decoding: DecodeOptions;
  /** The first entry to print. Default: the next one that the member writes. */
  readonly from: number | undefined;
}

export interface FollowedEntries {
  readonly from: number;
  /** @param millis when the entry was written, if it is new */
  take(entry: DescribedEntry['entry'], millis: number | undefined): Promise<void>;
}

/** Prints the header for `wal follow`, and returns what prints a readable line for each entry. */
export async function followedEntries(
  path: string,
  options: FollowOptions,
): Promise<FollowedEntries> {
  const { search, onlyEvents, decoding, terminal, write } = options;
  const last = options.from === undefined ? 1 : undefined;
  const view = await WalView.open(nodeFs, path, { decoding, last });
  // Open files would keep their disk space after the member has purged them.
  await view.close();
  const table = new EntryTable(view, { ...options, isLive: true });
  const caveat = 'Entries are shown as they are written, and may be uncommitted or refused.';
  await write(
    `${paragraphs([...(await walHeader(view)), caveat], terminal)}\n${table.heading()}\n`,
  );
  const [isMatch, isWantedWrite] = [searchFilter(search), writeFilter(search)];
  const isSearch =
    isWantedWrite !== undefined || search.user !== undefined || search.kinds.length > 0;
  return {
    from: options.from ?? view.parts.entries.outline.lastIndex + 1,
    async take(entry, millis) {
      view.takeNew(entry);
      if (onlyEvents && !isClusterEvent(entry)) return;
      if (isSearch && !isMatch(decodeEntryContent(entry))) return;
      await write(`${table.row(await view.describeNew(entry, millis, { isWantedWrite }))}\n`);
    },
  };
}
