import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import { startEtcd } from '../../../src/testing/start-etcd.js';

const KEYS = 5000;

it('a transaction that writes can return many keys, too', async () => {
  const etcd = await startEtcd({ flags: [`--max-txn-ops=${KEYS}`] });
  onTestFinished(() => etcd.stop());
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(() => client.close());
  const key = (at: number) => Buffer.from(`k${String(at).padStart(4, '0')}`);
  const puts = Array.from({ length: KEYS }, (_, at) => operation.put({ key: key(at) }));
  await client.kv.txn({ success: puts });
  const { responses } = await client.kv.txn({
    success: [operation.put({ key: key(KEYS) }), operation.range({ key: 'k', rangeEnd: 'l' })],
  });
  const response = responses[1]?.response;
  expect(response?.$case === 'responseRange' && response.value.kvs.length).toBe(KEYS + 1);
});
