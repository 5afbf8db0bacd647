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
    const backUp = async (to = store) =>
      (await runCommand(BackupRun, [...argv, `--to=${to}`])).stderr;
    const url = `http://${etcd.endpoint}/v2/keys/service/a%20b/config`;
    await fetch(url, { method: 'PUT', body: new URLSearchParams({ value: 'precious' }) });
    const warning = await backUp();
    const checked = await runCommand(BackupVerify, [store]);
    for (const text of [warning, await backUp('-'), checked.stderr, (await restored(store)).stderr])
      expect(text).toContain('Warning: the cluster has keys of the v2 API');
    const advised = /"ENDPOINT(.*)"/.exec(warning)?.[1];
    expect(await (await fetch(`http://${etcd.endpoint}${advised}`)).text()).toContain('precious');
    // The directories of the key stay.
    await fetch(url, { method: 'DELETE' });
    expect(await backUp()).toBe('');
  });
});
