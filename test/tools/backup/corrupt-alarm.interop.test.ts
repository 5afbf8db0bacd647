import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { AlarmType } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { run } from '../../safety/support.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { clientOf } from '../cluster/mirror/scene.js';

const ACTIVATE = 1;

describeReleases('a backup of etcd', ALL_RELEASES, (release) => {
  it('is doubtful only while a CORRUPT alarm may mean its member', async () => {
    const etcd = await startRealEtcd({ release });
    onTestFinished(() => etcd.stop());
    const { maintenance } = clientOf(etcd);
    const own = (await maintenance.status()).header?.memberId ?? 0n;
    const store = join(await tempDir(), 'store');
    for (const [alarm, memberID, exitCode] of [
      [AlarmType.CORRUPT, own, 1],
      [AlarmType.CORRUPT, 0n, 1],
      [AlarmType.CORRUPT, 7n, 0],
      [AlarmType.NOSPACE, own, 0],
    ] as const) {
      await maintenance.alarm({ action: ACTIVATE, memberID, alarm });
      const stderr = exitCode === 0 ? '' : expect.stringMatching(/doubtful.*CORRUPT/);
      const made = await run(`backup run --to=${store} --endpoints=${etcd.endpoint}`);
      expect(made).toMatchObject({ exitCode, stderr });
      expect(await run(`backup verify ${store}`)).toMatchObject({ exitCode });
      await maintenance.alarmDisarmAll();
    }
  });
});
