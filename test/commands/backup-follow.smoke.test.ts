import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupFollow from '../../src/commands/backup/follow.js';
import { startEtcd } from '../../src/testing.js';
import { runCommand } from '../support/run-command.js';
import { stopCommands } from '../support/stop-commands.js';
import { startSwitchedLink } from '../support/switched-link.js';
import { makeTempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';

async function server() {
  const etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  return { endpoint: etcd.endpoint, client };
}

/** Starts `backup follow`, and waits until it has stored a change. */
async function following(flags: readonly string[], files: readonly string[] = []) {
  const { endpoint, client } = await server();
  const root = await makeTempDir();
  const link = await startSwitchedLink(endpoint);
  const to = join(root.path, 'backups');
  await mkdir(to);
  for (const file of files) await writeFile(join(to, file), '');
  const path = join(root.path, 'metrics.prom');
  const common = [`--endpoints=${link.endpoint}`, `--to=${to}`, `--metrics-file=${path}`];
  const result = runCommand(BackupFollow, [...common, '--interval=10ms', ...flags]);
  const stop = () => {
    stopCommands();
    return result;
  };
  onTestFinished(async () => {
    await stop();
    link.close();
    await root.remove();
  });
  const count = async (pattern: RegExp) =>
    (await readdir(to)).filter((name) => pattern.test(name)).length;
  const shows = (value: number) =>
    until(`the metrics show ${value}`, async () =>
      (await readFile(path, 'utf8')).includes(`etcdkit_backup_follow_last_succeeded ${value}`),
    );
  await shows(1);
  await client.put('key', '1');
  const segments = () => count(/^[^.].*_.*_/);
  await until('a change is stored', async () => (await segments()) > 0);
  const breakStore = async (): Promise<void> => {
    // A segment is visible before it is durable, and a failure of the first one ends the command at
    // once. The second is written only after the first is durable.
    await client.put('other', '1');
    await until('another change is stored', async () => (await segments()) > 1);
    await rename(to, `${to}.away`);
    await writeFile(to, '');
    await client.put('key', '2');
  };
  return { link, to, result, stop, count, shows, breakStore };
}

it('prints JSON lines, and joins encrypted backups if it is asked to', async () => {
  const { stop } = await following(['-w', 'jsonl', '--without-encryption'], ['old.db.gz.age']);
  const { stdout, stderr, exitCode } = await stop();
  const kinds = stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line).kind);
  expect([kinds, exitCode]).toEqual([['backup', 'following', 'segment'], 0]);
  expect(stderr).toBe('');
});

it('gives up on a store that takes nothing', async () => {
  const { result, shows, breakStore } = await following(['--give-up-after=200ms']);
  await breakStore();
  const { stderr, exitCode } = await result;
  expect(stderr).toMatch(/^cannot store changes.*Error: cannot store changes.*--give-up-after/s);
  expect(exitCode).toBe(6);
  await shows(0);
});

it('gives up on a cluster that does not answer', async () => {
  const { result, link, shows } = await following(['--give-up-after=1ms', '--command-timeout=1s']);
  link.switchTo(undefined);
  expect((await result).exitCode).toBe(2);
  await shows(0);
});

it('does not exit with 0 if it is stopped while changes are not stored', async () => {
  const { stop, shows, breakStore } = await following([]);
  await breakStore();
  await shows(0);
  expect((await stop()).exitCode).toBe(6);
});

it('makes a new backup of a cluster that was restored while it ran', async () => {
  const { link, count, stop } = await following([]);
  link.switchTo((await server()).endpoint);
  await until('there is a second backup', async () => (await count(/^[^.].*\.json$/)) === 2);
  expect(await stop()).toMatchObject({ exitCode: 0, stderr: expect.stringMatching(/gone back/) });
});
