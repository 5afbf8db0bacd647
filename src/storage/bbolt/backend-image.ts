import { type BackendSnapshot, BUCKETS, type Bucket } from '../backend/backend.js';
import { isLocalRow } from '../import-record.js';
import type { ImageSource } from './image.js';

const LOWEST_KEY = Buffer.alloc(1);

/**
 * Wraps a backend snapshot as the source for a bbolt file. The snapshot must stay open until the
 * file is written.
 */
export function backendImageSource(snapshot: BackendSnapshot): ImageSource {
  const metaRows = () =>
    [...snapshot.range('meta', LOWEST_KEY)].filter(([key]) => !isLocalRow(key));
  // The writer passes only names from `buckets`, so the casts are safe.
  return {
    buckets: BUCKETS,
    rows: (bucket) =>
      bucket === 'meta' ? metaRows() : snapshot.range(bucket as Bucket, LOWEST_KEY),
    visit: (bucket, visit, lengthsOnly) =>
      bucket === 'meta' ? undefined : snapshot.visit?.(bucket as Bucket, visit, lengthsOnly),
  };
}
