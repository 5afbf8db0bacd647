import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { DAY } from '../../../src/base/period.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { shortfallsOf } from '../../../src/base/shortfall.js';
import { makeBackup } from '../../../src/tools/library/backups.js';
import { listed } from '../../commands/backup-scene.js';
import { startFollower } from '../../e2e/follow/scene.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { startSwitchedLink } from '../../support/switched-link.js';
import { tempDir } from '../../support/temp-dir.js';

async function kit(...argv: string[]) {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', argv);
  return { stdout: String(stdout), stderr: String(stderr), exitCode };
}

const countIn = async (store: string) => (await listed(store)).length;
const printedLines = (stderr: string) =>
  [...stderr.matchAll(/^ {2}etcdkit (.*)/gm)].map(([, line = '']) => line.split(' '));

describe.skipIf(!hasRealEtcd)('making and removing backups', () => {
  let etcd: RealEtcd;
  beforeAll(async () => {
    etcd = await startRealEtcd();
    etcd.ctl(['put', '/key', 'value']);
  });
  afterAll(() => etcd.stop());

  const access = () => [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND];
  const backUp = (to: string, ...flags: string[]) =>
    kit('backup', 'run', `--to=${to}`, ...access(), ...flags);

  async function backUpAged(store: string, days: number): Promise<void> {
    const clock = vi.spyOn(nodeClock, 'wallMillis').mockReturnValue(Date.now() - days * DAY);
    await backUp(store).finally(() => clock.mockRestore());
  }

  async function storeOfAges(...days: number[]): Promise<string> {
    const store = await tempDir();
    for (const age of days) await backUpAged(store, age);
    return store;
  }

  describe('the unit m', () => {
    it.each(['--keep=1d:1,1m:3', '--keep-within=6m'])(
      'is refused in %s, with a line for months and one for minutes',
      async (flag) => {
        const store = await storeOfAges(70, 35, 0.02);
        const refused = await kit('backup', 'prune', store, flag);
        expect([refused.exitCode, await countIn(store)]).toEqual([128, 3]);
        const oldest = (await listed(store))[0]?.name;
        const [months = [], minutes = []] = printedLines(refused.stderr);
        expect((await kit(...months)).exitCode).toBe(0);
        expect((await listed(store))[0]?.name).toBe(oldest);
        for (const age of [0.004, 0.002]) await backUpAged(store, age);
        await backUp(store);
        expect((await kit(...minutes)).exitCode).toBe(0);
        expect((await listed(store))[0]?.name).not.toBe(oldest);
      },
    );

    it('is refused wherever it says how long backups are kept, but not in an age', async () => {
      const store = await storeOfAges(0);
      const run = await backUp(store, '--keep=1m:6', '--user=root:secret');
      expect([run.exitCode, printedLines(run.stderr).length]).toEqual([128, 2]);
      expect(run.stderr).not.toContain('secret');
      for (const [exitCode, ...argv] of [
        [128, 'backup', 'follow', `--to=${store}`, '--keep-within=6m', ...access()],
        [128, 'backup', 'verify', store, '--window=6m'],
        [128, 'backup', 'list', store, '--max-age=30M'],
        [0, 'backup', 'list', store, '--max-age=30m'],
        [0, 'backup', 'prune', store, '--keep-within=1h30m', '--keep=10min:6'],
      ] as const) {
        expect((await kit(...argv)).exitCode, argv.join(' ')).toBe(exitCode);
      }
    });
  });

  describe('a path that looks like another machine', () => {
    async function enterEmptyDirectory(): Promise<void> {
      const before = process.cwd();
      process.chdir(await tempDir());
      onTestFinished(() => process.chdir(before));
    }

    it('is refused by the commands that write to a path', async () => {
      await enterEmptyDirectory();
      const store = await storeOfAges(0);
      for (const argv of [
        ['backup', 'run', '--to=nas:etcd', ...access()],
        ['backup', 'follow', '--to=nas:etcd', ...access()],
        ['backup', 'run', `--to=${store}`, '--metrics-file=nas:etcd.prom', ...access()],
        ['snapshot', 'save', 'nas:etcd.db', ...access()],
        ['backup', 'restore', store, '--to=nas:etcd'],
        ['backup', 'restore', store, '--to-snapshot=nas:etcd.db'],
        ['export', etcd.dataDir, 'nas:etcd'],
        ['salvage', etcd.dataDir, '--to=10.0.0.1:2379'],
        ['manifests', '--to=context:prod', ...access()],
        ['context', 'set', 'prod', '--backups=nas:etcd', '--contexts-file=contexts'],
      ]) {
        expect(await kit(...argv), argv.join(' ')).toMatchObject({
          exitCode: 128,
          stderr: expect.stringContaining('looks like a remote location'),
        });
      }
      expect(await readdir('.')).toEqual([]);
      expect((await runLine('etcdctl', ['snapshot', 'save', 'nas:a', ...access()])).exitCode).toBe(
        0,
      );
    });

    it('is refused also if it exists, but can be read, and written with ./', async () => {
      await enterEmptyDirectory();
      await mkdir('nas:etcd');
      const { exitCode, stderr } = await backUp('nas:etcd');
      expect([exitCode, await readdir('nas:etcd')]).toEqual([128, []]);
      expect((await backUp(/write (\.\/\S+)/.exec(stderr)?.[1] ?? '')).exitCode).toBe(0);
      expect((await kit('backup', 'list', 'nas:etcd')).exitCode).toBe(0);
      expect((await kit('backup', 'prune', 'nas:etcd', '--keep-last=1')).exitCode).toBe(128);
    });
  });

  describe('a read-only context', () => {
    async function scene() {
      const store = await storeOfAges(2, 1);
      const file = `--contexts-file=${join(await tempDir(), 'contexts')}`;
      const settings = [`--endpoints=${etcd.endpoint}`, `--backups=${store}`, '--read-only'];
      await kit('context', 'set', 'prod', file, ...settings);
      const backup = (...argv: string[]) => kit('backup', ...argv, file, '--context=prod');
      return { store, backup };
    }

    it('removes none of its backups', async () => {
      const { store, backup } = await scene();
      const [first] = await listed(store);
      for (const argv of [
        ['prune', '--keep-last=1'],
        ['prune', store, first?.name ?? ''],
        ['follow', '--keep-within=1h'],
        ['run', '--keep-last=1', '--schedule=0 * * * *'],
      ]) {
        expect(await backup(...argv), argv.join(' ')).toMatchObject({
          exitCode: 1,
          stderr: expect.stringContaining('read-only'),
        });
      }
      expect(await countIn(store)).toBe(2);
      expect((await backup('run', '--keep-last=1', PATIENT_COMMAND)).exitCode).toBe(7);
      expect(await countIn(store)).toBe(3);
    });

    it('still plans a pruning, adds backups, and rotates those of another place', async () => {
      const { backup } = await scene();
      const other = await storeOfAges(1);
      for (const argv of [
        ['prune', '--keep-last=1', '--dry-run'],
        ['run', PATIENT_COMMAND],
        ['run', `--to=${other}`, '--keep-last=1', PATIENT_COMMAND],
      ]) {
        expect((await backup(...argv)).exitCode, argv.join(' ')).toBe(0);
      }
      expect(await countIn(other)).toBe(1);
    });
  });

  it('a backup of a standby is doubtful, but only while it cannot reach its source', async () => {
    const link = await startSwitchedLink(etcd.endpoint);
    onTestFinished(() => link.close());
    const { endpoint } = await startFollower(link.endpoint);
    const [current, outdated] = [await tempDir(), await tempDir()];
    const run = (to: string, limit: string) =>
      kit('backup', 'run', `--to=${to}`, `--endpoints=${endpoint}`, limit);
    const check = async (store: string) =>
      (await kit('backup', 'list', store, '--max-age=1h')).exitCode;
    expect(await run(current, PATIENT_COMMAND)).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await check(current)).toBe(0);

    link.switchTo(undefined);
    expect(await run(outdated, '--command-timeout=3s')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('could not catch up with its source'),
    });
    expect([await countIn(outdated), await check(outdated)]).toEqual([1, 1]);
    const cluster = { endpoints: [endpoint], callTimeoutMillis: 3000 };
    expect(await makeBackup(cluster, outdated).catch(shortfallsOf)).toMatchObject([
      { kind: 'doubtful-data' },
    ]);
  });
});
