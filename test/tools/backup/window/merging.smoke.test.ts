import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it } from 'vitest';
import { Secret } from '../../../../src/base/secret.js';
import { mainRevisionOf } from '../../../../src/storage/mvcc/revision-key.js';
import { ChainClock } from '../../../../src/tools/backup/following/chain-clock.js';
import { readInventory } from '../../../../src/tools/backup/inventory.js';
import { planRecovery } from '../../../../src/tools/backup/rebuilding/recovery-plan.js';
import type { Chain } from '../../../../src/tools/backup/segments/chain.js';
import { readHistory } from '../../../../src/tools/backup/segments/history.js';
import { SegmentReader } from '../../../../src/tools/backup/segments/segment-store.js';
import type { DecryptionKeys } from '../../../../src/tools/encryption/encryption-keys.js';
import { writeStored } from '../../../../src/tools/stores/store.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { BASE, follower } from './daily-changes.js';
import { timeOf } from './listing.js';
import { MemoryStore } from './memory-store.js';

const { manifest } = BASE;

const chainIn = async (store: MemoryStore) => (await readInventory(store)).chains[0] as Chain;
const ranges = ({ stored }: Chain) => stored.map((at) => `${at.firstRevision}-${at.end.revision}`);

async function expectRows(store: MemoryStore, chain: Chain, last: number, keys?: DecryptionKeys) {
  const revisions: number[] = [];
  const reader = new SegmentReader(store, manifest, keys);
  for await (const records of readHistory(reader, manifest, chain.segments)) {
    for (const record of records)
      if (record.kind === 'key') revisions.push(mainRevisionOf(record.row[0]));
  }
  expect(revisions).toEqual(Array.from({ length: 2 * last }, (_, at) => 1 + (at >> 1)));
}

it('merges files in levels, with their times, under a reader that has listed the small ones', async () => {
  const store = await MemoryStore.with(BASE);
  const write = follower(store);
  await write(40);
  const early = await chainIn(store);
  await write(234);
  const chain = await chainIn(store);
  expect(ranges(chain)).toEqual(['1-256', '257-272', '273-273', '274-274']);
  await expectRows(store, chain, 274);
  expect((await planRecovery(store, [chain], { timeMillis: timeOf(99.5) })).revision).toBe(99);
  store.requests.length = 0;
  await expectRows(store, early, 40);
  expect(store.requests).toHaveLength(early.segments.length + 1);
});

it('merges with only a public key, and reads nothing', async () => {
  const identity = await generateX25519Identity();
  const store = await MemoryStore.with(BASE);
  await follower(store, { recipients: [await identityToRecipient(identity)] })(17);
  expect(store.requests.filter((request) => request.startsWith('read'))).toEqual([]);
  const chain = await chainIn(store);
  expect(ranges(chain)).toEqual(['1-16', '17-17']);
  await expectRows(store, chain, 17, { identities: [new Secret(identity)], passphrase: undefined });
});

it('merges at most 8 MiB', async () => {
  const store = await MemoryStore.with(BASE);
  await follower(store)(5, 1, 'v'.repeat(1_500_000));
  expect(ranges(await chainIn(store))).toEqual(['1-2', '3-4', '5-5']);
});

it.each([1, 2, 3, 17])('loses nothing if a merge ends after %d requests', async (allowed) => {
  const store = await MemoryStore.with(BASE);
  const write = follower(store);
  await write(16);
  let left = allowed;
  store.refuses = () => left-- <= 0 && 'down';
  await write(1);
  store.refuses = () => false;
  await expectRows(store, await chainIn(store), 17);
  await write(17);
  await expectRows(store, await chainIn(store), 34);
});

it('reads the files of a second follower in place of a damaged one', async () => {
  const store = await MemoryStore.with(BASE);
  await follower(store)(3, 5);
  const chain = await chainIn(store);
  await writeStored(store, chain.segments[1]?.file ?? '', Buffer.from('damaged'));
  await expect(expectRows(store, chain, 15)).rejects.toThrow('is damaged');
  await follower(store)(5, 3, 'another history');
  await expect(expectRows(store, chain, 15)).rejects.toThrow('does not continue');
  await follower(store)(3, 4);
  for (const { file, firstRevision, end } of (await chainIn(store)).stored) {
    if (end.revision - firstRevision === 2) await store.remove(file);
  }
  await expectRows(store, chain, 15);
});

it('fetches 32 files ahead, or 16 MiB', async () => {
  const store = await MemoryStore.with(BASE);
  await follower(store)(1);
  const { segments } = await chainIn(store);
  for (const [bytes, expected] of [
    [1, 32],
    [5 << 20, 3],
    [50 << 20, 1],
  ] as const) {
    const many = Array.from({ length: 50 }, () => segments.map((at) => ({ ...at, bytes }))).flat();
    store.requests.length = 0;
    for await (const _ of new SegmentReader(store, manifest, undefined).readAll(many)) break;
    expect(store.requests).toHaveLength(expected);
  }
});

it('dates changes in order while the clock is behind, and names the times that it skips', () => {
  const clock = new ManualClock(1000);
  const times = new ChainClock(clock, 500);
  expect([1000, 20, 30, 1000, 2000].map((at) => times.timeOf(at))).toEqual([
    1000, 1001, 1001, 1001, 2000,
  ]);
  clock.advance(99_000);
  expect(times.skipped()).toBeUndefined();
  clock.skewWall(60_000);
  expect([times.skipped(), times.skipped()]).toEqual([
    { fromMillis: 2000, untilMillis: 160_000 },
    undefined,
  ]);
});
