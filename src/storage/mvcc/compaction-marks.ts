import type { Backend } from '../backend/backend.js';
import { META, readMeta } from './meta-rows.js';
import { encodeRevisionKey } from './revision-key.js';

/**
 * The progress of compaction as stored in the bucket `meta`. After a restart, a scheduled
 * compaction that is not finished is resumed.
 */
export interface CompactionMarks {
  readonly scheduled: number | undefined;
  readonly finished: number | undefined;
}

export function readCompactionMarks(backend: Backend): CompactionMarks {
  return {
    scheduled: readMeta(backend, META.scheduledCompaction),
    finished: readMeta(backend, META.finishedCompaction),
  };
}

export function markScheduled(backend: Backend, revision: number): void {
  backend.put('meta', META.scheduledCompaction.key, encodeRevisionKey(revision, 0));
}

export function markFinished(backend: Backend, revision: number): void {
  backend.put('meta', META.finishedCompaction.key, encodeRevisionKey(revision, 0));
}

export function removeCompactionMarks(backend: Backend): void {
  backend.delete('meta', META.scheduledCompaction.key);
  backend.delete('meta', META.finishedCompaction.key);
}
