import { expect, it } from 'vitest';
import { ChangeIndex } from '../../../src/cli/ui/change-index.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import type { KeySource } from '../../../src/tools/sources/source.js';

const { signal } = new AbortController();

/** Each revision writes `/a/key` and `/b/key`, so many times. */
function indexOf(times: number) {
  const reads: string[] = [];
  const changes: KeySource['changes'] = async function* ({ range, from = 0, to = 0 }) {
    reads.push(`${from}-${to}`);
    const keys = ['/a/key', '/b/key'].filter((key) => key.startsWith(`${range.key}`));
    for (let modRevision = from; modRevision <= to; modRevision++) {
      for (const key of keys) {
        const keyValue = KeyValue.create({ key: Buffer.from(key), modRevision });
        yield new Array(times).fill({ isDelete: false, keyValue });
      }
    }
  };
  return { index: new ChangeIndex({ changes }), reads };
}

it('reads only the revisions that it does not know', async () => {
  const { index, reads } = indexOf(1);
  await index.read('/', { from: 10, to: 20 }, signal);
  expect((await index.read('/', { from: 10, to: 22 }, signal)).changes).toHaveLength(26);
  expect((await index.read('/b/', { from: 12, to: 13 }, signal)).changes).toEqual(
    [12, 13].map((revision) => ({ revision, key: '/b/key', isDelete: false })),
  );
  await index.read('/', { from: 5, to: 9 }, signal);
  expect(reads).toEqual(['10-20', '21-22', '5-9']);
});

it('keeps the newest of too many changes, says so, and reads the older ones on demand', async () => {
  const { index, reads } = indexOf(1000);
  const all = { from: 1, to: 120 };
  expect(await index.read('/', all, signal)).toMatchObject({ from: 20, to: 120, isCut: true });
  await index.read('/', all, signal);
  expect(await index.read('/a/', all, signal)).toMatchObject({ from: 1, isCut: false });
  expect((await index.read('/', { from: 1, to: 20 }, signal)).changes).toHaveLength(40_000);
  expect(reads).toEqual(['1-120', '1-120', '1-20']);
});

it('does not read the revisions whose changes it would drop', async () => {
  const { index, reads } = indexOf(0);
  expect(await index.read('', { from: 2, to: 1_000_000 }, signal)).toMatchObject({ isCut: true });
  expect(reads).toEqual(['780001-1000000']);
});
