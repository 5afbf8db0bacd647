import {
  BUCKETS,
  type Bucket,
  MAX_KEY_BYTES,
  type Row,
  type RowBatch,
} from '../backend/backend.js';
import { BboltError } from './bbolt-error.js';
import type { BboltBucket, BboltFile } from './bbolt-file.js';
import type { StoredElement } from './leaf.js';

/** A batch ends after this many bytes of pages. One batch for each leaf would cost more time. */
const BATCH_BYTES = 128 * 1024;

/** Progress of reading a file. */
export interface ReadProgress {
  /** Number of rows read so far. */
  readonly rows: number;
  /**
   * Total size in bytes of the pages read so far. This number stays below {@link BboltFile.bytes},
   * which includes free pages.
   */
  readonly bytes: number;
}

export interface DatabaseRowsOptions {
  /** Called after each leaf page. */
  readonly onProgress?: (progress: ReadProgress) => void;
  /**
   * Called with the name of each bucket that etcd 3.4 to 3.7 does not have. Such buckets are
   * skipped.
   */
  readonly onUnknownBucket?: (name: string) => void;
  /** Called with each row before it is returned. An exception ends the iteration. */
  readonly inspect?: (bucket: Bucket, element: StoredElement) => void;
}

/**
 * Yields the contents of an etcd database file in the form that our backend imports.
 * {@link BboltFile} checks everything that is read. Missing buckets count as empty.
 *
 * @throws BboltError if the file is damaged, or if a key is longer than our backend allows
 */
export async function* databaseRows(
  file: BboltFile,
  { onProgress = () => {}, onUnknownBucket = () => {}, inspect }: DatabaseRowsOptions = {},
): AsyncGenerator<RowBatch> {
  let rows = 0;
  let bytes = 0;
  const visit = (page: { readonly bytes: Uint8Array }): void => {
    bytes += page.bytes.length;
  };
  for await (const stored of file.buckets(visit)) {
    const bucket = bucketOf(stored);
    if (bucket === undefined) {
      onUnknownBucket(stored.name.toString('latin1'));
      continue;
    }
    let batch: Row[] = [];
    let batchEnd = bytes + BATCH_BYTES;
    for await (const elements of file.walk(stored, { visit })) {
      for (const element of elements) {
        inspect?.(bucket, element);
        if (element.key.length > MAX_KEY_BYTES) throw tooLong(file, bucket, element);
        batch.push([element.key, element.value]);
      }
      rows += elements.length;
      onProgress({ rows, bytes });
      if (bytes < batchEnd) continue;
      yield { bucket, rows: batch };
      batch = [];
      batchEnd = bytes + BATCH_BYTES;
    }
    if (batch.length > 0) yield { bucket, rows: batch };
  }
}

function bucketOf({ name }: BboltBucket): Bucket | undefined {
  const text = name.toString('latin1');
  return BUCKETS.find((bucket) => bucket === text);
}

/**
 * Creates the error for a key that is too long for our backend. bbolt allows keys of 32,768 bytes.
 * In practice only names of users and roles can exceed our limit.
 */
function tooLong(file: BboltFile, bucket: Bucket, { key, offset }: StoredElement): BboltError {
  const start = key.subarray(0, 32).toString('latin1');
  const reason = `bucket ${bucket} has a key of ${key.length} bytes ("${start}..."), at most ${MAX_KEY_BYTES} can be stored here`;
  return new BboltError({ file: file.path, offset }, reason);
}
