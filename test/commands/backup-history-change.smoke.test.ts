import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupList from '../../src/commands/backup/list.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import { startEtcd } from '../../src/testing.js';
import { backupsAroundChanges } from '../../src/tools/backup/timelines/history-change.js';
import type { HistoryChange } from '../../src/tools/backup/timelines.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

/** Starts an empty member. Members with the same token have the same cluster id. */
async function member(store: string, token = 'same') {
  const flags = [`--initial-cluster-token=${token}`];
  const etcd = await startEtcd({ flags });
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  return {
    client,
    async fill(count: number) {
      for (let at = 0; at < count; at++) await client.put(`/${at}`, 'value');
    },
    async backUp() {
      const argv = [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND, `--to=${store}`];
      const { stdout, stderr, exitCode } = await runCommand(BackupRun, [
        ...argv,
        '--keep=100y:1',
        '-w=json',
      ]);
      expect(exitCode, stderr).toBe(0);
      const { name, file } = JSON.parse(stdout);
      return { name: name as string, file: join(store, file.name), stderr };
    },
  };
}

async function list(store: string) {
  const { stdout, stderr } = await runCommand(BackupList, [store, '-w=json']);
  return {
    rows: stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line)),
    stderr,
  };
}

async function restore(location: string) {
  return runCommand(BackupRestore, [location, `--data-dir=${join(await tempDir(), 'data')}`]);
}

it('the last backup before a loss of all data stays, and all commands name it', async () => {
  const store = await tempDir();
  const old = await member(store);
  await old.fill(3);
  const good = await old.backUp();
  expect(good.stderr).toBe('');
  const fresh = await member(store);
  const first = await fresh.backUp();
  for (const { stderr } of [first, await fresh.backUp(), await list(store)]) {
    expect(stderr).toContain('Warning: the history has changed: the cluster has lost its data');
    expect(stderr).toContain(good.file);
  }
  expect((await restore(store)).stderr).toContain('the earlier data is on timeline 1');
  // The new cluster overtakes the old one.
  await fresh.fill(10);
  await fresh.backUp();
  const latest = await fresh.backUp();
  expect(latest.stderr).toBe('');
  expect(
    (await list(store)).rows.map(({ name, history_change }) => [name, history_change]),
  ).toEqual([
    [good.name, undefined],
    [first.name, { kind: 'went-back', last_backup_before: good.name }],
    [latest.name, undefined],
  ]);
  const stdout = expect.stringContaining('revision 4');
  expect(await restore(good.file)).toMatchObject({ stdout, stderr: '', exitCode: 0 });
});

it('a loss is noticed although the cluster has passed its old revision since', async () => {
  const store = await tempDir();
  const old = await member(store);
  await old.client.put('/precious', 'data');
  const good = await old.backUp();
  const fresh = await member(store);
  await fresh.fill(10);
  expect((await fresh.backUp()).stderr).toContain(good.file);
  await fresh.fill(1);
  expect((await fresh.backUp()).stderr).toBe('');
  expect((await list(store)).rows[0].name).toBe(good.name);
});

it('backups of a cluster whose keys were all deleted displace none with keys', async () => {
  const store = await tempDir();
  const cluster = await member(store);
  await cluster.fill(3);
  await cluster.backUp();
  await cluster.client.kv.deleteRange({ key: '/', rangeEnd: '0' });
  for (let round = 0; round < 3; round++) {
    expect((await cluster.backUp()).stderr).toContain('all keys were deleted');
  }
  expect((await list(store)).rows.map(({ keys }) => keys)).toEqual([3, 0, 0]);
  expect((await restore(store)).stderr).toContain('the earlier data (revision 4)');
});

it('the first backup of another cluster says so', async () => {
  const store = await tempDir();
  const good = await (await member(store)).backUp();
  const other = await member(store, 'other');
  expect((await other.backUp()).stderr).toContain(good.file);
  expect((await other.backUp()).stderr).toBe('');
});

it('many losses keep a bounded number of backups, and the one with the most keys', () => {
  const changes = Array.from({ length: 50 }, (_, at) => {
    const before = { name: `before ${at}`, keys: at === 0 ? 1000 : 1 };
    return { before, after: { name: `after ${at}` } } as HistoryChange;
  });
  const kept = [...backupsAroundChanges(changes)].filter((name) => name.startsWith('before'));
  expect(kept).toEqual([0, 45, 46, 47, 48, 49].map((at) => `before ${at}`));
});
