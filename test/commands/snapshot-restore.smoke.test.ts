import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import SnapshotRestore from '../../src/commands/snapshot/restore.js';
import SnapshotSave from '../../src/commands/snapshot/save.js';
import { startEtcd } from '../../src/testing.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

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
