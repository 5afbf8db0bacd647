import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { boundsOf } from '../../../src/base/range-bounds.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { readInventory } from '../../../src/tools/backup/inventory.js';
import { openChains } from '../../../src/tools/backup/reading/chain-reader.js';
import { RowFile } from '../../../src/tools/backup/reading/row-file.js';
import { storedExtents } from '../../../src/tools/sources/history/stored-extents.js';
import { ALL_KEYS, prefixRange, type SourceRange } from '../../../src/tools/sources/source.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { startMember } from '../../commands/past/support.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';

const VALUE_BYTES = 1000;
const RANGE = prefixRange(Buffer.from('/k/'));

afterEach(() => vi.restoreAllMocks());

/** Stores ten keys with the values `aaa...` to `jjj...`, half of them after the full backup. */
async function openChain(scope: SourceRange = ALL_KEYS) {
  const [cluster, directory] = [await startMember(), await tempDir()];
  const put = (letter: string) => cluster.put(`/k/${letter}`, letter.repeat(VALUE_BYTES));
  for (const letter of 'acegiz') await put(letter);
  await cluster.follow(directory, async (isStored) => {
    await cluster.del('/k/z');
    for (const letter of 'bdfh') await put(letter);
    await isStored(await put('j'));
  });
  const store = await openStore(directory);
  const access = { store, temporaryDirectory: () => tempDir() };
  const { chains } = await readInventory(store);
  const group = storedExtents(openChains(chains, access, boundsOf(scope)));
  onTestFinished(() => group.close());
  const [{ source } = expect.unreachable()] = group.extents;
  const { kvs, header } = await cluster.client.kv.range(RANGE);
  const reads = vi.spyOn(store, 'read');
  const fetched = () => reads.mock.calls.filter(([name]) => name.includes('.db.')).length;
  return { source, kvs, revision: header?.revision ?? 0, fetched };
}

it('a chain decodes only the values that it returns', async () => {
  const { source, kvs, revision } = await openChain();
  const decode = vi.spyOn(KeyValue, 'decode');
  const request = { range: RANGE, limit: 100 };
  expect(await source.count(RANGE)).toBe(10);
  expect(await source.page({ ...request, sizesOnly: true })).toMatchObject({
    keyValues: kvs.map((each) => ({ ...each, value: Buffer.alloc(0) })),
    valueBytes: kvs.map(() => VALUE_BYTES),
  });
  expect(decode).toHaveBeenCalledTimes(0);

  const { keyValues, rest } = await source.page({ ...request, maxBytes: 2.5 * VALUE_BYTES });
  expect([keyValues, rest?.key]).toEqual([kvs.slice(0, 3), kvs[3]?.key]);
  const filter = (key: Buffer, value: Buffer) => key.includes('z') || value.includes('dd');
  expect((await source.page({ ...request, filter })).keyValues).toEqual([kvs[3]]);
  const changed: string[] = [];
  for await (const changes of source.changes({ range: RANGE, filter }))
    changed.push(...changes.map(({ isDelete, keyValue }) => `${keyValue.key} ${isDelete}`));
  expect(changed).toEqual(['/k/z false', '/k/z true', '/k/d false']);
  expect(decode).toHaveBeenCalledTimes(3 + 1 + 2);

  const keys = [...kvs.map(({ key }) => key), Buffer.from('/k/z')];
  expect(await source.lookUp(keys.map((key) => ({ key, revision })))).toEqual([...kvs, undefined]);
});

it('a read beyond the keys that a chain was opened for does not fetch its backup again', async () => {
  const scope = prefixRange(Buffer.from('/k/a'));
  const { source, kvs, fetched } = await openChain(scope);
  expect(await source.count(scope)).toBe(1);
  expect((await source.page({ range: RANGE, limit: 100 })).keyValues).toEqual(kvs);
  expect(fetched()).toBe(1);
});

it('a version of a hot key is found in a few steps, in whatever order its rows were added', async () => {
  const [random, file] = [seededRandom(1), new RowFile(() => tempDir())];
  const revisions: number[] = [];
  const looked = vi.spyOn(file, 'revisionOf');
  for (const count of [1, 5, 20, 500, 500]) {
    for (let added = 0; added < count; added++) {
      revisions.push(random.integer(2000));
      file.add('/hot', revisions.at(-1) ?? 0, Buffer.alloc(0));
    }
    file.around('/hot', 0);
    looked.mockClear();
    for (let revision = 0; revision < 2000; revision += 40) {
      const low = Math.max(...revisions.filter((each) => each <= revision));
      const high = Math.min(...revisions.filter((each) => each > revision));
      const { last = -1, next = -1 } = file.around('/hot', revision);
      expect([last, next]).toEqual([revisions.lastIndexOf(low), revisions.indexOf(high)]);
    }
    expect(looked.mock.calls.length / 50).toBeLessThan(50);
  }
  await file.close();
});
