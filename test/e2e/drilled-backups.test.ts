/** `--drill` in the built program: after a kill, on a schedule, and in a server. */

import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { isErrno } from '../../src/base/platform/errno.js';
import { IS_LINUX, IS_WINDOWS } from '../../src/base/platform/system.js';
import { listed } from '../commands/backup-scene.js';
import { controlPlane, Node, newKey, put } from '../commands/recovery/node.js';
import { succeed } from '../safety/support.js';
import { isolateFromAws } from '../support/aws-isolation.js';
import { spawnEtcd } from '../support/etcd-process.js';
import { startBinary } from '../support/run-binary.js';
import { S3_KEYS } from '../support/s3-server.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { mockBucket } from '../tools/backup/s3/mock-bucket.js';

isolateFromAws(S3_KEYS);

const PLAIN = 'a value that only the key may show';

function start(line: string, environment: Record<string, string>) {
  const running = startBinary('etcdkit', line.split(' '), { environment });
  onTestFinished(() => void running.child.kill('SIGKILL'));
  return running;
}

function filesBelow(directory: string): Buffer[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name)));
}

function hasRestoredMember(temporary: string): boolean {
  return readdirSync(temporary).some((name) => existsSync(join(temporary, name, 'd/drill/member')));
}

/** As a loss of power would: the watchdogs, which remove temporary files, die too. */
function killWithChildren(pid: number): void {
  process.kill(pid, 'SIGSTOP');
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
  for (const each of [...children.map(Number), pid]) {
    try {
      process.kill(each, 'SIGKILL');
    } catch (error) {
      if (!isErrno(error, 'ESRCH')) throw error;
    }
  }
}

it.runIf(IS_LINUX).each(['directory', 'bucket'])(
  'the nightly job leaves no plain data after a kill in its drill and the next run, with a %s',
  async (kind) => {
    const { endpoint, root, store, key, fill } = await controlPlane();
    await fill(20, PLAIN.repeat(10_000));
    const bucket = await mockBucket();
    const to = kind === 'bucket' ? bucket.location : store;
    const TMPDIR = join(root, 'tmp');
    mkdirSync(TMPDIR);
    const line = `backup run --endpoints=${endpoint} --to ${to} --recipient ${key.recipient} --drill --keep-last 30`;
    const environment = { ...S3_KEYS, TMPDIR, HOME: root };

    const { child, done } = start(line, environment);
    while (!hasRestoredMember(TMPDIR) && child.exitCode === null) await sleep(1);
    killWithChildren(child.pid as number);
    await done;
    expect(filesBelow(TMPDIR).some((file) => file.includes(PLAIN))).toBe(true);

    expect(await start(line, environment).done).toMatchObject({ exitCode: 0, stderr: '' });
    expect(readdirSync(TMPDIR)).toEqual([]);
    const left = [...filesBelow(root), ...bucket.requests.map(({ body }) => body)];
    expect(left.filter((file) => file.includes(PLAIN))).toEqual([]);
    expect(await listed(to)).toMatchObject([
      {
        file: { name: expect.stringMatching(/\.db\.zst\.age$/) },
        verification: { drilledAt: expect.any(String), before_encryption: true },
      },
    ]);
    expect(await succeed(`backup verify ${to} ${key.read}`)).toContain('20 keys');
  },
);

it.skipIf(IS_WINDOWS)(
  'a schedule drills once for each node, and goes on after a failure',
  async () => {
    const { backup, root, store, key, node, secret, backUpNode } = await controlPlane();
    await secret('db', 'key1');
    await backUpNode(node, '--drill');
    const runUntil = async (of: Node, metric: string): Promise<string> => {
      const path = put(join(root, 'metrics.prom'), '');
      const flags = `${key.write} ${of.flag} --include-control-plane --metrics-file=${path}`;
      const { child, done } = start(`${backup} ${flags} --drill --schedule=@yearly`, {
        HOME: root,
      });
      let stderr = '';
      child.stderr.on('data', (chunk: Buffer) => {
        stderr += chunk;
      });
      await until(metric, () =>
        readFileSync(path, 'utf8').includes(`\netcdkit_backup_${metric}\n`),
      );
      if (metric.endsWith('0')) await until('the failure is told', () => stderr.includes('failed'));
      expect(child.exitCode).toBeNull();
      child.kill();
      return (await done).stderr;
    };
    await runUntil(node, 'drill_last_succeeded 1');
    expect(await listed(store)).toHaveLength(1);

    const other = new Node(root, 'cp2');
    other.setKeys('key2');
    expect(await runUntil(other, 'drill_last_succeeded 0')).toMatch(
      /the drill of the backup \S+ failed/,
    );
    expect(await listed(store)).toHaveLength(2);
  },
);

it.skipIf(IS_WINDOWS)(
  'a server drills its backups on their thread, and goes on serving',
  async () => {
    const root = await tempDir();
    const [store, TMPDIR] = [join(root, 'store'), await tempDir()];
    const { recipient } = await newKey(join(root, 'key'));
    const flags = [
      `--backup-to=${store}`,
      `--backup-recipients-file=${put(join(root, 'recipients'), recipient)}`,
      '--backup-drill',
      '--backup-schedule=* * * * * *',
    ];
    const server = spawnEtcd(join(root, 'data'), flags, undefined, { TMPDIR, HOME: root });
    onTestFinished(async () => void (await server.kill('SIGKILL')));
    await server.ready;
    await until('two backups are drilled', async () => (await listed(store)).length >= 2);
    const metrics = await (await fetch(`http://${server.endpoint}/metrics`)).text();
    expect(metrics).toContain('\netcdkit_backup_drill_last_succeeded 1\n');
    await succeed(`put key value --endpoints=${server.endpoint}`);

    while (!hasRestoredMember(TMPDIR)) await sleep(1);
    const { stderr } = await server.kill('SIGTERM');
    expect(stderr).toContain('the backup has passed its drill');
    expect(stderr).not.toContain('has failed its drill');
    expect(readdirSync(TMPDIR)).toEqual([]);
    for (const { verification } of await listed(store))
      expect(verification).toMatchObject({
        before_encryption: true,
        drilledAt: expect.any(String),
      });
  },
);
