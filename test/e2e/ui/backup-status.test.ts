import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import BackupVerify from '../../../src/commands/backup/verify.js';
import ContextSet from '../../../src/commands/context/set.js';
import Doctor from '../../../src/commands/doctor.js';
import { backupStatus } from '../../../src/tools/backup/listing/backup-status.js';
import { backedUpMember } from '../../commands/backup-scene.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { uiForTest } from '../../support/ui.js';

it("doctor and the Health view show the recoverable period and last drill of a context's backups", async () => {
  const home = await tempDir();
  const store = join(home, 'store');
  const member = await backedUpMember(store);
  const contexts = `--contexts-file=${join(home, 'contexts.yaml')}`;
  const options = { program: 'etcdkit' } as const;
  await runCommand(
    ContextSet,
    ['prod', contexts, `--endpoints=${member.endpoint}`, `--backups=${store}`],
    options,
  );
  const status = async (clusterId?: string) =>
    (await backupStatus([store], clusterId)).notes.join('\n');
  expect(await status()).toContain('cannot be read');

  await member.fill(1);
  const { file } = await member.backUp();
  expect(await status('abc')).toMatch(/but this cluster has abc\nNo drill/);
  await runCommand(BackupVerify, [store, '--drill']);
  const drilled = /are recoverable as of \S+ \(\w+ ago\)\.?\n.*last recorded drill, .* passed/;
  const flags = [contexts, '--context=prod', PATIENT_COMMAND];
  expect((await runCommand(Doctor, flags, options)).stdout).toMatch(drilled);
  const ui = await uiForTest(...flags);
  expect((await ui.ask('health')).backups?.join('\n')).toMatch(drilled);

  await rm(join(store, file.name));
  expect(await status()).toMatch(/no recoverable state; 1 backup is damaged.*\n.*file is missing/);
});
