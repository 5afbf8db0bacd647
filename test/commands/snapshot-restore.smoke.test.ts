import { createHash } from 'node:crypto';
import { appendFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import SnapshotRestore from '../../src/commands/snapshot/restore.js';
import SnapshotSave from '../../src/commands/snapshot/save.js';
import { startEtcd } from '../../src/testing.js';
import { verifyDirectory } from '../../src/tools/backup/restore/verify-directory.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { writeMember } from '../tools/replay/written-member.js';

it.each([
  ['all', true],
  ['STORAGE_WAL', true],
  ['assert', false],
  ['', false],
])('with ETCD_VERIFY=%s, checks the restored directory: %s', async (value, isChecked) => {
  const directory = await tempDir();
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  const file = join(directory, 'snapshot.db');
  await runCommand(SnapshotSave, [`--endpoints=${etcd.endpoint}`, file]);
  const { stderr, exitCode } = await runCommand(
    SnapshotRestore,
    [file, `--data-dir=${join(directory, 'restored')}`],
    { environment: { ETCD_VERIFY: value } },
  );
  expect(exitCode).toBe(0);
  expect(stderr.includes('verification of persisted state successful')).toBe(isChecked);
});

it.each([
  ['--format=etcdkit'],
  ['--wal-dir=DIR/wal --bump-revision=1000 --mark-compacted'],
  ['--name=a --initial-cluster=a=http://localhost:2380,b=http://127.0.0.1:2'],
])('with ETCD_VERIFY, accepts a restore with %s', async (flags) => {
  const directory = await tempDir();
  const { database } = await writeMember(['put /a 1']);
  await appendFile(
    database,
    createHash('sha256')
      .update(await readFile(database))
      .digest(),
  );
  const { stderr, exitCode } = await runCommand(
    SnapshotRestore,
    [database, `--data-dir=${directory}/restored`, ...flags.replace('DIR', directory).split(' ')],
    { environment: { ETCD_VERIFY: 'all' } },
  );
  expect(stderr).toContain('verification of persisted state successful');
  expect(exitCode).toBe(0);
});

it("refuses a directory whose database is ahead of its log, in etcd's words", async () => {
  const { path } = await writeMember(['put /a 1', 'put /a 2'], { logTo: 11 });
  const member = { name: 'm1', directory: path, peerUrls: '', initialCluster: '' };
  await expect(verifyDirectory(member, silentLogger)).rejects.toThrow(
    'backend.ConsistentIndex (12) must be <= WAL.HardState.commit (11)',
  );
});
