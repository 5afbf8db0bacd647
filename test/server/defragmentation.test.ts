import { Client, credentials } from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { Client as EtcdClient } from '../../src/client/client.js';
import {
  HealthCheckRequest,
  HealthCheckResponse,
  HealthCheckResponse_ServingStatus as Status,
} from '../../src/protocol/proto/gen/health/v1/health.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { tempDir } from '../support/temp-dir.js';

function connect({ endpoint }: TestEtcd): EtcdClient {
  const client = new EtcdClient({ endpoints: [endpoint] });
  onTestFinished(() => client.close());
  return client;
}

/** The statuses that the health service reports to a watcher during a defragmentation. */
async function statusesDuringDefragmentation(flags: readonly string[]): Promise<Status[]> {
  const etcd = await startEtcd({ flags });
  onTestFinished(() => etcd.stop());
  const channel = new Client(etcd.endpoint, credentials.createInsecure());
  onTestFinished(() => channel.close());
  const statuses: Status[] = [];
  const watch = channel.makeServerStreamRequest(
    SERVICES.health.watch.path,
    (request: HealthCheckRequest) => Buffer.from(HealthCheckRequest.encode(request).finish()),
    (bytes) => HealthCheckResponse.decode(bytes),
    { service: '' },
  );
  watch.on('error', () => {});
  watch.on('data', ({ status }: HealthCheckResponse) => statuses.push(status));
  await expect.poll(() => statuses).toEqual([Status.SERVING]);
  await connect(etcd).maintenance.defragment();
  await connect(etcd).kv.range({ key: Buffer.from('k') });
  watch.cancel();
  return statuses;
}

it('reports SERVING during a defragmentation', async () => {
  expect(await statusesDuringDefragmentation([])).toEqual([Status.SERVING]);
});

it('reports NOT_SERVING with the feature gate StopGRPCServiceOnDefrag', async () => {
  const flags = ['--feature-gates=StopGRPCServiceOnDefrag=true'];
  expect(await statusesDuringDefragmentation(flags)).toEqual([
    Status.SERVING,
    Status.NOT_SERVING,
    Status.SERVING,
  ]);
});

it('defragments a database at startup if that frees enough space', async () => {
  const storage = { directory: await tempDir() };
  const first = await startEtcd({ storage });
  const client = connect(first);
  const keys = Array.from({ length: 40 }, (_, index) => Buffer.from(`k${index}`));
  for (const key of keys) await client.kv.put({ key, value: Buffer.alloc(100_000) });
  const { header } = await client.kv.deleteRange({ key: Buffer.of(0), rangeEnd: Buffer.of(0) });
  await client.kv.compact({ revision: header?.revision ?? 0, physical: true });
  const full = (await client.maintenance.status()).dbSize;
  await first.stop();
  const startAgain = async (megabytes: number) => {
    const messages: string[] = [];
    const log = (message: string): void => void messages.push(message);
    const etcd = await startEtcd({
      storage,
      flags: [`--bootstrap-defrag-threshold-megabytes=${megabytes}`],
      logger: { debug: log, info: log, warn: log, error: log },
    });
    const { dbSize } = await connect(etcd).maintenance.status();
    await etcd.stop();
    return { dbSize: Number(dbSize), messages };
  };
  const kept = await startAgain(100);
  expect(kept.messages).toContain('Skipping defragmentation');
  expect(kept.dbSize).toBeGreaterThan(Number(full) / 2);
  const freed = await startAgain(2);
  expect(freed.messages).toContain('finished defragmenting directory');
  expect(freed.dbSize).toBeLessThan(Number(full) / 10);
});
