import type { Fs } from '../../base/platform/files/fs.js';
import type { Row } from '../backend/backend.js';
import { FileAppender } from '../file-appender.js';
import { PageEncoder } from './image.js';
import { encodeBucket } from './leaf.js';
import { encodeMetaPage } from './meta.js';
import { PAGE_BYTES } from './page.js';
import { TreeBuilder } from './tree-builder.js';

const META_PAGES = 2;
/** Transaction numbers of the two meta pages. bbolt stores even numbers in page 0. */
const TRANSACTIONS = [2n, 1n] as const;

/** A bucket whose rows are read as a stream, in key order. */
export interface StreamedBucket {
  readonly name: string;
  rows(): AsyncIterable<readonly Row[]>;
}

/**
 * Writes a bbolt file without free pages and syncs it. The source is read only once, and memory use
 * does not depend on its size. The meta pages are written last, so that nobody can open an
 * incomplete file. Like etcd's files on Linux, the file has no stored freelist.
 *
 * @param buckets sorted by name
 * @returns the length of the file in bytes
 */
export function streamBboltFile(
  fs: Fs,
  path: string,
  buckets: AsyncIterable<StreamedBucket>,
): Promise<number> {
  return writeBuckets(fs, path, async (add) => {
    for await (const bucket of buckets) {
      await add(bucket.name, []);
      for await (const rows of bucket.rows()) await add(bucket.name, rows);
    }
  });
}

/** Like {@link streamBboltFile}. `fill` adds the rows of one bucket after another, in any order. */
export async function writeBuckets(
  fs: Fs,
  path: string,
  fill: (add: (bucket: string, rows: readonly Row[]) => Promise<void>) => Promise<void>,
): Promise<number> {
  const file = await fs.open(path, { write: true, create: true, truncate: true, mode: 0o600 });
  const output = new FileAppender(file, { syncsEarly: true });
  try {
    const pages = new PageEncoder(META_PAGES);
    pages.write(META_PAGES, () => {});
    const buckets: { key: Buffer; value: Buffer; isBucket: true }[] = [];
    let open: { readonly name: string; readonly tree: ReturnType<typeof newTree> } | undefined;
    const newTree = () => new TreeBuilder(pages, PAGE_BYTES);
    const endBucket = (): void => {
      if (open === undefined) return;
      const built = open.tree.finish(true);
      const value = 'page' in built ? encodeBucket(built.page) : built.inline;
      buckets.push({ key: Buffer.from(open.name, 'latin1'), value, isBucket: true });
    };
    await fill(async (name, rows) => {
      if (name !== open?.name) {
        endBucket();
        open = { name, tree: newTree() };
      }
      for (const [key, value] of rows) open.tree.add({ key, value, isBucket: false });
      for (const block of pages.takeBlocks()) await output.append(block);
    });
    endBucket();
    const root = newTree();
    for (const bucket of buckets.sort((a, b) => a.key.compare(b.key))) root.add(bucket);
    const built = root.finish(false);
    if (!('page' in built))
      throw new Error('the root bucket of a file must have a page of its own');
    for (const block of [...pages.takeBlocks(), pages.rest()]) await output.append(block);
    await output.finish();
    await file.write([metaPages(built.page, pages.next)], 0);
    await file.sync();
    return pages.next * PAGE_BYTES;
  } finally {
    await output.settled();
    await file.close();
  }
}

function metaPages(root: number, highWaterMark: number): Buffer {
  const bytes = Buffer.alloc(META_PAGES * PAGE_BYTES);
  const meta = { pageBytes: PAGE_BYTES, root, freelist: undefined, highWaterMark };
  for (const page of [0, 1] as const) {
    const transaction = TRANSACTIONS[page];
    encodeMetaPage(bytes, page * PAGE_BYTES, page, { ...meta, transaction });
  }
  return bytes;
}
