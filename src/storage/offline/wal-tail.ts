import type { Fs } from '../../base/platform/files/fs.js';
import type { LogFiles } from './find-log.js';
import type { LogReader } from './log-reader.js';
import type { EntryLog } from './merged-log.js';

/*
 * The last entries of a large WAL are read without reading all of it. Some entries before them are
 * read too, because outcomes, times and changed fields follow from earlier requests.
 */

/** At most about this many bytes and entries before the wanted ones are read. */
const CONTEXT_BYTES = 8 * 1024 * 1024;
const CONTEXT_ENTRIES = 2000;

/** Leaves out the files that end before an entry, unless they are small. */
export async function filesFrom(fs: Fs, log: LogFiles, index: number): Promise<LogFiles> {
  let first = log.files.findLastIndex((file) => file.index !== undefined && file.index <= index);
  let bytes = 0;
  for (const { path } of log.files.slice(0, Math.max(0, first)).reverse()) {
    bytes += (await fs.stat(path))?.size ?? 0;
    if (bytes > CONTEXT_BYTES) break;
    first -= 1;
  }
  return { ...log, files: log.files.slice(Math.max(0, first)) };
}

/** Returns the entries from `index` on, with some before it, as if older ones were purged. */
export function tailOf(reader: LogReader, index: number): EntryLog {
  const { outline, files } = reader;
  const bytes = outline.segments.reduce((sum, { usedBytes }) => sum + usedBytes, 0);
  const count = outline.runs.reduce((sum, run) => sum + run.lastIndex - run.firstIndex + 1, 0);
  const firstIndex = index - Math.min(CONTEXT_ENTRIES, Math.ceil((count * CONTEXT_BYTES) / bytes));
  if (bytes <= CONTEXT_BYTES || firstIndex <= outline.firstIndex) return reader;
  const runs = outline.runs
    .filter(({ lastIndex }) => lastIndex >= firstIndex)
    .map((run) => ({ ...run, firstIndex: Math.max(run.firstIndex, firstIndex) }));
  return {
    files,
    outline: { ...outline, runs, firstIndex, beginsEmpty: false },
    entries: (take, range = {}) =>
      reader.entries(take, { ...range, from: Math.max(range.from ?? 0, firstIndex) }),
  };
}
