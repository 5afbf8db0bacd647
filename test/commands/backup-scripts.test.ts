import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import BackupList from '../../src/commands/backup/list.js';
import BackupPrune from '../../src/commands/backup/prune.js';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import Get from '../../src/commands/get.js';
import { writeManifest } from '../../src/tools/backup/catalog.js';
import { locationIn } from '../../src/tools/stores/locations.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import { writeStored } from '../../src/tools/stores/store.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { backup, dayOf } from '../tools/backup/window/listing.js';
import { backedUpMember, listed, restored } from './backup-scene.js';

const run = (command: Parameters<typeof runCommand>[0], ...argv: string[]) =>
  runCommand(command, argv, { program: 'etcdkit' });
const SILENT = { exitCode: 0, stdout: '', stderr: '' };
const namesIn = async (store: string) => (await listed(store)).map(({ name }) => name);

async function twoBackups(...firstFlags: string[]) {
  const store = join(await tempDir(), 'store');
  const member = await backedUpMember(store);
  await member.fill(1, 'early');
  const early = await member.backUp(...firstFlags);
  await member.fill(1, 'late');
  return { store, member, early, late: await member.backUp() };
}

/** Returns a store of empty files whose manifests are so many days old. */
async function storeOfAges(...ages: number[]): Promise<string> {
  const path = await tempDir();
  const store = await openStore(path);
  for (const age of ages) {
    const { manifest } = backup(dayOf(Date.now()) - age, 100 - age);
    await writeStored(store, manifest.file.name);
    await writeManifest(store, manifest);
  }
  return path;
}

it('a tagged backup is listed, restored, and kept until a prune names its tag', async () => {
  const { store, member, early } = await twoBackups('--tag=pre-upgrade');
  const last = await member.backUp('--keep-last=1');
  expect(await namesIn(store)).toEqual([early.name, last.name]);
  expect((await run(BackupList, `--from=${store}`)).stdout).toMatch(/TAGS\n.* pre-upgrade\n/);
  expect((await restored(store, '--tag=pre-upgrade')).revision).toBe(early.revision);
  expect((await restored(store, '--tag=typo')).exitCode).toBe(1);
  expect((await run(BackupVerify, store, '--tag=pre-upgrade')).stdout).toBe(
    `${early.name}: sound (revision 2, 1 key)\n`,
  );
  expect(await run(BackupVerify, store, '--quiet')).toEqual(SILENT);

  for (const words of [
    [early.name],
    ['--tag=typo'],
    ['--tag=pre-upgrade,b'],
    ['--tag='],
    ['--tag=pre-upgrade', '--keep-last=0'],
  ]) {
    expect((await run(BackupPrune, store, ...words)).exitCode, words.join()).not.toBe(0);
  }
  expect(await namesIn(store)).toHaveLength(2);
  expect((await run(BackupPrune, store, '--tag=pre-upgrade')).exitCode).toBe(0);
  expect(await namesIn(store)).toEqual([last.name]);
});

it('a job that tags every backup is told that its policy does not apply', async () => {
  const { member } = await twoBackups('--tag=nightly');
  expect((await member.backUp('--tag=once', '--keep-last=1')).stderr).toBe('');
  expect((await member.backUp('--tag=nightly', '--keep-last=1')).stderr).toContain(
    'prune --tag nightly',
  );
});

it('an invalid tag is refused before the password is asked for', async () => {
  const access = ['--endpoints=127.0.0.1:1', '--user=root'];
  expect(await run(BackupRun, `--to=${await tempDir()}`, '--tag=bad tag', ...access)).toEqual({
    exitCode: 128,
    stdout: '',
    stderr: expect.stringContaining('invalid --tag "bad tag"'),
  });
});

it('the other commands take the names that backup list prints', async () => {
  const { store, early, late } = await twoBackups();
  const path = join(store, early.name);
  for (const words of [
    [path],
    [`--from=${path}`],
    [store, early.name],
    [early.name, `--from=${store}`],
  ]) {
    expect((await restored(...words)).revision).toBe(early.revision);
    expect((await run(BackupVerify, ...words)).stdout).toContain(`${early.name}: sound`);
  }
  expect((await run(Get, '/0', `--from=${path}`)).stdout).toBe('/0\nearly\n');
  await run(BackupVerify, store);
  expect(await run(BackupPrune, store, late.name)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('it is the latest'),
  });
  expect((await run(BackupPrune, path)).exitCode).toBe(0);
  expect(await namesIn(store)).toEqual([late.name]);
  expect(locationIn('s3://b/p/?region=x', 'N')).toBe('s3://b/p/N?region=x');
});

it('prune prints the command that clears a backup whose file was deleted', async () => {
  const { store, early, late } = await twoBackups('--tag=old');
  await rm(join(store, early.file.name));
  const { stderr } = await run(BackupPrune, store, '--keep-last=1');
  expect(await namesIn(store)).toHaveLength(2);
  const words = /etcdkit backup prune (.*)/.exec(stderr)?.[1]?.split(' ') ?? [];
  expect((await run(BackupPrune, ...words)).exitCode).toBe(0);
  expect(await namesIn(store)).toEqual([late.name]);
});

it('list --max-age counts only backups that still have their files', async () => {
  const store = await storeOfAges(3, 1);
  const check = async (age: string) => (await run(BackupList, store, `--max-age=${age}`)).exitCode;
  expect([await check('2d'), await check('2h')]).toEqual([0, 1]);
  await rm(join(store, (await listed(store))[1].file.name));
  expect(await check('2d')).toBe(1);
  expect((await run(BackupList, await tempDir(), '--max-age=2d')).exitCode).toBe(1);
});

describe('a location with a colon', () => {
  async function inEmptyDirectory() {
    const before = process.cwd();
    const { endpoint } = await backedUpMember('');
    process.chdir(await tempDir());
    onTestFinished(() => process.chdir(before));
    return (to: string) =>
      run(BackupRun, `--endpoints=${endpoint}`, PATIENT_COMMAND, `--to=${to}`, '-q');
  }

  it('is refused in the spellings of scp and restic', async () => {
    const backUpTo = await inEmptyDirectory();
    for (const [to, advice] of Object.entries({
      'keeper@127.0.0.1:nightly': 'backups/ keeper@127.0.0.1:nightly/\n',
      'sftp:me@nas:/srv': 'backups/ me@nas:/srv/\n',
      'me@[::1]:x': "backups/ 'me@[::1]:x/'\n",
      'nas.invalid:~/etcd/': 'backups/ nas.invalid:etcd/\n',
      'nas:etcd': 'backups/ nas:etcd/\n',
      'nas:2379': './nas:2379\n',
      'nas:': 'backups/ nas:./\n',
      's3:bucket': 's3://bucket\n',
      's3:/bucket/etcd': 's3://bucket/etcd\n',
      's3:http://127.0.0.1:9000/bucket': "'s3://bucket?endpoint=http://127.0.0.1:9000'",
      'gs:bucket:/etcd': 'gs://bucket/etcd',
      'azure:box:/etcd': 'az://box/etcd?account=',
      'rest:http://me:secret@127.0.0.1/': 'Mount',
    })) {
      const { exitCode, stderr } = await backUpTo(to);
      expect([exitCode, stderr]).toEqual([128, expect.stringContaining(advice)]);
      expect(stderr).not.toContain('secret');
    }
    expect(await readdir('.')).toEqual([]);
  });

  it('stays a path if it has another form', async () => {
    const backUpTo = await inEmptyDirectory();
    for (const to of ['./s3:bucket', 'etcd-12:30', 'etcd@2026-01-31T12:00']) {
      expect(await backUpTo(to)).toEqual(SILENT);
    }
  });
});
