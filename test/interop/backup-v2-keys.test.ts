import { expect, it, onTestFinished } from 'vitest';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import { restored } from '../commands/backup-scene.js';
import { describeReleases } from '../support/describe-releases.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { startRealEtcd } from '../support/real-etcd.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

describeReleases('keys of the v2 API', [5, 4], (release) => {
  it('are named by a backup, its check and its restore, but only while there are some', async () => {
    const etcd = await startRealEtcd({ release, flags: ['--enable-v2'] });
    onTestFinished(() => etcd.stop());
    const store = await tempDir();
    const argv = [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND];
    const backUp = (to = store, ...flags: string[]) =>
      runCommand(BackupRun, [...argv, `--to=${to}`, ...flags]);
    const url = `http://${etcd.endpoint}/v2/keys/service/a%20b/config`;
    await fetch(url, { method: 'PUT', body: new URLSearchParams({ value: 'precious' }) });
    const [stored, piped] = [await backUp(), await backUp('-')];
    expect([stored.exitCode, piped.exitCode]).toEqual([7, 7]);
    expect(await backUp(store, '--without-v2-keys')).toMatchObject({ exitCode: 0, stderr: '' });
    const checked = await runCommand(BackupVerify, [store]);
    for (const { stderr } of [stored, piped, checked, await restored(store)])
      expect(stderr).toContain('the cluster has keys of the v2 API');
    const advised = /"ENDPOINT(.*)"/.exec(stored.stderr)?.[1];
    expect(await (await fetch(`http://${etcd.endpoint}${advised}`)).text()).toContain('precious');
    // The directories of the key stay.
    await fetch(url, { method: 'DELETE' });
    expect(await backUp()).toMatchObject({ exitCode: 0, stderr: '' });
  });
});
