/**
 * The pages of `top` that open from the list of keys: the value of one key, the history of that
 * key, and the changes in a range of keys.
 */

import { EMPTY_BYTES } from '../../base/bytes.js';
import type { WatchClient } from '../../client/watch-client.js';
import type { Watcher } from '../../client/watcher.js';
import { Event_EventType as EventType, type KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { keyVersions } from '../../tools/read/key-versions.js';
import { hasLog } from '../../tools/sources/abilities.js';
import {
  type KeySource,
  keyAt,
  type SourceChange,
  type SourceRange,
} from '../../tools/sources/source.js';
import { changeText } from '../output/change-text.js';
import { leaseId } from '../output/go-text.js';
import { shownKey, shownValue } from '../output/shown-value.js';
import type { Navigation, Page } from './page.js';
import { TextPage } from './text-page.js';
import { countText } from './view/numbers.js';

/** For a file, only this many of the latest changes are shown. */
const MAX_CHANGES = 1_000;

/** The dependencies of the pages that show keys. */
export interface KeyPagesContext extends DecodeOptions {
  readonly navigation: Navigation;
  readonly source: KeySource;
  /** The client for watches; undefined if the source never changes. */
  readonly watches: Pick<WatchClient, 'watch'> | undefined;
  /** Reports how much of a file has been read; undefined for a cluster. */
  readonly progress: () => string | undefined;
}

/** Shows a key with its decoded value, and keeps it up to date. */
export function valuePage(context: KeyPagesContext, key: Buffer): Page {
  const { navigation, source, watches, progress } = context;
  let shown: KeyValue | undefined;
  return new TextPage({
    navigation,
    title: shownKey(key),
    help: 'h history  c changes',
    progress,
    reload: watches === undefined ? undefined : 'regularly',
    load: async (page) => {
      const found = await keyAt(source, key);
      if (found !== undefined && found.modRevision === shown?.modRevision) return;
      shown = found;
      page.show(
        found === undefined ? ['This key does not exist any more.'] : valueText(found, context),
      );
    },
    onKey: (pressed) => {
      if (pressed === 'h' && shown !== undefined) navigation.open(historyPage(context, shown));
      else if (pressed === 'c')
        navigation.open(changesPage(context, { key, rangeEnd: EMPTY_BYTES }, shownKey(key)));
      else return false;
      return true;
    },
  });
}

/** Returns a line with the metadata of a key, followed by the lines of its value. */
function valueText(keyValue: KeyValue, decoding: DecodeOptions): string[] {
  const { key, value, createRevision, modRevision, version, lease } = keyValue;
  const facts = [
    `revision ${countText(modRevision)}`,
    `version ${countText(version)}`,
    `created at ${countText(createRevision)}`,
    `${countText(value.length)} bytes`,
    ...(lease === 0n ? [] : [`lease ${leaseId(lease)}`]),
  ];
  return [
    facts.join(', '),
    '',
    ...shownValue(key, value, 'auto', { ...decoding, escapesText: true }).split('\n'),
  ];
}

/** Shows the versions of a key, newest first, and the differences between them. */
function historyPage(context: KeyPagesContext, newest: KeyValue): Page {
  const { navigation, source, progress } = context;
  const versions = keyVersions(source, newest);
  const options = { ...context, showsKey: false, showsValues: true };
  return new TextPage({
    navigation,
    title: `history of ${shownKey(newest.key)}`,
    help: '',
    progress,
    reload: 'at-end',
    load: async (page) => {
      if (hasLog(source)) await source.supplement();
      const { done, value } = await versions.next();
      if (done !== true) {
        page.append([...changeText(value, options).split('\n'), '']);
        return;
      }
      page.complete();
      page.append([value === 'created' ? 'created here' : 'Earlier versions are compacted.']);
    },
  });
}

/**
 * Shows the changes in a range: live changes for a cluster, or the latest changes for a file.
 * @param name describes the range in the title
 */
export function changesPage(context: KeyPagesContext, range: SourceRange, name: string): Page {
  const { navigation, source, watches, progress } = context;
  const options = { showsKey: true, showsValues: false };
  const textOf = (change: SourceChange) => changeText({ ...change, previous: undefined }, options);
  let isClosed = false;
  let watcher: Watcher | undefined;
  const readFile = async (page: TextPage): Promise<void> => {
    // Only the lines are kept, because the values may be large.
    let latest: string[] = [];
    if (hasLog(source)) await source.supplement();
    for await (const changes of source.changes({ range, isWhatIsLeft: true })) {
      if (isClosed) return;
      latest = [...latest, ...changes.slice(-MAX_CHANGES).map(textOf)].slice(-MAX_CHANGES);
    }
    page.show(latest.length === 0 ? ['no changes since the last compaction'] : latest);
    page.complete();
  };
  const watch = async (page: TextPage, watching: Watcher): Promise<void> => {
    watcher = watching;
    for await (const { events, error } of watching) {
      if (error !== undefined) throw error;
      const time = new Date().toTimeString().slice(0, 8);
      const lines = events.flatMap(({ type, kv: keyValue }) => {
        if (keyValue === undefined) return [];
        return [`${time} ${textOf({ isDelete: type === EventType.DELETE, keyValue })}`];
      });
      if (lines.length > 0) page.append(lines);
    }
  };
  return new TextPage({
    navigation,
    title: `changes of ${name}`,
    help: '',
    progress: watches === undefined ? progress : () => 'no changes yet',
    staysAtEnd: true,
    load: (page) => (watches === undefined ? readFile(page) : watch(page, watches.watch(range))),
    onClose: () => {
      isClosed = true;
      watcher?.cancel();
    },
  });
}
