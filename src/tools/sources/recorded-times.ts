import { join } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readWhole } from '../../base/platform/files/whole-file.js';
import { firstIndex } from '../../base/sorted-keys.js';
import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../base/time-span.js';
import type { LogOutcomes } from '../../member/replay/outcomes/log-outcomes.js';
import type { LogEntry } from '../../storage/offline/log-reader.js';
import { RevisionTimes, TIMES_FILE } from '../../storage/revision-times.js';
import type { MemberLog } from '../replay/outcomes/member-log.js';

/*
 * Reads the file in which an etcdkit member records when it has applied its revisions. It is the
 * best evidence of times in a data directory, and overrules the times in the ids of requests.
 */

export const RECORD_NAME = "the member's record";

/** Returns the recorded time of the revision that an entry has made. */
export type RecordedTimeOf = (entry: LogEntry) => TimeSpan | undefined;

/**
 * Returns the times that an etcdkit member has recorded in its data directory, if there are any.
 */
export async function recordedTimes(fs: Fs, dataDirectory: string): Promise<TimeEvidence> {
  const name = RECORD_NAME;
  try {
    const file = await readWhole(fs, join(dataDirectory, 'member', TIMES_FILE));
    return { name, spans: RevisionTimes.decode(file).after(0) };
  } catch (error) {
    if (!isSystemError(error)) throw error;
    const isAbsent = error.code === 'ENOENT' || error.code === 'ENOTDIR';
    return { name, spans: [], notes: isAbsent ? [] : [`${name} is not used: ${error.message}`] };
  }
}

/**
 * Returns undefined if the member of a log has no record.
 * @param known the outcomes of the entries that will be looked up. Default: those of the whole log.
 */
export async function recordOf(
  log: MemberLog,
  known?: LogOutcomes,
): Promise<RecordedTimeOf | undefined> {
  if (log.dataDirectory === undefined) return undefined;
  const { spans } = await recordedTimes(log.fs, log.dataDirectory);
  if (spans.length === 0) return undefined;
  const outcomes = known ?? (await log.outcomes());
  return (entry) => {
    const revision = outcomes.revisionOf(entry);
    if (revision === undefined) return undefined;
    const span = spans[firstIndex(spans, ({ last }) => last >= revision)];
    return span !== undefined && span.first <= revision ? span : undefined;
  };
}

/** Whether the time in the id of a request is wrong, because the request was applied before it. */
export function isAheadOf(recorded: TimeSpan | undefined, sentMillis: number): boolean {
  return recorded !== undefined && sentMillis > recorded.notAfter + EXACT_MILLIS;
}
