import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupFollow from '../../src/commands/backup/follow.js';
import BackupList from '../../src/commands/backup/list.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { parseSegment } from '../../src/tools/backup/segments/segment.js';
import { runCommand } from '../support/run-command.js';
import { stopCommands } from '../support/stop-commands.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

let etcd: TestEtcd;
let client: Client;
let root: TempDir;
let backups: string;
/** Revisions and times at which `/app/key` had the values 0, 1, 2... */
const states: { revision: number; time: string }[] = [];

async function put(key: string, value: string): Promise<number> {
  const { header } = await client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) });
  return header?.revision ?? 0;
}

async function stored(revision: number): Promise<void> {
  for (;;) {
    const names = await readdir(backups).catch(() => []);
    const segments = names.flatMap((name) => parseSegment({ name, bytes: 0 }) ?? []);
    if (segments.some(({ end }) => end.revision >= revision)) return;
    await sleep(5);
  }
}

async function valuesIn(directory: string): Promise<{ revision: number; value: string }> {
  const restored = await startEtcd({ storage: { directory } });
  const reader = new Client({ endpoints: [restored.endpoint] });
  const { header, kvs } = await reader.kv.range({ key: Buffer.from('/app/key') });
  reader.close();
  await restored.stop();
  return { revision: header?.revision ?? 0, value: String(kvs[0]?.value) };
}

function restore(...flags: string[]) {
  return runCommand(BackupRestore, [backups, ...flags]);
}

beforeAll(async () => {
  root = await makeTempDir();
  backups = join(root.path, 'backups');
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  await put('/app/key', 'before');
  const flags = [`--endpoints=${etcd.endpoint}`, `--to=${backups}`, '--interval=10ms'];
  const following = runCommand(BackupFollow, flags);
  while (!(await readdir(backups).catch(() => [])).some((name) => name.endsWith('.json'))) {
    await sleep(5);
  }
  for (let value = 0; value < 3; value++) {
    const revision = await put('/app/key', String(value));
    await stored(revision);
    await sleep(2);
    states.push({ revision, time: new Date().toISOString() });
    await sleep(2);
  }
  await stored(await put('/app/gone', 'value'));
  stopCommands();
  const { stdout, stderr, exitCode } = await following;
  expect(stdout).toMatch(/^Backup saved at .*\nStoring all changes after revision 2\n$/);
  expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
});

afterAll(async () => {
  client.close();
  await etcd.stop();
  await root.remove();
});

describe('backup follow', () => {
  it('makes it possible to restore a revision or a time', async () => {
    const [, second, third] = states;
    for (const [name, flag, value] of [
      ['by-revision', `--rev=${second?.revision}`, '1'],
      ['by-time', `--time=${third?.time}`, '2'],
    ] as const) {
      const directory = join(root.path, name);
      const { stderr, exitCode } = await restore(flag, `--data-dir=${directory}`);
      expect({ stderr, exitCode }).toMatchObject({ exitCode: 0 });
      expect((await valuesIn(directory)).value).toBe(value);
    }
  });

  it('stores changes that backup list and backup verify show', async () => {
    const last = (states.at(-1)?.revision ?? 0) + 1;
    const { stdout } = await runCommand(BackupList, [backups, '-w', 'json']);
    expect(JSON.parse(stdout).changes.revision).toBe(last);
    expect((await runCommand(BackupVerify, [backups])).stdout).toContain(`(revision ${last})`);
  });

  it('reports a damaged segment, and the last revision that can be restored without it', async () => {
    const [, second = ''] = (await readdir(backups)).filter((name) => /_.*_/.test(name));
    const content = await readFile(join(backups, second));
    const damaged = Buffer.from(content);
    damaged[damaged.length - 12] = (damaged.at(-12) ?? 0) ^ 1;
    await writeFile(join(backups, second), damaged);
    const verified = await runCommand(BackupVerify, [backups]);
    expect(verified).toMatchObject({ exitCode: 1 });
    expect(verified.stdout).toContain(`the segment ${second} is damaged`);
    const restored = await restore(`--data-dir=${join(root.path, 'damaged')}`);
    expect(restored.exitCode).toBe(1);
    expect(restored.stderr).toContain(`--rev=${states[0]?.revision}`);
    await writeFile(join(backups, second), content);
  });
});

describe('backup restore', () => {
  it('restores all members of a cluster for Kubernetes, with higher revisions', async () => {
    const cluster = 'a=http://127.0.0.1:1,b=http://127.0.0.1:2';
    const flags = ['--all-members', `--initial-cluster=${cluster}`, '--for=kubernetes'];
    const { stdout, exitCode } = await restore(
      ...flags,
      `--data-dir=${join(root.path, 'members')}`,
    );
    expect(exitCode).toBe(0);
    expect(stdout).toContain('Revisions continue 1000000000 higher');
    expect(stdout.indexOf('Stop kube-apiserver')).toBeLessThan(
      stdout.indexOf('Start kube-apiserver'),
    );
    expect(await readdir(join(root.path, 'members'))).toEqual(['a.etcd', 'b.etcd']);
  });

  it('restores selected keys to a running cluster, and stops at a conflict unless a flag decides', async () => {
    await client.kv.deleteRange({ key: Buffer.from('/app/gone') });
    await put('/app/key', 'newer');
    await put('/app/new', 'value');
    const into = [`--to=${etcd.endpoint}`, '--prefix=/app/'];
    const summary = '1 added, 0 changed, 1 conflicts, 0 unchanged, 1 created since the backup\n';
    const shown = await restore(...into, '--dry-run');
    expect(shown).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('--keep-existing'),
    });
    expect(shown.stdout).toContain('! "/app/key" (conflict: ');
    expect(shown.stdout.endsWith(summary)).toBe(true);
    expect(shown.stderr).toMatch(/^From the backup \S+ in \S+, made .* ago/);
    expect(await restore(...into)).toMatchObject({ exitCode: 7 });
    const first = await restore(...into, '--keep-existing');
    expect(first).toMatchObject({ exitCode: 0 });
    expect(first.stdout).toContain('1 key put back');
    const second = await restore(...into, '--overwrite', '--delete-created');
    expect(second).toMatchObject({ exitCode: 0 });
    const { kvs } = await client.kv.range({
      key: Buffer.from('/app/'),
      rangeEnd: Buffer.from('/app0'),
    });
    expect(kvs.map(({ key, value }) => `${key}=${value}`)).toEqual([
      '/app/gone=value',
      '/app/key=2',
    ]);
  });

  it.each([
    [['--rev=999'], 'the backups do not have revision 999'],
    [['--time=2020-01-01T00:00:00Z'], 'no backup was complete at 2020-01-01T00:00:00.000Z'],
    [['--time=someday'], 'invalid --time "someday"'],
    [['--prefix=/app/'], '--to with the endpoint or context:NAME of a running cluster'],
    [['--to=127.0.0.1:1'], 'needs either a key, a --prefix'],
  ])('refuses %s', async (flags, message) => {
    const { stderr, exitCode } = await restore(...flags);
    expect(stderr).toContain(message);
    expect(exitCode).not.toBe(0);
  });
});
