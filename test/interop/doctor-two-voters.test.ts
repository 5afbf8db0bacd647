import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Step } from '../../src/tools/doctor/verdict.js';
import { startRealCluster } from '../support/real-cluster.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { Shell } from '../tools/doctor/shell.js';

it.skipIf(!hasRealEtcd)(
  'the advice for one of two voters does not wait for a majority that cannot come',
  async () => {
    const cluster = await startRealCluster(2, { flags: ['--snapshot-count=5'] });
    onTestFinished(() => cluster.stop());
    const [sound, damaged] = cluster.members as [RealEtcd, RealEtcd];
    for (let number = 0; number < 10; number++) sound.ctl(['put', `/k/${number}`, 'x']);
    await damaged.kill();
    await sound.terminate();
    await rm(join(damaged.dataDir, 'member', 'snap', 'db'));
    onTestFinished(() => rm(`${damaged.dataDir}.old`, { recursive: true, force: true }));
    const shell = await Shell.open(await tempDir());
    onTestFinished(() => shell.stop());

    const { verdicts } = await shell.diagnose(damaged.dataDir);
    const [force, add, move, start] = verdicts.flatMap(({ next }) => next) as [
      Step,
      Step,
      Step,
      Step,
    ];
    expect(force.text).toMatch(/^m0 has no quorum without m1\. .*--force-new-cluster/);
    const { dataDir, ports } = sound;
    const forced = await startRealEtcd({ dataDir, ports, flags: ['--force-new-cluster'] });
    onTestFinished(() => forced.kill());
    for (const { command } of [add, move]) await shell.run(command ?? '');
    shell.start(start.command ?? '');
    const hasKeys = () => damaged.ctl(['get', '/k/9', '--print-value-only']).toString() === 'x\n';
    await until('the member serves again', hasKeys);
  },
);
