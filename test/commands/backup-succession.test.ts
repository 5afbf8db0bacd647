import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { describe, expect, it } from 'vitest';
import BackupPrune from '../../src/commands/backup/prune.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import { readManifest, writeManifest } from '../../src/tools/backup/catalog.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { Followers } from '../tools/backup/window/followers.js';
import { backedUpMember, listed, restored } from './backup-scene.js';

const LATEST_ONLY = '--keep=100y:1';

/** A store with three backups of a cluster. */
async function scene(isEncrypted = false) {
  const root = await tempDir();
  const store = join(root, 'store');
  const identity = await generateX25519Identity();
  await writeFile(join(root, 'key'), identity);
  const writing = isEncrypted ? [`--recipient=${await identityToRecipient(identity)}`] : [];
  const reading = [store, `--identity=${root}/key`];
  const real = await backedUpMember(store, { flags: ['--initial-cluster-token=real'] });
  const backups = [];
  for (const count of [20, 3, 3]) {
    await real.fill(count);
    backups.push(await real.backUp(...writing));
  }
  const recovered = async (...flags: string[]) => {
    const { directory, exitCode, stderr } = await restored(...reading, ...flags);
    expect(exitCode, stderr).toBe(0);
    return backedUpMember(store, { storage: { directory } });
  };
  const names = async () => (await listed(store)).map(({ name }) => name);
  return { store, real, backups, writing, reading, recovered, names };
}

/** Makes manifests look like those of releases that wrote no samples. */
async function withoutSamples(location: string, backups: readonly { name: string }[]) {
  const store = await openStore(location);
  for (const { name } of backups) {
    const manifest = await readManifest(store, name);
    await writeManifest(store, { ...manifest, row_sample: undefined, succeeds: undefined });
  }
}

describe.each([
  ['plain', false],
  ['encrypted', true],
])('in a %s store', (_kind, isEncrypted) => {
  it.each([[[]], [['--for=kubernetes']], [['--rev=18']]])(
    'a cluster that was restored with %j under a new id takes over',
    async (flags) => {
      const { store, backups, writing, reading, recovered, names } = await scene(isEncrypted);
      const next = await recovered(...flags);
      await next.fill(1, 'after');
      const first = await next.backUp(...writing);
      expect(first.succeeds).toEqual([backups[0].clusterId]);
      expect(first.stderr).toContain('the cluster was restored, and has another id');
      const revision = await next.fill(20, 'later');
      const last = await next.backUp(...writing, LATEST_ONLY);
      expect([last.stderr, (await restored(...reading)).revision]).toEqual(['', revision]);
      expect(await names()).toEqual([backups[2].name, first.name, last.name]);
      // The later backups know it too.
      await (await openStore(store)).removeBackup(first.name);
      expect((await restored(...reading)).revision).toBe(revision);
    },
  );

  it.each([
    ['empty', 0, ''],
    ['small', 1, 'other value'],
    ['larger', 40, 'other value'],
    ['of the same shape', 20, 'VALUE'],
  ])('a stray cluster that is %s displaces nothing', async (_size, keys, value) => {
    const { store, backups, writing, reading, names } = await scene(isEncrypted);
    const stray = await backedUpMember(store);
    await stray.fill(keys, value);
    const { name } = await stray.backUp(...writing, LATEST_ONLY);
    await runCommand(BackupPrune, [store, LATEST_ONLY]);
    expect(await names()).toEqual([...backups.map((each) => each.name), name]);
    expect((await restored(...reading)).stderr).toContain('has backups of 2 clusters');
    // A cluster with few keys in place of one that has stopped may be that one, emptied.
    const [exitCode, reason] = keys <= 1 ? [1, 'come back empty'] : [7, 'backups of 2 clusters'];
    expect(await runCommand(BackupVerify, reading)).toMatchObject({
      exitCode,
      stderr: expect.stringContaining(String(reason)),
    });
  });
});

it('beside a stray cluster, only the successor is offered', async () => {
  const { store, reading, recovered } = await scene();
  const { file } = await (await recovered()).backUp();
  await (await backedUpMember(store, { flags: ['--initial-cluster-token=stray'] })).backUp();
  const { stderr } = await restored(...reading);
  expect(stderr).toContain('has backups of 2 clusters');
  expect(stderr.match(/for the cluster .*/g)).toEqual([
    expect.stringContaining(file.name),
    expect.any(String),
  ]);
});

it('a restored cluster that was emptied displaces nothing', async () => {
  const { backups, reading, recovered, names } = await scene();
  const next = await recovered();
  await next.client.kv.deleteRange({ key: '/', rangeEnd: '0' });
  await next.backUp(LATEST_ONLY);
  expect(await names()).toHaveLength(backups.length + 1);
  expect((await restored(...reading)).stderr).toContain('has backups of 2 clusters');
});

it('a copy that writes beside its original stays ambiguous, whoever wrote last', async () => {
  const { real, reading, recovered } = await scene();
  const copy = await recovered();
  await copy.backUp();
  for (const member of [real, copy, real, copy]) {
    await member.fill(1);
    await member.backUp(LATEST_ONLY);
    expect((await restored(...reading)).stderr).toContain('has backups of 2 clusters');
  }
});

it('a cluster may be restored under a third id, and under an earlier one', async () => {
  const { reading, recovered } = await scene();
  for (const token of ['second', 'third', 'second']) {
    const next = await recovered(`--initial-cluster-token=${token}`);
    const revision = await next.fill(2, token);
    await next.backUp();
    expect((await restored(...reading)).revision).toBe(revision);
  }
});

it('stored changes identify a cluster whose only full backup is empty', async () => {
  const store = join(await tempDir(), 'store');
  const real = await backedUpMember(store, { flags: ['--initial-cluster-token=real'] });
  const followers = new Followers(store);
  const running = await followers.start(real.endpoint);
  await followers.wait();
  await followers.stored(await real.fill(1));
  await running.stop();
  followers.clock.advance(60_000);
  const next = await backedUpMember(store, {
    storage: { directory: (await restored(store)).directory },
  });
  const stray = await backedUpMember(store);
  await stray.fill(1, 'other value');
  const { name, succeeds } = await stray.backUp();
  expect(succeeds).toBeUndefined();
  await (await openStore(store)).removeBackup(name);
  expect((await next.backUp()).succeeds).toHaveLength(1);
});

it('the backups of earlier releases are succeeded by a restored cluster, not by a new one', async () => {
  const { store, backups, reading, recovered } = await scene();
  await withoutSamples(store, backups);
  const next = await recovered();
  const stray = await backedUpMember(store);
  await stray.fill(30, 'other value');
  for (const [member, isSuccessor] of [
    [stray, false],
    [next, true],
  ] as const) {
    const backup = await member.backUp();
    expect((await restored(...reading)).exitCode === 0).toBe(isSuccessor);
    await withoutSamples(store, [backup]);
    expect((await restored(...reading)).exitCode === 0).toBe(isSuccessor);
    await (await openStore(store)).removeBackup(backup.name);
  }
});
