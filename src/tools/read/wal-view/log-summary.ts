import type { Fs } from '../../../base/platform/files/fs.js';
import { type LogLimits, limitsOfDump } from '../../wal/log-limits.js';
import { type DumpChoice, selectEntries } from './log-dump.js';
import { type EntryChoice, type OpenOptions, WalView } from './wal-view.js';

/**
 * Opens the view of one member's WAL for `dump-logs`, and passes the chosen entries to `show`.
 * @returns why some of these entries may be missing
 */
export async function summarizeLog(
  fs: Fs,
  choice: DumpChoice,
  options: Pick<OpenOptions, 'decoding' | 'onProgress'>,
  show: (view: WalView, entries: EntryChoice) => Promise<void>,
): Promise<LogLimits> {
  const { path, walDirectory, startIndex = 0, to = Number.POSITIVE_INFINITY, last } = choice;
  const isFiltered = choice.onlyEvents || choice.types !== undefined || choice.to !== undefined;
  // Without a filter the last entries are in the last files, so the others need not be read. With
  // `--last 0` the header is all that is asked for, so it describes the whole WAL.
  const tail = isFiltered || last === 0 ? undefined : last;
  const dataDirectory = walDirectory === undefined ? undefined : path;
  const view = await WalView.open(fs, walDirectory ?? path, {
    ...options,
    dataDirectory,
    last: tail,
  });
  try {
    const { log, entries } = view.parts;
    const range = { from: startIndex, to, withReplaced: true };
    const shown = await selectEntries(entries, range, choice);
    await show(view, shown);
    const firstNeeded = tail ? Math.min(shown.from ?? 0, entries.outline.lastIndex - tail + 1) : 0;
    const { faults, notes } = log.limits({ from: Math.max(startIndex, firstNeeded), to });
    const purged = tail ? [] : limitsOfDump(log.reader, range).faults;
    return { notes, faults: [...new Set([...purged, ...faults])] };
  } finally {
    await view.close();
  }
}
