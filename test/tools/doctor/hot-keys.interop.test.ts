import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import Doctor from '../../../src/commands/doctor.js';
import History from '../../../src/commands/history.js';
import type { Verdict } from '../../../src/tools/doctor/verdict.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { runCommand } from '../../support/run-command.js';

const KEY = '/registry/example.com/widgets/shop/web';

function widget(manager: string, replicas: number, paddingBytes = 0): string {
  const fieldsV1 = { 'f:spec': { 'f:replicas': {} } };
  const time = new Date().toISOString().replace(/\.\d+/, '');
  return JSON.stringify({
    apiVersion: 'example.com/v1',
    kind: 'Widget',
    metadata: {
      name: 'web',
      namespace: 'shop',
      managedFields: [{ manager, operation: 'Update', time, fieldsV1 }],
    },
    spec: { replicas, padding: 'x'.repeat(paddingBytes) },
  });
}

describeReleases('doctor and hot keys', [6], (release) => {
  async function start() {
    const etcd = await startRealEtcd({
      release,
      flags: ['--unsafe-no-fsync', '--quota-backend-bytes=16000000'],
    });
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(async () => {
      client.close();
      await etcd.stop();
    });
    const ask = async (...flags: string[]): Promise<{ verdicts: Verdict[]; notes?: string[] }> => {
      const { stdout } = await runCommand(Doctor, [
        etcd.endpoint,
        PATIENT_COMMAND,
        '-w=json',
        ...flags,
      ]);
      return JSON.parse(stdout);
    };
    const askDuring = async (valueAt: (round: number) => string) => {
      let round = 0;
      while (round < 30) await client.put(KEY, valueAt(round++));
      const asking = ask();
      while ((await Promise.race([asking, sleep(20)])) === undefined)
        await client.put(KEY, valueAt(round++));
      return asking;
    };
    return { client, ask, askDuring, bundle: join(etcd.dataDir, 'bundle.json') };
  }

  it('blames the key that fills the database, and compaction only if there is none', async () => {
    const { client, ask, bundle } = await start();
    for (let round = 0; round < 60; round++)
      await client.put(KEY, widget('operator', round, 100_000));
    await expect
      .poll(async () => (await client.maintenance.status()).dbSizeInUse)
      .toBeGreaterThan(6e6);
    expect((await ask()).verdicts).toMatchObject([{ id: 'not-compacted' }]);

    await client.kv.compact({ revision: 3, physical: true });
    const { verdicts } = await ask(`--bundle=${bundle}`);
    expect(verdicts).toMatchObject([{ id: 'write-churn', title: expect.stringContaining(KEY) }]);
    expect(verdicts[0]?.evidence.join('\n')).toMatch(
      /written 58 times .* by operator; .*: spec\.replicas$/m,
    );
    expect(readFileSync(bundle, 'utf8')).not.toMatch(/widgets|replicas/);

    const [advice = ''] = verdicts[0]?.next.flatMap(({ command }) => command ?? []) ?? [];
    const words = advice.split(' ').filter((word) => !['etcdkit', 'history'].includes(word));
    expect(await runCommand(History, words)).toMatchObject({
      exitCode: 0,
      stdout: expect.stringContaining('replicas'),
    });
  });

  it('blames a prefix whose keys come and go, and shows its changes', async () => {
    const { client, ask, bundle } = await start();
    for (let round = 0; round < 60; round++) {
      await client.put(`/election/${round}`, 'x'.repeat(100_000));
      await client.kv.deleteRange({ key: `/election/${round}` });
    }
    await client.kv.compact({ revision: 3, physical: true });
    const { verdicts } = await ask(`--bundle=${bundle}`);
    expect(verdicts).toMatchObject([
      { title: 'Writes below /election/ fill the database between compactions' },
    ]);
    expect(readFileSync(bundle, 'utf8')).not.toContain('/election');
    const [advice = ''] = verdicts[0]?.next.flatMap(({ command }) => command ?? []) ?? [];
    expect(await runCommand(History, advice.split(' ').slice(2))).toMatchObject({
      exitCode: 0,
      stdout: expect.stringContaining('/election/59'),
    });
  });

  it('blames rewritten keys for a full database, and not the many that have no history', async () => {
    const { client, ask } = await start();
    for (let batch = 0; batch < 50; batch++) {
      const success = Array.from({ length: 100 }, (_, at) =>
        operation.put({ key: `/config/${batch}-${at}`, value: 'x'.repeat(300) }),
      );
      await client.kv.txn({ success });
    }
    const fill = async () => {
      for (let round = 0; ; round++) await client.put(`/events/${round % 100}`, 'x'.repeat(20_000));
    };
    await expect(fill()).rejects.toThrow('space exceeded');
    const { verdicts } = await ask();
    expect(verdicts).toMatchObject([{ id: 'quota-full' }]);
    expect(verdicts[0]?.evidence.join('\n')).toMatch(/^\/events\/ has about .* of old revisions/m);
    expect(JSON.stringify(verdicts)).not.toContain('/config/');
  });

  it('finds old revisions that later writes have pushed out of the sample', async () => {
    const { client, ask } = await start();
    for (let round = 0; round < 120; round++)
      await client.put(`/events/${round % 10}`, 'x'.repeat(50_000));
    await Promise.all(Array.from({ length: 1000 }, () => client.put('/heartbeat', 'x')));
    await client.kv.compact({ revision: 1, physical: true });
    expect((await ask()).verdicts).toMatchObject([
      { title: 'Writes below /events/ fill the database between compactions' },
    ]);
  });

  it('names two controllers that fight, until they stop', async () => {
    const { ask, askDuring } = await start();
    const { verdicts } = await askDuring((round) =>
      round % 2 ? widget('argocd', 3) : widget('keda', 5),
    );
    expect(verdicts).toMatchObject([
      { id: 'writers-fight', title: expect.stringMatching(/^argocd and keda /) },
    ]);
    expect(verdicts[0]?.evidence.join()).toContain('back and forth: spec.replicas');
    expect((await ask()).verdicts).toEqual([]);
  });

  it('only notes a busy key whose writers make progress', async () => {
    const { askDuring } = await start();
    const { verdicts, notes } = await askDuring((round) =>
      widget(round % 2 ? 'argocd' : 'keda', round),
    );
    expect(verdicts).toEqual([]);
    expect(notes?.join()).toContain(KEY);
  });
});
