import { formatGoMillis, humanizeBytes } from './go-format.js';
import type { LogFields } from './logger.js';

/** Size of a database file in bytes, with and without its free pages. */
export interface DatabaseSize {
  readonly allocated: number;
  readonly inUse: number;
}

/** Returns the log fields that etcd uses for the size of a database. */
export function sizeFields({ allocated, inUse }: DatabaseSize): LogFields {
  return {
    'current-db-size-bytes': allocated,
    'current-db-size': humanizeBytes(allocated),
    'current-db-size-in-use-bytes': inUse,
    'current-db-size-in-use': humanizeBytes(inUse),
  };
}

/** Returns the fields of the log line `finished defragmenting directory`. */
export function defragmentedFields(
  path: string,
  before: DatabaseSize,
  after: DatabaseSize,
  millis: number,
): LogFields {
  return {
    path,
    'current-db-size-bytes-diff': after.allocated - before.allocated,
    'current-db-size-bytes': after.allocated,
    'current-db-size': humanizeBytes(after.allocated),
    'current-db-size-in-use-bytes-diff': after.inUse - before.inUse,
    'current-db-size-in-use-bytes': after.inUse,
    'current-db-size-in-use': humanizeBytes(after.inUse),
    took: formatGoMillis(millis),
  };
}
