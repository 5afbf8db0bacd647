import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import { startEtcd } from '../../../src/testing/start-etcd.js';

const ITEMS = 3000;

it('returns all keys of a lease and all leases, however many there are', async () => {
  const etcd = await startEtcd({ flags: [`--max-txn-ops=${ITEMS}`] });
  onTestFinished(() => etcd.stop());
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(() => client.close());
  const { ID: lease } = await client.lease.grant({ TTL: 600 });
  const keys = Array.from({ length: ITEMS }, (_, at) => `k${at}`);
  await client.kv.txn({ success: keys.map((key) => operation.put({ key, lease })) });
  const time = await client.lease.timeToLive({ ID: lease, keys: true });
  expect(time).toMatchObject({ ID: lease, grantedTTL: 600 });
  expect(time.keys.map(String).sort()).toEqual(keys.sort());

  const ids = Array.from({ length: ITEMS }, (_, at) => BigInt(at + 1));
  await Promise.all(ids.map((ID) => client.lease.grant({ ID, TTL: 60 })));
  const { header, leases } = await client.lease.list();
  expect(header?.memberId).toBe(time.header?.memberId);
  expect(new Set(leases.map(({ ID }) => ID))).toEqual(new Set([...ids, lease]));
});
