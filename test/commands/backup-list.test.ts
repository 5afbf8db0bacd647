import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import BackupList from '../../src/commands/backup/list.js';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { DirectoryStore } from '../../src/tools/stores/directory-store.js';
import { StoreError } from '../../src/tools/stores/store.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

let etcd: TestEtcd;

beforeAll(async () => {
  etcd = await startEtcd();
});

afterAll(() => etcd.stop());

const backUp = (directory: string, ...flags: string[]) =>
  runCommand(BackupRun, [`--endpoints=${etcd.endpoint}`, `--to=${directory}`, ...flags]);

it('lists backups with their last check', async () => {
  const directory = await tempDir();
  await backUp(directory);
  await runCommand(BackupVerify, [directory, '--drill']);
  await backUp(directory);
  await backUp(directory);
  const names = await readdir(directory);
  await rm(join(directory, names.at(-1) ?? ''));
  const { stdout, stderr, exitCode } = await runCommand(BackupList, [directory]);
  expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
  const [heading, ...lines] = stdout.trimEnd().split('\n');
  expect(heading).toMatch(/^NAME +AGE +SIZE +REVISION +KEYS +LAST CHECK$/);
  expect(lines).toEqual([
    expect.stringMatching(/^2\S+Z +\d+s +\d+ B +1 +0 +drilled \d+s ago$/),
    expect.stringMatching(/^2\S+Z +\d+s +\d+ B +1 +0 +never$/),
    expect.stringMatching(/^2\S+Z +damaged: the manifest is missing$/),
  ]);
  const json = await runCommand(BackupList, [directory, '-w=json']);
  const parsed = json.stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(parsed).toMatchObject([
    { revision: 1 },
    { keys: 0 },
    { problem: 'the manifest is missing' },
  ]);
  const table = await runCommand(BackupList, [directory, '-w=table']);
  expect(table.stdout).toContain('│ REVISION │');
});

it('fails for a directory that has other things than backups, and names them', async () => {
  const directory = await tempDir();
  expect(await runCommand(BackupList, [directory, '-w=json'])).toEqual({
    stdout: '',
    stderr: `Warning: there are no backups in ${directory}\n`,
    exitCode: 0,
  });
  await backUp(join(directory, 'prod'));
  await writeFile(join(directory, 'a\x1b'), '');
  expect(await runCommand(BackupList, [directory])).toEqual({
    stdout: '',
    stderr: `Error: there are no backups in ${directory}; it has other files: "a\\x1b"; nearby: ${directory}/prod\n`,
    exitCode: 1,
  });
  expect((await runCommand(BackupList, [join(directory, 'prd')])).exitCode).toBe(6);
});

it('removes old backups with --keep, but not the last verified backup', async () => {
  const directory = await tempDir();
  await backUp(directory);
  await runCommand(BackupVerify, [directory]);
  const verified = await readdir(directory);
  await backUp(directory);
  const { stdout } = await backUp(directory, '--keep=1y:1');
  expect(stdout).toContain('Removed 1 old backup\n');
  const left = await readdir(directory);
  expect(left).toHaveLength(4);
  expect(left).toEqual(expect.arrayContaining(verified));
});

it('records a successful backup although an old one cannot be removed', async () => {
  const directory = await tempDir();
  const metrics = join(await tempDir(), 'backup.prom');
  await backUp(directory);
  const removal = vi.spyOn(DirectoryStore.prototype, 'removeBackup');
  onTestFinished(() => removal.mockRestore());
  removal.mockRejectedValue(new StoreError('the backup is read-only', undefined));
  const result = await backUp(directory, '--keep=1y:1', `--metrics-file=${metrics}`);
  expect(result).toMatchObject({ exitCode: 6, stderr: 'Error: the backup is read-only\n' });
  expect(result.stdout).toContain('Backup saved at');
  expect(await readFile(metrics, 'utf8')).toContain('etcdkit_backup_last_succeeded 1\n');
});

it('refuses an invalid --keep before it makes a backup', async () => {
  const directory = join(await tempDir(), 'backups');
  expect(await backUp(directory, '--keep=often')).toMatchObject({
    exitCode: 128,
    stderr: 'Error: invalid --keep "often": it must be a list such as 1h:24,1d:14\n',
  });
  expect((await backUp('-', '--keep=1d:3')).exitCode).toBe(128);
  await expect(readdir(directory)).rejects.toThrow('ENOENT');
});
