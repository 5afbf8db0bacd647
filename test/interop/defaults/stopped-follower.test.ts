import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { startBinary } from '../../support/run-binary.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { clientOf, linkTo } from '../../tools/cluster/mirror/scene.js';

describe.skipIf(!hasRealEtcd)('backup follow, when it gets SIGTERM', () => {
  let etcd: RealEtcd;
  beforeAll(async () => {
    etcd = await startRealEtcd();
  });
  afterAll(() => etcd.stop());

  async function following(endpoint = etcd.endpoint, limit = PATIENT_COMMAND) {
    const store = await tempDir();
    const argv = ['backup', 'follow', `--to=${store}`, `--endpoints=${endpoint}`, limit];
    const { child, done, until } = startBinary('etcdkit', argv);
    onTestFinished(() => void child.kill('SIGKILL'));
    await until('Storing all changes');
    const stop = () => {
      child.kill('SIGTERM');
      child.kill('SIGCONT');
      return done;
    };
    const stored = async (key: string) =>
      String(
        (await runLine('etcdkit', ['get', key, '--print-value-only', '--from', store])).stdout,
      );
    return { child, stop, stored };
  }

  it('first stores the changes that it is behind', async () => {
    const client = clientOf(etcd);
    const { child, stop, stored } = await following();
    child.kill('SIGSTOP');
    for (let count = 0; count < 30; count++) await client.put('/bulk', randomBytes(400_000));
    await client.put('/last', 'final');
    expect(await stop()).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await stored('/last')).toBe('final\n');
    await client.delete('/bulk');
    await client.kv.compact({
      revision: (await client.kv.range({ key: 'a' })).header?.revision ?? 0,
    });
  });

  it('succeeds if it is up to date', async () => {
    const { stop } = await following();
    expect(await stop()).toMatchObject({ exitCode: 0, stderr: '' });
  });

  it('does not wait for what a busy cluster writes after the signal', async () => {
    const client = clientOf(etcd);
    const { stop, stored } = await following();
    let isBusy = true;
    const writers = Array.from({ length: 4 }, async () => {
      while (isBusy) await client.put('/busy', 'value');
    });
    await client.put('/before', 'signal');
    const result = await stop();
    isBusy = false;
    await Promise.all(writers);
    expect(result).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await stored('/before')).toBe('signal\n');
  });

  it('exits with 7 if the cluster cannot say how far it has come', async () => {
    const link = await linkTo(etcd);
    const { stop } = await following(link.endpoint, '--command-timeout=2s');
    link.switchTo(undefined);
    expect(await stop()).toMatchObject({
      exitCode: 7,
      stderr: expect.stringMatching(/the store ends at revision \d+/),
    });
  });
});
