import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { startEtcd } from '../../../src/testing.js';
import * as retention from '../../../src/tools/backup/retention/prune.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

describe('a server with --backup-to', () => {
  it('takes a backup as soon as it becomes the leader, and reports the backup in its metrics', async () => {
    const directory = join(await tempDir(), 'backups');
    const flags = [`--backup-to=${directory}`, '--backup-schedule=0 0 * * *'];
    const etcd = await startEtcd({ flags });
    onTestFinished(() => etcd.stop());
    const metrics = async () => (await fetch(`${etcd.url}/metrics`)).text();
    await until('there is a backup', async () => (await metrics()).includes('etcdkit_backup_'));
    const files = await readdir(directory);
    expect(files.map((name) => name.slice(24))).toEqual(['.db.zst', '.json']);
    const text = await metrics();
    expect(text).toContain('\netcdkit_backup_last_succeeded 1\n');
    expect(text).toMatch(/\netcdkit_backup_last_size_bytes [1-9]/);
    expect(text).not.toContain('etcdkit_backup_drill');
  });

  it('compresses as --backup-compression says', async () => {
    const directory = await tempDir();
    const etcd = await startEtcd({
      flags: [`--backup-to=${directory}`, '--backup-compression=gzip'],
    });
    onTestFinished(() => etcd.stop());
    const names = async () => (await readdir(directory)).filter((name) => !name.startsWith('.'));
    await until('there is a backup', async () => (await names()).length >= 2);
    expect((await names())[0]).toMatch(/\.db\.gz$/);
  });

  it('counts a backup as successful although old backups cannot be removed', async () => {
    const removal = vi.spyOn(retention, 'removeExpired').mockRejectedValue(new Error('read-only'));
    onTestFinished(() => removal.mockRestore());
    const directory = join(await tempDir(), 'backups');
    const flags = [`--backup-to=${directory}`, '--backup-schedule=0 0 * * *', '--backup-keep=1d:1'];
    const etcd = await startEtcd({ flags });
    onTestFinished(() => etcd.stop());
    await until('the removal has failed', () => removal.mock.settledResults.length > 0);
    const text = await (await fetch(`${etcd.url}/metrics`)).text();
    expect(text).toContain('\netcdkit_backup_last_succeeded 1\n');
  });

  it('shows in its metrics and its log that nothing can be stored', async () => {
    const directory = join(await tempDir(), 'missing', 'backups');
    const warn = vi.fn();
    const logger = { debug: vi.fn(), info: vi.fn(), warn, error: vi.fn() };
    const etcd = await startEtcd({ flags: [`--backup-to=${directory}`], logger });
    onTestFinished(() => etcd.stop());
    const metrics = async () => (await fetch(`${etcd.url}/metrics`)).text();
    await until('a backup has failed', async () => (await metrics()).includes('etcdkit_backup_'));
    expect(await metrics()).toContain('\netcdkit_backup_last_succeeded 0\n');
    expect(await metrics()).toContain('\netcdkit_backup_last_success_timestamp_seconds 0\n');
    expect(warn).toHaveBeenCalledWith(
      expect.stringContaining('failed to back up the cluster'),
      expect.objectContaining({ error: expect.stringContaining('no such file or directory') }),
    );
  });

  it('makes no unencrypted backup among encrypted ones', async () => {
    const directory = await tempDir();
    await writeFile(join(directory, '2020-01-01T00-00-00.000Z.db.gz.age'), '');
    const warn = vi.fn();
    const logger = { debug: vi.fn(), info: vi.fn(), warn, error: vi.fn() };
    const etcd = await startEtcd({ flags: [`--backup-to=${directory}`], logger });
    onTestFinished(() => etcd.stop());
    const metrics = async () => (await fetch(`${etcd.url}/metrics`)).text();
    await until('a backup has failed', async () => (await metrics()).includes('etcdkit_backup_'));
    expect(warn).toHaveBeenCalledWith(
      expect.stringContaining('failed to back up the cluster'),
      expect.objectContaining({ error: expect.stringContaining('set --backup-recipients-file') }),
    );
    expect(await readdir(directory)).toHaveLength(1);
  });

  it('refuses to start with a key under a wrong name, unless it has another', async () => {
    onTestFinished(() => void vi.unstubAllEnvs());
    vi.stubEnv('ETCDKIT_BACKUP_PASSWORD', 'hunter2');
    const flags = [`--backup-to=${await tempDir()}`];
    await expect(startEtcd({ flags })).rejects.toThrow('ETCDKIT_BACKUP_PASSWORD is set, but');
    vi.stubEnv('ETCDKIT_BACKUP_PASSPHRASE', 'the right name');
    await (await startEtcd({ flags })).stop();
  });

  it.each([
    ['--backup-schedule=often', 'the schedule "often" is wrong'],
    ['--backup-keep=1', 'invalid --backup-keep "1"'],
    ['--backup-keep=1d:7,1m:6', 'write 1d:7,1mo:6 or 1d:7,1min:6'],
    ['--backup-keep-within=6m', 'write 6mo or 6min'],
    ['--backup-to=nas:etcd', 'looks like a remote location'],
    ['--backup-to=s3://bucket?x=1', '"x" is not an option'],
    ['--backup-to=user@host:dir', 'looks like a remote location'],
  ])('refuses to start with %s', async (flag, message) => {
    const flags = ['--backup-to=/backups', flag];
    await expect(startEtcd({ flags })).rejects.toThrow(message);
  });
});
