import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import * as retention from '../../../src/backup/retention.js';
import { startEtcd } from '../../../src/testing.js';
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
    expect(files.map((name) => name.slice(24))).toEqual(['.db.gz', '.json']);
    const text = await metrics();
    expect(text).toContain('\netcdkit_backup_last_succeeded 1\n');
    expect(text).toMatch(/\netcdkit_backup_last_size_bytes [1-9]/);
    expect(text).not.toContain('etcdkit_backup_drill');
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

  it.each([
    ['--backup-schedule=often', 'the schedule "often" is wrong'],
    ['--backup-keep=1', 'invalid --backup-keep "1"'],
    ['--backup-to=s3://bucket?x=1', '"x" is not an option'],
  ])('refuses to start with %s', async (flag, message) => {
    const flags = ['--backup-to=/backups', flag];
    await expect(startEtcd({ flags })).rejects.toThrow(message);
  });
});
