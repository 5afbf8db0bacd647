import type { Fs } from '../../../base/platform/files/fs.js';
import type { BackendSnapshot } from '../../../storage/backend/backend.js';
import { backendImageSource } from '../../../storage/bbolt/backend-image.js';
import type { ImageSource } from '../../../storage/bbolt/image.js';
import type { StoredElement } from '../../../storage/bbolt/leaf.js';
import { PageUse } from '../../../storage/bbolt/page-use.js';
import { readBboltFile } from '../bbolt/read-bbolt.js';
import { ExportError } from './export-error.js';

/*
 * The database part of `export`: chooses the rows of an etcdkit database that go into the file for
 * etcd, and checks the written file against them.
 */

/**
 * Returns the content of the database file. The snapshot must stay open as long as the result is in
 * use.
 * @param snapshot a consistent view of the etcdkit database
 * @param leftOut the rows to omit, such as `meta/storageVersion`; only of the buckets `meta` and
 *   `cluster`
 */
export function exportedImage(
  snapshot: BackendSnapshot,
  leftOut: ReadonlySet<string>,
): ImageSource {
  const whole = backendImageSource(snapshot);
  const isFiltered = (bucket: string) => bucket === 'meta' || bucket === 'cluster';
  function* keptRows(bucket: string) {
    for (const row of whole.rows(bucket)) {
      if (!leftOut.has(`${bucket}/${Buffer.from(row[0]).toString('latin1')}`)) yield row;
    }
  }
  return {
    buckets: whole.buckets,
    rows: (bucket) => (isFiltered(bucket) ? keptRows(bucket) : whole.rows(bucket)),
    visit: (bucket, visit, lengthsOnly) =>
      isFiltered(bucket) ? undefined : whole.visit?.(bucket, visit, lengthsOnly),
  };
}

/**
 * Reads a file back, checks its structure, and compares every row with its source.
 * @param onProgress called with the bytes read so far and the size of the file
 * @throws ExportError, BboltError
 */
export async function verifyImage(
  fs: Fs,
  path: string,
  source: ImageSource,
  onProgress: (bytes: number, totalBytes: number) => void,
): Promise<void> {
  await readBboltFile(fs, path, async (file) => {
    const use = new PageUse(file.pageCount);
    let bytes = 0;
    const visit: PageUse['visit'] = (page) => {
      use.visit(page);
      bytes += page.bytes.length;
    };
    const buckets: string[] = [];
    for await (const bucket of file.buckets(visit)) {
      const name = bucket.name.toString('latin1');
      buckets.push(name);
      const expected = source.rows(name)[Symbol.iterator]();
      try {
        for await (const rows of file.rows(bucket, visit)) {
          for (const row of rows) requireEqual(row, expected.next(), name);
          onProgress(bytes, file.bytes);
        }
        if (!expected.next().done) throw differs(name);
      } finally {
        expected.return?.();
      }
    }
    if (buckets.join() !== source.buckets.join()) throw differs(buckets.join());
  });
}

function requireEqual(
  { key, value }: StoredElement,
  { done, value: row }: IteratorResult<readonly [Uint8Array, Uint8Array]>,
  bucket: string,
): void {
  if (done || !key.equals(row[0]) || !value.equals(row[1])) throw differs(bucket);
}

function differs(bucket: string): ExportError {
  return new ExportError(`the written database differs from its source in bucket ${bucket}`);
}
