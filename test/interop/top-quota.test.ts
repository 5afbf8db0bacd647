import { expect, it, onTestFinished } from 'vitest';
import Top from '../../src/commands/top.js';
import { describeReleases } from '../support/describe-releases.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { startRealEtcd } from '../support/real-etcd.js';
import { runCommand } from '../support/run-command.js';

describeReleases('top', ['main', 6, 5, 4], (release) => {
  it('shows the quota, which releases before 3.6 have only in their metrics', async () => {
    const etcd = await startRealEtcd({ release, flags: ['--quota-backend-bytes=300000000'] });
    onTestFinished(() => etcd.stop());
    const argv = [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND, '--interval=500ms'];
    expect((await runCommand(Top, argv)).stdout).toContain('quota 300 MB');
  });
});
