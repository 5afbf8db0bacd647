import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Secret } from '../../../../src/base/secret.js';
import { startEtcd } from '../../../../src/testing.js';
import { readInventory } from '../../../../src/tools/backup/inventory.js';
import { applyRetention } from '../../../../src/tools/backup/making/make-backup.js';
import { planRecovery } from '../../../../src/tools/backup/rebuilding/recovery-plan.js';
import { pruneStore } from '../../../../src/tools/backup/retention/prune.js';
import { judgeBackups } from '../../../../src/tools/backup/retention/retention.js';
import { markFile } from '../../../../src/tools/backup/segments/marks.js';
import { segmentEncryption } from '../../../../src/tools/backup/segments/segment-keys.js';
import { verifyChanges } from '../../../../src/tools/backup/segments/stored-changes.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { readStored, writeStored } from '../../../../src/tools/stores/store.js';
import { tempDir } from '../../../support/temp-dir.js';
import { BASE, follower } from './daily-changes.js';
import { Followers } from './followers.js';
import { backup, DAY, type Listed, listing, nameOf, timeOf } from './listing.js';
import { MemoryStore } from './memory-store.js';

const actions = (backups: Listed[], withinMillis?: number): string =>
  judgeBackups(listing(backups), { rules: [], withinMillis })
    .map(({ action }) => action)
    .join(' ');

const named = async (store: MemoryStore, pattern: RegExp): Promise<string> =>
  (await store.names()).find((name) => pattern.test(name)) ?? '';

describe('changes whose key is lost', () => {
  it('are neither listed nor sound, until it is back', async () => {
    const base = backup(0, 0, [], { key_kind: 'passphrase' });
    const store = await MemoryStore.with(base);
    await follower(
      store,
      await segmentEncryption(store, nameOf(0), { passphrase: new Secret('a'), workFactor: 4 }),
    )(2);
    const verify = (passphrase: string) =>
      verifyChanges(store, base.manifest, { identities: [], passphrase: new Secret(passphrase) });
    const file = await named(store, /key/);
    const key = await readStored(store, file);
    await store.remove(file);
    expect((await readInventory(store)).spans).toMatchObject([
      { toRevision: 0, untilMillis: timeOf(0) },
    ]);
    await expect(verify('a')).rejects.toThrow(/is damaged: .*key.age, is missing/);
    await writeStored(store, file, key);
    expect((await readInventory(store)).spans).toMatchObject([{ toRevision: 2 }]);
    expect(await verify('a')).toMatchObject({ revision: 2 });
    await expect(verify('wrong')).rejects.toThrow('cannot be read');
  });

  const key = { name: `${nameOf(10)}.x.key.age`, bytes: 0 };

  it.each([
    ['passphrase', [], 'keep remove keep keep'],
    ['passphrase', [{ ...key, isArchived: true }], 'keep remove keep keep'],
    ['passphrase', [{ ...key, name: `${nameOf(5)}.x.key.age` }], 'keep remove keep keep'],
    ['passphrase', [key], 'remove remove remove keep'],
    ['recipients', [], 'remove remove remove keep'],
    [undefined, [], 'remove remove remove keep'],
  ] as const)('do not displace older states: %s, %j', (key_kind, keys, expected) => {
    const { manifest, files } = backup(10, 40, [[41, 42, 15]], { key_kind });
    const encrypted = files.map((file) => ({ ...file, name: `${file.name}.age` }));
    const older = [backup(1, 10, [[11, 12, 2]]), backup(3, 20), backup(5, 30)];
    expect(actions([...older, { manifest, files: [...encrypted, ...keys] }], DAY)).toBe(expected);
  });
});

describe('small files of changes', () => {
  async function untidy(isEncrypted: boolean) {
    const store = await MemoryStore.with(BASE);
    const recipients = [await identityToRecipient(await generateX25519Identity())];
    store.refuses = (operation) => operation === 'remove' && 'unreadable';
    await follower(store, isEncrypted ? { recipients } : undefined)(17);
    store.refuses = () => false;
    const prune = async () => {
      const warnings: string[] = [];
      const before = (await store.names()).length;
      const onWarning = (warning: string) => warnings.push(warning);
      const summary = await pruneStore(store, { rules: [], onWarning }, async () => {});
      return [before - (await store.names()).length, summary?.uncheckedFiles, ...warnings];
    };
    return { store, prune, merged: await named(store, /01-0+16_/) };
  }

  it.each([false, true])('go only for a sound merged file (encrypted: %s)', async (isEncrypted) => {
    const { store, prune, merged } = await untidy(isEncrypted);
    const sound = await readStored(store, merged);
    await writeStored(
      store,
      merged,
      sound.map((byte, at) => (at === sound.length - 30 ? ~byte : byte)),
    );
    expect(await prune()).toEqual([0, 16, expect.stringContaining(`${merged} is damaged`)]);
    await writeStored(store, merged, sound);
    store.refuses = (_operation, name) => name === merged && 'unreadable';
    expect(await prune()).toEqual([0, 16, expect.stringContaining('unreadable')]);
    store.refuses = (_operation, name) => name === merged && 'missing';
    expect(await prune()).toEqual([0, 16]);
    store.refuses = (_operation, name) => name === merged && 'down';
    await expect(prune()).rejects.toThrow('down');
    store.refuses = () => false;
    expect(await prune()).toEqual([16, 0]);
    store.requests.length = 0;
    await prune();
    expect(store.requests).not.toContain(`read ${merged}`);
  });

  it('stay if an encrypted merged file has no checksum', async () => {
    const { store, prune } = await untidy(true);
    await store.remove(await named(store, /sha256$/));
    expect(await prune()).toEqual([0, 16]);
  });
});

describe("a follower's window", () => {
  const followed = (day: number) => backup(day, day * 10, [[day * 10 + 1, day * 10 + 2, day + 2]]);
  const marked = (day: number): Listed => {
    const { manifest, files } = followed(day);
    const name = markFile({ backup: manifest.name, kind: 'window', millis: 14 * DAY });
    return { manifest, files: [...files, { name, bytes: 0 }] };
  };
  const DAYS = [1, 5, 10, 20];

  it('holds unless another is stated, and only while it includes a backup of that follower', () => {
    expect(actions(DAYS.map(marked))).toBe('remove keep keep keep');
    expect(actions(DAYS.map(marked), DAY)).toBe('remove remove remove keep');
    expect(actions(DAYS.map(followed))).toBe('remove remove remove keep');
    expect(actions([marked(5), ...[10, 20].map(followed)])).toBe('keep keep keep');
    expect(actions([marked(1), ...[5, 10, 20].map(followed)])).toBe('remove remove remove keep');
  });

  it('also keeps the backups of a cluster without changes', () => {
    const idle = DAYS.map(marked).map(({ manifest, files }) => ({
      manifest,
      files: files.toSpliced(1, 1),
    }));
    expect(actions(idle)).toBe('remove keep keep keep');
  });

  it('is recorded with each of its backups, and so is the kind of its key', async () => {
    const etcd = await startEtcd();
    onTestFinished(() => etcd.stop());
    const location = `${await tempDir()}/store`;
    const followers = new Followers(location);
    const running = await followers.start(etcd.endpoint, {
      retention: { rules: [], withinMillis: 14 * DAY },
      keys: { passphrase: new Secret('a'), workFactor: 4 },
    });
    for (const days of [0, 2]) await followers.wait(days * DAY);
    await running.stop();
    const recorded = { windowMillis: 14 * DAY, manifest: { key_kind: 'passphrase' } };
    expect((await readInventory(await openStore(location))).chains).toMatchObject([
      recorded,
      recorded,
    ]);
  });

  it('moves on without a warning', async () => {
    const store = await MemoryStore.with(...DAYS.map(marked));
    const events: unknown[] = [];
    await applyRetention({ store, retention: { rules: [] } }, marked(20).manifest, (event) =>
      events.push(event),
    );
    expect(events).toEqual([{ kind: 'removed', count: 1 }]);
  });
});

it('a time during a long backup never gets less than a follower had stored by then', async () => {
  const revisionAt = async (day: number, followedDays: number) => {
    const store = await MemoryStore.with(BASE, backup(2, 2, [], { durationMillis: 2 * DAY }));
    await follower(store)(followedDays);
    const { chains } = await readInventory(store);
    return (await planRecovery(store, chains, { timeMillis: timeOf(day) })).revision;
  };
  expect([await revisionAt(3, 3), await revisionAt(3.5, 5)]).toEqual([3, 3]);
  expect([await revisionAt(4, 5), await revisionAt(4, 2)]).toEqual([4, 2]);
  for (const day of [3.5, 4]) {
    await expect(revisionAt(day, 3)).rejects.toMatchObject({
      hint: expect.stringContaining('--rev=3 '),
    });
  }
});
