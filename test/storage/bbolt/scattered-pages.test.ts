import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import type { Fs } from '../../../src/base/platform/files/fs.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { BboltFile } from '../../../src/storage/bbolt/bbolt-file.js';
import { elementsOf } from '../../../src/storage/bbolt/leaf.js';
import {
  decodePageHeader,
  PAGE_BYTES,
  PageKind,
  readU64,
  writeU64,
} from '../../../src/storage/bbolt/page.js';
import { tempDir } from '../../support/temp-dir.js';
import { bboltImage, keyRow } from '../../tools/files/support.js';

/** Moves the leaves about, as etcd does over time by reusing free pages. */
function scattered(image: Buffer): Buffer {
  const pageAt = (bytes: Buffer, id: number) =>
    bytes.subarray(id * PAGE_BYTES, (id + 1) * PAGE_BYTES);
  const ids = Array.from({ length: image.length / PAGE_BYTES }, (_, id) => id);
  const ofKind = (kind: number) =>
    ids.filter((id) => decodePageHeader(pageAt(image, id), 0).flags === kind);
  const leaves = ofKind(PageKind.leaf).slice(0, 1009);
  const moves = new Map(
    leaves.map((id, index) => [id, leaves[(index * 389) % leaves.length] ?? id]),
  );
  const result = Buffer.from(image);
  for (const [from, to] of moves) {
    pageAt(image, from).copy(pageAt(result, to));
    writeU64(pageAt(result, to), 0, to);
  }
  for (const branch of ofKind(PageKind.branch).map((id) => pageAt(result, id))) {
    for (let index = 0; index < decodePageHeader(branch, 0).count; index++) {
      const child = readU64(branch, 24 + 16 * index);
      writeU64(branch, 24 + 16 * index, moves.get(child) ?? child);
    }
  }
  return result;
}

const rowsOf = (count: number, bytes: (index: number) => number) =>
  Array.from({ length: count }, (_, index) =>
    keyRow({ main: index + 2, key: `k${index}`, value: Buffer.alloc(bytes(index), index) }),
  );

it.each([
  ['are scattered', rowsOf(2200, () => 1900), scattered],
  [
    'have overflow pages',
    rowsOf(60, (index) => [10, 5000, 70_000, 10, 300_000][index % 5] ?? 0),
    (image: Buffer) => image,
  ],
])(
  'a scan gets all rows and reads little more than the file, if the leaves %s',
  async (_name, key, change) => {
    const path = join(await tempDir(), 'db');
    const image = change(bboltImage({ key }));
    await writeFile(path, image);
    const handle = await nodeFs.open(path, { read: true });
    const [blocking, waiting] = [vi.spyOn(handle, 'readSync'), vi.spyOn(handle, 'read')];
    const fs: Fs = { ...nodeFs, open: async () => handle };
    const file = await BboltFile.open(fs, path);
    const found: Buffer[][] = [];
    for await (const bucket of file.buckets()) {
      await file.eachLeaf(bucket, undefined, (leaf) => {
        for (const row of elementsOf(leaf))
          found.push([Buffer.from(row.key), Buffer.from(row.value)]);
      });
    }
    await file.close();
    expect(found).toEqual(key);
    const lengths = [
      ...blocking.mock.calls.map(([, memory]) => memory.length),
      ...waiting.mock.calls.map(([, length]) => length),
    ];
    expect(lengths.reduce((sum, length) => sum + length)).toBeLessThan(2.5 * image.length);
  },
);
