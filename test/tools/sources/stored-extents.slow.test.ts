import { expect, it, onTestFinished } from 'vitest';
import { boundsOf } from '../../../src/base/range-bounds.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { encodeTombstone } from '../../../src/protocol/proto/hot/key-value.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { OpenSegment } from '../../../src/tools/backup/following/open-segment.js';
import { SegmentWriter } from '../../../src/tools/backup/following/segment-writer.js';
import { readInventory } from '../../../src/tools/backup/inventory.js';
import { openChains } from '../../../src/tools/backup/reading/chain-reader.js';
import { storedExtents } from '../../../src/tools/sources/history/stored-extents.js';
import { ALL_KEYS, keyAt } from '../../../src/tools/sources/source.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { startBackedUp } from '../../commands/sources/support.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';

const KEYS = 60;
const FILES = 8;
const FILE_REVISIONS = 2100;
const LEASE = 7n;

it('a long row of stored changes has each key at each revision, in any order of reads', async () => {
  const random = seededRandom(1);
  const [cluster, directory] = [await startBackedUp(), await tempDir()];
  onTestFinished(() => cluster.stop());
  for (let at = 0; at < KEYS; at += 2) await cluster.put(`/${at}`, 'first');
  await cluster.backUp(directory);
  const versions = Array.from({ length: KEYS }, (): [number, KeyValue | undefined][] => []);
  for (const each of (await cluster.client.kv.range(ALL_KEYS)).kvs)
    versions[Number(`${each.key}`.slice(1))]?.push([each.modRevision, each]);
  const store = await openStore(directory);
  const [chain = expect.unreachable()] = (await readInventory(store)).chains;
  const writer = new SegmentWriter({
    store,
    manifest: chain.manifest,
    keys: undefined,
    onUntidy: () => expect.unreachable(),
  });
  let { end } = chain;
  for (let file = 1; file <= FILES; file++) {
    const millis = chain.untilMillis + file;
    const open = new OpenSegment(end, millis);
    for (let revision = end.revision + 1; revision <= end.revision + FILE_REVISIONS; revision++) {
      // One key is busy, and the others change about twice in all.
      const at = random.integer(140) === 0 ? random.integer(KEYS) : 0;
      const [key, value] = [Buffer.from(`/${at}`), Buffer.from(`${revision}`)];
      const { createRevision = revision, version = 0 } = versions[at]?.at(-1)?.[1] ?? {};
      const lease = at % 5 === 1 ? LEASE : 0n;
      const isDelete = version > 0 && random.integer(4) === 0;
      const put = {
        key,
        value,
        createRevision,
        modRevision: revision,
        version: version + 1,
        lease,
      };
      versions[at]?.push([revision, isDelete ? undefined : put]);
      const encoded = isDelete ? encodeTombstone(key) : Buffer.from(KeyValue.encode(put).finish());
      const rows = [[encodeRevisionKey(revision, 0, isDelete), encoded] as const];
      const part = { revision, rows, leases: new Set(lease ? [lease] : []), isComplete: true };
      open.add(part, { millis, sinceMillis: millis }, new Map([[LEASE, 90]]), false);
    }
    ({ end } = await writer.publish(open, end.hash));
  }
  const { chains } = await readInventory(store);
  const truth = (at: number, revision: number) =>
    versions[at]?.findLast(([made]) => made <= revision)?.[1];
  for (let round = 0; round < 12; round++) {
    const access = { store, temporaryDirectory: () => tempDir() };
    const group = storedExtents(openChains(chains, access, boundsOf(ALL_KEYS)));
    const [{ source } = expect.unreachable()] = group.extents;
    const check = async (at: number, revision: number): Promise<void> => {
      const found = await keyAt(source, Buffer.from(`/${at}`), revision);
      expect(found, `/${at} at ${revision}`).toEqual(truth(at, revision));
      if (found?.lease) expect(await source.leaseSeconds(found.lease)).toBe(90);
    };
    const revision = 1 + random.integer(end.revision);
    const near = [...versions.keys()].filter(
      (at) => truth(at, revision) !== truth(at, revision + 500),
    );
    await Promise.all(near.map((at) => check(at, revision)));
    for (const at of [...near, random.integer(KEYS)]) await check(at, 1 + random.integer(revision));
    const { keyValues } = await source.page({ range: ALL_KEYS, revision, limit: KEYS });
    const all = [...versions.keys()].sort().flatMap((at) => truth(at, revision) ?? []);
    expect(keyValues).toEqual(all);
    await group.close();
  }
});
