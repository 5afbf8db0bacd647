import { readdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import BackupRestore from '../../../src/commands/backup/restore.js';
import Diff from '../../../src/commands/diff.js';
import History from '../../../src/commands/history.js';
import Undelete from '../../../src/commands/undelete.js';
import { writeManifest } from '../../../src/tools/backup/catalog.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { readChains } from '../../tools/backup/support.js';
import { startBackedUp } from './support.js';

async function start(options?: Parameters<typeof startBackedUp>[0]) {
  const cluster = await startBackedUp(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** Three backups, with the revisions 1 to 3, 6 to 7, and 9. */
async function compactedBackups() {
  const cluster = await start();
  const backups = await tempDir();
  await cluster.put('/k', 'two');
  await cluster.put('/k', 'three');
  await cluster.backUp(backups);
  await cluster.put('/k', 'four');
  await cluster.put('/k', 'five');
  await cluster.compact();
  await cluster.put('/k', 'seven');
  await cluster.backUp(backups);
  await cluster.del('/k');
  await cluster.compact();
  await cluster.backUp(backups);
  return { cluster, backups };
}

const history = (...argv: string[]) => runCommand(History, ['/k', '--summary', ...argv]);
const revisions = ({ stdout }: { stdout: string }) =>
  [...stdout.matchAll(/^revision (\d+):/gm)].map(([, revision]) => Number(revision));

describe('the history in a directory of backups', () => {
  it('comes from all backups, and names the revisions that none of them has', async () => {
    const { backups } = await compactedBackups();
    const all = await history('--from', backups);
    expect(revisions(all)).toEqual([2, 3, 5, 7]);
    expect(all.stdout).toContain(
      'the key was deleted within revisions 8 to 9\n4 changes up to revision 9\n',
    );
    expect([all.exitCode, all.stderr]).toEqual([
      7,
      expect.stringContaining('the changes of revisions 8 to 9 are in no backup'),
    ]);
    const { stdout } = await history(backups, '-w=jsonl');
    expect(JSON.parse(stdout.trim().split('\n').at(-1) ?? '').summary.gaps).toEqual([
      { from: 4, to: 6 },
      { from: 8, to: 9, deleted: true },
    ]);
    expect(await history(backups, '--start-rev=4', '--end-rev=4')).toMatchObject({
      stdout: 'no changes up to revision 4\n',
      stderr: expect.stringContaining('the changes of revision 4 are in no backup'),
    });
    expect(revisions(await history(backups, '--limit=3'))).toEqual([3, 5, 7]);
    expect(revisions(await history(backups, '--rev=3..5'))).toEqual([3, 5]);
    const range = ['--start-rev=3', '--end-rev=5'];
    expect(revisions(await history('--from', backups, ...range))).toEqual([3, 5]);
    expect(revisions(await history(backups, '--rev=5'))).toEqual([2, 3, 5]);
    expect((await history(backups, '--from=other')).stderr).toContain('two sources are given');
    expect(revisions(await history(backups, '--end-rev=99'))).toEqual([2, 3, 5, 7]);
    expect((await history(backups, '--start-rev=99')).stdout).toMatch(
      /^no changes up to revision 9/,
    );
  });

  it('has no gap where changes were stored', async () => {
    const cluster = await start();
    const backups = await tempDir();
    await cluster.put('/k', 'two');
    await cluster.follow(backups, async (stored) => {
      await cluster.put('/k', 'three');
      await cluster.del('/k');
      await stored(await cluster.put('/k', 'five'));
      await cluster.compact();
      await stored(6);
    });
    await cluster.put('/k', 'seven');
    await cluster.backUp(backups);
    const all = await history(backups);
    expect(revisions(all)).toEqual([2, 3, 4, 5, 7]);
    expect(all.stdout).not.toContain('no backup');
  });

  it('does not mix the changes before and after a restore', async () => {
    const { backups } = await compactedBackups();
    const directory = join(await tempDir(), 'data');
    await runCommand(BackupRestore, [backups, '--rev=2', `--data-dir=${directory}`]);
    const restored = await start({ storage: { directory } });
    await restored.put('/k', 'another three');
    const other = await tempDir();
    await restored.backUp(other);
    await moveBackup(other, backups);
    const { stdout, stderr } = await runCommand(History, ['/k', backups]);
    expect(stdout).toMatch(
      /\+another three\nrestored to revision 2 .*\n2 changes up to revision 3\n$/,
    );
    expect(stderr).toBe('');
  });

  it('ends at the branch point of a restored cluster that has passed the old revision', async () => {
    const { backups } = await compactedBackups();
    const directory = join(await tempDir(), 'data');
    await runCommand(BackupRestore, [backups, '--rev=3', `--data-dir=${directory}`]);
    const restored = await start({ storage: { directory } });
    for (let n = 0; n < 20; n++) await restored.put('/k', 'new');
    const other = await tempDir();
    await restored.backUp(other);
    await moveBackup(other, backups);
    expect((await history(backups)).stdout).toContain('restored to revision 3');
    // On the latest timeline, both revisions have the same value.
    const { exitCode } = await runCommand(Diff, [`${backups}@7`, `${backups}@20`]);
    expect(exitCode).toBe(0);
  });

  it('is reported as incomplete if a manifest is damaged', async () => {
    const { backups } = await compactedBackups();
    const newest = (await readdir(backups)).findLast((name) => name.endsWith('.json'));
    await writeFile(join(backups, newest ?? ''), '{');
    const result = await history(backups);
    expect(revisions(result)).toEqual([2, 3, 5, 7]);
    expect(result.stderr).toContain('is left out: the manifest is damaged');
    expect(result.exitCode).toBe(1);
  });

  it('fails if a backup that it needs is damaged', async () => {
    const { backups } = await compactedBackups();
    const [, second = ''] = (await readdir(backups)).filter((name) => name.endsWith('.zst'));
    await writeFile(join(backups, second), 'damaged');
    const { stdout, stderr, exitCode } = await history(backups);
    expect(stderr).toContain('is damaged');
    expect(stdout).not.toContain('changes up to');
    expect(exitCode).toBe(1);
  });
});

it('diff compares the states in two backups', async () => {
  const { backups } = await compactedBackups();
  const { stdout, exitCode } = await runCommand(Diff, [`${backups}@3`, `${backups}@7`]);
  expect(stdout).toMatch(/^-three\n\+seven$/m);
  expect(exitCode).toBe(1);
});

it('undelete says if the chosen backup is from after the deletion', async () => {
  const { cluster, backups } = await compactedBackups();
  const undelete = (...flags: string[]) =>
    runCommand(Undelete, ['/k', `--from=${backups}`, cluster.endpoints, ...flags]);
  expect((await undelete('--rev=9')).stderr).toContain('has none of these keys at revision 9');
  expect(await undelete('--rev=4')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('do not have revision 4'),
  });
  expect((await undelete('--rev=7')).stdout).toContain('1 key restored');
});

/** Adds a backup to those of another cluster, as if both clusters had the same id. */
async function moveBackup(from: string, to: string): Promise<void> {
  const [source, target] = [await openStore(from), await openStore(to)];
  const [{ manifest } = {}] = await readChains(source);
  const [{ manifest: first } = {}] = await readChains(target);
  if (manifest === undefined || first === undefined) throw new Error('a backup is missing');
  await rename(source.locate(manifest.file.name), target.locate(manifest.file.name));
  await writeManifest(target, { ...manifest, clusterId: first.clusterId });
}

it('backup restore --to replaces or deletes all keys only with --all-keys', async () => {
  const { cluster, backups } = await compactedBackups();
  await cluster.put('/created', 'later');
  const into = `--to=${cluster.endpoints.split('=')[1]}`;
  const restore = (keys: string) =>
    runCommand(BackupRestore, [backups, into, keys, '--delete-created']);
  const created = async () => (await cluster.client.kv.range({ key: '/created' })).count;
  expect((await restore('--prefix=')).exitCode).toBe(128);
  expect(await created()).toBe(1);
  expect((await restore('--all-keys')).exitCode).toBe(0);
  expect(await created()).toBe(0);
});
