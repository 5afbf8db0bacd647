/** The checks of quorum and equal data, against real members. */

import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import Doctor from '../../src/commands/doctor.js';
import type { Check, Verdict } from '../../src/tools/doctor/verdict.js';
import { succeed } from '../safety/support.js';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';
import { startTestProxy } from '../support/grpc-proxy.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { startRealCluster } from '../support/real-cluster.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

async function reportOf(...flags: string[]): Promise<{ checks: Check[]; verdicts: Verdict[] }> {
  const argv = [...flags, PATIENT_COMMAND, '-w=json'];
  return JSON.parse((await runCommand(Doctor, argv, { program: 'etcdkit' })).stdout);
}

async function dataCheck(endpoints: string) {
  const { checks, verdicts } = await reportOf(`--endpoints=${endpoints}`);
  return { ...checks[1], members: verdicts.find(({ id }) => id === 'keys-differ')?.members };
}

describeReleases("doctor's checks", ALL_RELEASES, (release) => {
  const flags = ['--unsafe-no-fsync'];

  it('pass members that are idle after a compaction, or busy', async () => {
    const { members, endpoints, stop } = await startRealCluster(3, { release, flags });
    onTestFinished(stop);
    await succeed(`put a 1 --endpoints=${endpoints}`);
    members[0]?.ctl(['compact', '--physical', '2']);
    expect((await dataCheck(endpoints)).state).not.toBe('failed');

    let isBusy = true;
    const load = (async () => {
      while (isBusy) await succeed(`put a 2 --endpoints=${endpoints}`);
    })();
    await succeed(`put a 3 --endpoints=${endpoints}`);
    const check = await dataCheck(endpoints);
    isBusy = false;
    await load;
    expect(check.state, check.detail).toBe('ok');
  });

  it('find a value that has changed since a compaction, also beside a proxy', async () => {
    const { members, endpoints, stop } = await startRealCluster(3, { release });
    onTestFinished(stop);
    await succeed(`put k GOODVALUE --endpoints=${endpoints}`);
    const { ctl, dataDir } = members[0] as RealEtcd;
    ctl(['compact', '--physical', '2']);
    // The member reads the file through a shared mapping, and so sees the change at once.
    const path = join(dataDir, 'member/snap/db');
    const copies = (await readFile(path, 'latin1')).matchAll(/GOODVALUE/g);
    const file = await open(path, 'r+');
    for (const { index } of copies) await file.write('EVIL', index);
    await file.close();
    expect(await dataCheck(endpoints)).toMatchObject({ state: 'failed', members: ['m0'] });

    const proxy = await startTestProxy(endpoints);
    onTestFinished(() => proxy.close());
    for (const list of [`${endpoints},${proxy.address}`, `${proxy.address},${endpoints}`])
      expect(await dataCheck(list)).toMatchObject({ state: 'failed', members: ['m0'] });
  });

  it('see a quorum for a user who may not read the probed key', async () => {
    const etcd = await startRealEtcd({ release, flags });
    onTestFinished(() => etcd.stop());
    for (const command of ['user add root:r', 'user grant-role root root', 'user add app:a'])
      etcd.ctl(command.split(' '));
    etcd.ctl(['auth', 'enable']);
    const { checks } = await reportOf(`--endpoints=${etcd.endpoint}`, '--user=app:a');
    expect(checks[0]).toMatchObject({ name: 'quorum', state: 'ok' });
  });

  it('fail a member that was restored with another bump', async () => {
    const directory = await tempDir();
    const old = await startRealCluster(3, { release, flags });
    onTestFinished(old.stop);
    const snapshot = join(directory, 'snapshot.db');
    await succeed(`put a 1 --endpoints=${old.endpoints}`);
    await succeed(`snapshot save ${snapshot} --endpoints=${old.members[0]?.endpoint}`);
    await old.stop();
    const peer = ({ ports }: RealEtcd) => `http://127.0.0.1:${ports.peer}`;
    const list = old.members.map((member, at) => `m${at}=${peer(member)}`).join();
    for (const [at, member] of old.members.entries()) {
      const bump = `--bump-revision=${at === 2 ? 2000 : 1000} --mark-compacted`;
      await succeed(
        `snapshot restore ${snapshot} --data-dir=${directory}/m${at} --name=m${at} --initial-cluster=${list} --initial-advertise-peer-urls=${peer(member)} ${bump}`,
      );
    }
    await Promise.all(
      old.members.map(async ({ ports }, at) => {
        const dataDir = join(directory, `m${at}`);
        const member = await startRealEtcd({ release, ports, dataDir, flags: [`--name=m${at}`] });
        onTestFinished(() => member.kill());
      }),
    );
    expect(await dataCheck(old.endpoints)).toMatchObject({ state: 'failed', members: ['m2'] });
  });
});
