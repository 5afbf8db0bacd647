import type { Fs } from '../../../base/platform/files/fs.js';
import type { LogOutline } from '../../../storage/offline/log-outline.js';
import type {
  EntryRange,
  LogEntry,
  LogReaderOptions,
} from '../../../storage/offline/log-reader.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import type { LogSearchResult } from '../../replay/log-search.js';
import { decodeEntryContent, type EntryContent, entryFilter } from '../../wal/decode-entry.js';
import { FoundEntries } from '../../wal/found-entries.js';
import { limitsOfDump } from '../../wal/log-limits.js';
import { type LogChoice, type LogSnapshot, openLog } from '../../wal/open-log.js';

/* The operation behind `dump-logs` for whole entries. `log-summary.ts` has the readable one. */

/** A WAL, and the entries of it that a dump shows. */
export interface DumpChoice extends LogChoice {
  /** The index of the last entry; undefined for the end of the WAL. */
  readonly to: number | undefined;
  /** Names of `ENTRY_TYPES`; undefined for all entries. */
  readonly types: readonly string[] | undefined;
  /** Whether to show only the entries that concern the cluster as a whole. */
  readonly onlyEvents: boolean;
  /** If set, only this many of the selected entries are shown, from the end. */
  readonly last: number | undefined;
}

/** The entries between the start and the end of a dump, whether they are selected or not. */
interface Extent {
  readonly entries: number;
  readonly lastIndex: number;
}

export interface DumpHeading extends Extent {
  /** The snapshot after which the dump starts, if there is one. */
  readonly snapshot: LogSnapshot | undefined;
  /** The index of the first entry, unless a snapshot decides where the dump starts. */
  readonly startIndex: number | undefined;
  readonly outline: LogOutline;
}

interface DumpOptions extends LogReaderOptions {
  readonly onHeading: (heading: DumpHeading) => Promise<void>;
  /** If it returns a promise, the dump waits for it. */
  readonly onEntry: (entry: LogEntry, content: EntryContent) => Promise<void> | undefined;
}

/** @throws what {@link openLog} throws */
export async function dumpLog(
  fs: Fs,
  choice: DumpChoice,
  { onProgress, onHeading, onEntry }: DumpOptions,
): Promise<LogSearchResult> {
  const { to = Number.POSITIVE_INFINITY, types, onlyEvents, last } = choice;
  // The selected entries may lie before the last snapshot.
  const readsAll = (onlyEvents || last !== undefined) && choice.snapshotName === '';
  const startIndex = choice.startIndex ?? (readsAll ? 0 : undefined);
  const { snapshot, from, reader } = await openLog(fs, { ...choice, startIndex }, { onProgress });
  try {
    const { outline } = reader;
    const range = { from, to };
    await onHeading({ snapshot, startIndex, outline, ...extentOf(outline, from, to) });
    const isOfType = types && entryFilter(types);
    // Testing the type needs the decoded entry. Unless it decides which entries are the last ones,
    // that test is left to the pass below, so that no entry is decoded twice.
    const selection = last === undefined ? { ...choice, types: undefined } : choice;
    const { isWanted } = await selectEntries(reader, range, selection);
    let count = 0;
    await reader.entries((entry) => {
      if (!isWanted(entry)) return undefined;
      const content = decodeEntryContent(entry);
      if (isOfType?.(content) === false) return undefined;
      count += 1;
      return onEntry(entry, content);
    }, range);
    return { count, limits: limitsOfDump(reader, range) };
  } finally {
    await reader.close();
  }
}

/** Applies a selection to a range. Finding the last entries takes a pass over that range. */
export async function selectEntries(
  log: EntryLog,
  range: EntryRange,
  { types, onlyEvents, last }: DumpChoice,
): Promise<EntryRange & { readonly isWanted: (entry: LogEntry) => boolean }> {
  const survey = onlyEvents ? await import('./member-survey.js') : undefined;
  const isOfType = types && entryFilter(types);
  const isWanted = (entry: LogEntry): boolean =>
    (survey === undefined || survey.isClusterEvent(entry)) &&
    (isOfType === undefined || isOfType(decodeEntryContent(entry)));
  if (last === undefined) return { ...range, isWanted };
  const found = new FoundEntries(last);
  await log.entries((entry) => (isWanted(entry) ? found.add(entry) : undefined), range);
  return { ...range, ...found.choice() };
}

function extentOf({ runs }: LogOutline, from: number, to: number): Extent {
  const extent = { entries: 0, lastIndex: 0 };
  for (const { firstIndex, lastIndex } of runs) {
    const last = Math.min(lastIndex, to);
    const count = last - Math.max(firstIndex, from) + 1;
    if (count <= 0) continue;
    extent.entries += count;
    extent.lastIndex = last;
  }
  return extent;
}
