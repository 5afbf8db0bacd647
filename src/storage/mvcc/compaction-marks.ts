import type { Backend } from '../backend/backend.js';
import { encodeRevisionKey, mainRevisionOf } from './revision-key.js';

const SCHEDULED = Buffer.from('scheduledCompactRev', 'latin1');
const FINISHED = Buffer.from('finishedCompactRev', 'latin1');

/**
 * The progress of compaction as stored in the bucket `meta`. After a restart, a scheduled
 * compaction that is not finished is resumed.
 */
export interface CompactionMarks {
  readonly scheduled: number | undefined;
  readonly finished: number | undefined;
}

export function readCompactionMarks(backend: Backend): CompactionMarks {
  return { scheduled: read(backend, SCHEDULED), finished: read(backend, FINISHED) };
}

export function markScheduled(backend: Backend, revision: number): void {
  backend.put('meta', SCHEDULED, encodeRevisionKey(revision, 0));
}

export function markFinished(backend: Backend, revision: number): void {
  backend.put('meta', FINISHED, encodeRevisionKey(revision, 0));
}

export function removeCompactionMarks(backend: Backend): void {
  backend.delete('meta', SCHEDULED);
  backend.delete('meta', FINISHED);
}

function read(backend: Backend, key: Buffer): number | undefined {
  const value = backend.get('meta', key);
  return value === undefined ? undefined : mainRevisionOf(value);
}
