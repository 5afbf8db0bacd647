/** A restore gives the state that was asked for, or says that it does not. So does a check. */

import { existsSync } from 'node:fs';
import { copyFile, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { amendManifest, readManifest } from '../../src/tools/backup/catalog.js';
import { decodeManifest, encodeManifest, type Manifest } from '../../src/tools/backup/manifest.js';
import { planRecovery } from '../../src/tools/backup/rebuilding/recovery-plan.js';
import { writeMark } from '../../src/tools/backup/segments/marks.js';
import { parseSegment } from '../../src/tools/backup/segments/segment.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import { backedUpMember, listed, restored } from '../commands/backup-scene.js';
import { Site } from '../commands/timelines/site.js';
import { tempDir } from '../support/temp-dir.js';
import { backup, listing, nameOf, timeOf } from '../tools/backup/window/listing.js';
import { MemoryStore } from '../tools/backup/window/memory-store.js';
import { expectRefusal, run, succeed } from './support.js';

/** A store with one backup, of revision 2. */
async function backedUp(...flags: string[]) {
  const root = await tempDir();
  const store = join(root, 'store');
  const member = await backedUpMember(store);
  await member.fill(1);
  const manifest: Manifest = await member.backUp(...flags);
  const amend = async (fields: Partial<Manifest>) =>
    amendManifest(await openStore(store), manifest.name, fields);
  return { ...member, root, store, manifest, amend };
}

async function expectNoRestore(argv: string[], reason: RegExp | string): Promise<void> {
  const result = await restored(...argv);
  expectRefusal(result, reason);
  expect(existsSync(result.directory)).toBe(false);
}

describe('a snapshot', () => {
  it('is not restored for another revision or a time', async () => {
    const { root, endpoint } = await backedUp();
    await succeed(`snapshot save ${root}/plain.db --endpoints=${endpoint}`);
    for (const state of ['--rev=1', '--time=2026-01-01T00:00:00Z'])
      await expectNoRestore([`${root}/plain.db`, state], 'no revision or time can be chosen');
    expect((await restored(`${root}/plain.db`)).exitCode).toBe(0);
  });

  it("is restored without Gardener's later deltas only if its revision is named", async () => {
    const { root, endpoint } = await backedUp();
    const full = `${root}/Full-00000000-00000002-1790000000`;
    await succeed(`snapshot save ${full} --endpoints=${endpoint}`);
    await writeFile(`${root}/Incr-00000001-00000002-1789999999`, '');
    expect((await restored(full)).exitCode).toBe(0);
    await writeFile(`${root}/Incr-00000003-00000009-1790000060`, '');
    await expectNoRestore([full], "up to revision 9, are in Gardener's deltas");
    expect((await restored(full, '--rev=2')).exitCode).toBe(0);
  });

  it('is not restored if a damaged name hides its users', async () => {
    const { root, endpoint } = await backedUp();
    await succeed(`snapshot save ${root}/plain.db --endpoints=${endpoint}`);
    const text = await readFile(`${root}/plain.db`, 'latin1');
    await writeFile(`${root}/renamed.db`, text.replaceAll('authUsers', 'authUserz'), 'latin1');
    const line = (name: string) =>
      `snapshot restore ${root}/${name}.db --skip-hash-check --data-dir=${root}/${name}`;
    await succeed(line('plain'));
    expectRefusal(await run(line('renamed')), 'authUsers');
    expect(existsSync(`${root}/renamed`)).toBe(false);
  });

  it('is not restored into the WAL of another member', async () => {
    const { root, store } = await backedUp();
    await mkdir(`${root}/wal`);
    await writeFile(`${root}/wal/0.wal`, 'entries');
    await expectNoRestore([store, `--wal-dir=${root}/wal`], /wal-dir .* exists/);
    expect(await readdir(`${root}/wal`)).toEqual(['0.wal']);
    expect((await restored(store, `--wal-dir=${root}/new`)).exitCode).toBe(0);
  });
});

describe('a tag', () => {
  it('chooses no backup while a later one with an unreadable manifest may have it', async () => {
    const { store, manifest, fill, backUp } = await backedUp();
    await fill(1);
    await backUp('--tag=safe');
    await fill(1);
    const later = await backUp();
    await writeFile(join(store, `${manifest.name}.json`), '{}');
    expect(await restored(store, '--tag=safe')).toMatchObject({ exitCode: 0, revision: 3 });
    await writeFile(join(store, `${later.name}.json`), '{}');
    await expectNoRestore([store, '--tag=safe'], 'may have this tag too');
  });

  it('chooses no backup if none has it, or if two clusters do', async () => {
    const { store } = await backedUp('--tag=safe');
    await expectNoRestore([store, '--tag=save'], 'no backup has the tag');
    const other = await backedUpMember(store, { flags: ['--initial-cluster-token=other'] });
    await other.fill(1, 'other');
    await other.backUp('--tag=own');
    expect((await restored(store, '--tag=own')).exitCode).toBe(0);
    await other.backUp('--tag=safe');
    await expectNoRestore([store, '--tag=safe'], 'several clusters have the tag');
  });
});

describe('a manifest', () => {
  const { manifest } = backup(1, 2);
  const withFile = (file: object) => ({ file: { ...manifest.file, ...file } });

  it.each<[object, string]>([
    [{ format: 1000 }, 'a later etcdkit may read it'],
    [withFile({ encodings: ['brotli'] }), 'a later etcdkit may read it'],
    [{ name: nameOf(2) }, 'belongs to the backup'],
    [withFile({ name: backup(2, 3).manifest.file.name }), 'names another file'],
  ])('is refused with %j', (fields, reason) => {
    const decoded = (more: object) =>
      decodeManifest(manifest.name, encodeManifest({ ...manifest, ...more }));
    expect(decoded({})).toEqual(manifest);
    expect(() => decoded(fields)).toThrow(reason);
  });

  it('fails the check if the database has another revision', async () => {
    const { store, amend } = await backedUp();
    await amend({ revision: 3 });
    const { stdout, stderr, exitCode } = await run(`backup verify ${store}`);
    expect(stdout + stderr).toContain('2, and the manifest says 3');
    expect(exitCode).not.toBe(0);
  });

  it.each([-1, 1])('fails the restore if the snapshot differs by %d bytes', async (bytes) => {
    const { store, manifest, amend } = await backedUp();
    await amend({ snapshotBytes: manifest.snapshotBytes + bytes });
    await expectNoRestore([store], 'does not have the size in the manifest');
  });

  it('makes the restore say that the keys of the v2 API are left out', async () => {
    const { store, amend } = await backedUp();
    await amend({ omits_v2_keys: true });
    expect(await restored(store)).toMatchObject({
      exitCode: 7,
      revision: 2,
      stderr: expect.stringContaining('v2'),
    });
  });

  it('of 0.2.0 does not excuse a plain backup after encrypted ones', async () => {
    const { store, endpoint, manifest, amend } = await backedUp();
    await writeFile(join(store, `${nameOf(1)}.db.gz.age`), '');
    await copyFile(join(store, `${manifest.name}.json`), `${store}.json`);
    await amend({ createdBy: 'etcdkit 0.2.0' });
    const line = `backup run --to=${store} --endpoints=${endpoint}`;
    expectRefusal(await run(line), '--without-encryption');
    await copyFile(`${store}.json`, join(store, `${manifest.name}.json`));
    await succeed(line);
  });
});

describe('stored changes', () => {
  /** Stores the revisions 2 and 3 in files of their own. */
  async function followed() {
    const site = await Site.start();
    for (const value of ['first', 'second']) await site.follow(() => site.member.put('/a', value));
    const store = await openStore(site.store);
    const segments = (await store.list()).flatMap((file) => parseSegment(file) ?? []);
    const holder = (revision: number) =>
      segments.find(
        ({ firstRevision, end }) => firstRevision === revision && end.revision === revision,
      );
    const [first = '', second = ''] = [2, 3].map((at) => join(site.store, holder(at)?.file ?? '?'));
    const manifest = await readManifest(store, holder(2)?.backup ?? '');
    return { site, store, manifest, first, second };
  }

  async function expectDamage(site: Site, reason: string): Promise<void> {
    const { stdout, stderr, exitCode } = await site.run('backup verify STORE');
    expect(stdout + stderr).toContain(reason);
    expect(exitCode).not.toBe(0);
  }

  it('are not taken from a file with the content of another', async () => {
    const { site, first, second } = await followed();
    await writeFile(second, await readFile(first));
    await expectNoRestore([site.store], 'belongs to another segment');
    expect((await restored(site.store, '--rev=2')).exitCode).toBe(0);
  });

  it('give no state for a time around which the clock was set back', async () => {
    const revisionOn = async (day: number, ...changes: [number, number, number][]) => {
      const made = backup(0, 1, changes);
      const { chains } = listing([made]);
      const store = await MemoryStore.with(made);
      return (await planRecovery(store, chains, { timeMillis: timeOf(day) })).revision;
    };
    expect(await revisionOn(3, [2, 2, 2], [3, 3, 3], [4, 4, 6])).toBe(3);
    await expect(revisionOn(3, [2, 2, 5], [3, 3, 3], [4, 4, 6])).rejects.toThrow('was set back');
  });

  it('fail the check and the restore if the newest are lost', async () => {
    const { site, store, manifest } = await followed();
    await writeMark(store, { backup: manifest.name, kind: 'members', revision: 3 });
    await site.succeed('backup verify STORE');
    await writeMark(store, { backup: manifest.name, kind: 'members', revision: 4 });
    await expectDamage(site, 'the newest changes are missing');
    await expectNoRestore([site.store], 'the newest changes are missing');
  });

  it('fail the check if the newest have lost their backup', async () => {
    const { site } = await followed();
    await site.backUp();
    await site.follow(() => site.member.put('/a', 'third'));
    const { name, file } = (await listed(site.store)).at(-1);
    for (const lost of [`${name}.json`, file.name]) await rm(join(site.store, lost));
    await expectDamage(site, 'their backup is missing or damaged');
  });

  it('that outgrow the quota are compacted without the loss of a key', async () => {
    const { site, store, manifest } = await followed();
    await site.follow(async () => {
      await site.member.put('/b', 'stays');
      await site.member.put('/gone', 'soon');
      await site.member.del('/gone');
    });
    expect((await restored(site.store)).stderr).not.toContain('compacted');
    await amendManifest(store, manifest.name, { quota_bytes: 1 });
    expect((await site.restore('')).stderr).toContain('compacted at revision 6');
    expect([await site.keys(), await site.revision()]).toEqual([
      { '/a': 'second', '/b': 'stays' },
      6,
    ]);
  });
});

it('a revision that a restore has dropped is restored only with its timeline', async () => {
  const site = await Site.start();
  await site.member.put('/a', 'kept');
  await site.backUp();
  for (const value of ['dropped', 'dropped too']) await site.member.put('/a', value);
  await site.backUp();
  await site.restore('--rev=2');
  await site.member.put('/a', 'new');
  await site.backUp();
  await expectNoRestore([site.store, '--rev=4'], 'only on a timeline that the cluster has left');
  expect((await restored(site.store, '--rev=4', '--timeline=1')).exitCode).toBe(0);
  const [{ file }] = await listed(site.store);
  await expectNoRestore([join(site.store, file.name), '--timeline=2'], 'is not on timeline 2');
});

it('a member that is late for a restore gets its bump, and no other one guesses', async () => {
  const site = await Site.start();
  await site.member.put('/a', 'kept');
  await site.backUp();
  expect((await site.restore('--for=kubernetes')).exitCode).toBe(0);
  await site.backUp();
  const restore = (url: string) =>
    restored(
      ...[site.store, '--timeline=1', '--for=kubernetes', '--name=b', '-w=json'],
      ...[
        `--initial-advertise-peer-urls=${url}`,
        `--initial-cluster=a=http://127.0.0.1:1,b=${url}`,
      ],
    );
  const late = 'http://127.0.0.1:2';
  // All members have started, so this is a second restore, which must not repeat their revisions.
  expect(JSON.parse((await restore(late)).stdout).bumpRevision).toBeGreaterThan(1e9);

  // The backup of a cluster in which b has not started yet.
  const [first, second] = [site.newPath(), site.newPath()];
  await site.succeed(
    `backup restore STORE --timeline=1 --for=kubernetes --all-members --to=${first} --bump-revision=1000000000 --mark-compacted --initial-cluster=b=${late}`,
  );
  await site.succeed(
    `backup restore ${first}/b.etcd/member/snap/db --skip-hash-check --to-snapshot=${second}`,
  );
  await site.succeed(
    `backup run --from=${second} --to=${site.store} --taken-at=${new Date().toISOString()}`,
  );
  expect(JSON.parse((await restore(late)).stdout).bumpRevision).toBe(1e9);
  expectRefusal(await restore('http://127.0.0.1:3'), 'may still be in progress');
});

it('a backup whose manifest cannot be read is not pruned by its name', async () => {
  const { store, manifest, fill, backUp } = await backedUp();
  await fill(1);
  await backUp();
  await writeFile(join(store, `${manifest.name}.json`), '{}');
  expectRefusal(await run(`backup prune ${store} ${manifest.name}`), 'cannot be judged');
  expect(await readdir(store)).toContain(manifest.file.name);
});
