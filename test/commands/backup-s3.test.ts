import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupList from '../../src/commands/backup/list.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { isolateFromAws } from '../support/aws-isolation.js';
import { runCommand } from '../support/run-command.js';
import { hasS3Server, S3_KEYS, type S3Server, startS3Server } from '../support/s3-server.js';
import { tempDir } from '../support/temp-dir.js';

isolateFromAws(S3_KEYS);

describe.skipIf(!hasS3Server)('backups in a bucket', () => {
  let server: S3Server;
  let etcd: TestEtcd;

  beforeAll(async () => {
    [server, etcd] = await Promise.all([startS3Server(), startEtcd()]);
  });

  afterAll(async () => {
    await Promise.all([server.stop(), etcd.stop()]);
  });

  it('are made, listed, verified, thinned out and restored', async () => {
    const client = new Client({ endpoints: [etcd.endpoint] });
    await client.kv.put({ key: Buffer.from('a'), value: Buffer.from('b') });
    client.close();
    const location = server.location('cluster-1');
    const run = [`--endpoints=${etcd.endpoint}`, `--to=${location}`, '--keep=1y:1'];
    const first = await runCommand(BackupRun, run);
    expect(first).toMatchObject({ stderr: '', exitCode: 0 });
    expect(first.stdout).toContain('Backup saved at s3://backups/cluster-1/2');
    expect((await runCommand(BackupVerify, [location, '--drill'])).stdout).toContain('sound');
    await runCommand(BackupRun, run);
    expect((await runCommand(BackupRun, run)).stdout).toContain('Removed 1 old backup\n');
    const list = await runCommand(BackupList, [location, '-w=json']);
    const [verified, latest] = list.stdout.trim().split('\n');
    expect(JSON.parse(verified ?? '').verification).toHaveProperty('drilledAt');
    const file = `s3://backups/cluster-1/${JSON.parse(latest ?? '').file.name}`;

    const restored = join(await tempDir(), 'restored.etcd');
    const from = `${file}?endpoint=${server.endpoint}`;
    const flags = [from, `--data-dir=${restored}`, '--format=etcdkit'];
    expect(await runCommand(BackupRestore, flags)).toMatchObject({ exitCode: 0 });
    const member = await startEtcd({ storage: { directory: restored } });
    onTestFinished(() => member.stop());
    const reader = new Client({ endpoints: [member.endpoint] });
    const { kvs } = await reader.kv.range({ key: Buffer.from('a') });
    reader.close();
    expect(kvs[0]?.value.toString()).toBe('b');
  });

  it('are not listed as none if the prefix is mistyped', async () => {
    for (const prefix of ['etcd/other', 'etcd/prod']) {
      await runCommand(BackupRun, [
        `--endpoints=${etcd.endpoint}`,
        `--to=${server.location(prefix)}`,
      ]);
    }
    const list = (prefix: string) => runCommand(BackupList, [server.location(prefix), '-w=json']);
    expect(await list('etcd/prd')).toEqual({
      stdout: '',
      stderr:
        'Error: there are no backups in s3://backups/etcd/prd; nearby: s3://backups/etcd/prod, s3://backups/etcd/other\n',
      exitCode: 1,
    });
    for (const prefix of ['etcd', 'etcd/prod/daily']) {
      expect(await list(prefix)).toMatchObject({
        stderr: expect.stringContaining('nearby: s3://backups/etcd/'),
        exitCode: 1,
      });
    }
  });

  it('fail with exit code 6 if the bucket is missing', async () => {
    const location = `s3://missing?endpoint=${server.endpoint}`;
    for (const command of [BackupList, BackupVerify]) {
      expect(await runCommand(command, [location])).toMatchObject({
        stderr: 'Error: s3://missing: there is no bucket missing\n',
        exitCode: 6,
      });
    }
  });
});
