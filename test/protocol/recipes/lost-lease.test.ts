import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { Election } from '../../../src/client/concurrency/election.js';
import { Lock } from '../../../src/client/concurrency/lock.js';
import { Session } from '../../../src/client/concurrency/session.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { startTestProxy, type TestProxy } from '../../support/grpc-proxy.js';
import { until } from '../../support/until.js';

let etcd: TestEtcd;
let client: Client;
let proxy: TestProxy;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  proxy = await startTestProxy(etcd.endpoint);
});

afterAll(async () => {
  client.close();
  await proxy.close();
  await etcd.stop();
});

type Contend = (session: Session, name: Buffer) => Promise<unknown>;

const WAYS: readonly (readonly [string, string, Contend])[] = [
  ['Lock of the library', 'mutex', (session, name) => new Lock(session, name).acquire()],
  [
    'Election of the library',
    'election',
    (session, name) => new Election(session, name).campaign('v'),
  ],
  [
    'the Lock service',
    'mutex',
    ({ lease }, name) => client.caller.call(SERVICES.lock.lock, { name, lease }),
  ],
  [
    'the Election service',
    'election',
    ({ lease }, name) => client.caller.call(SERVICES.election.campaign, { name, lease }),
  ],
  [
    'the Election service behind the proxy',
    'election',
    ({ lease }, name) => proxy.client.caller.call(SERVICES.election.campaign, { name, lease }),
  ],
];

describe.each(WAYS)('a waiter in %s', (way, kind, contend) => {
  const expired = `${kind}: session is expired`;

  /** Returns a holder, and a waiter behind it. `outcome` is `won` or the message of the error. */
  async function queue(test: string) {
    const name = `${way} ${test}`;
    const [holder, waiter] = [await Session.open(client), await Session.open(client)];
    await contend(holder, Buffer.from(name));
    const outcome = contend(waiter, Buffer.from(name)).then(
      () => 'won',
      ({ message }: Error) => message,
    );
    const key = Buffer.from(`${name}/${waiter.lease.toString(16)}`);
    await until('the waiter has a key', async () => (await client.kv.range({ key })).count === 1);
    return { name, holder, waiter, key, outcome };
  }

  it('wins when the holder is gone', async () => {
    const { holder, outcome } = await queue('wins');
    await holder.close();
    expect(await outcome).toBe('won');
  });

  it('fails when its lease ends, without waiting for the holder', async () => {
    const { waiter, outcome } = await queue('lease');
    await client.lease.revoke(waiter.lease);
    expect(await outcome).toContain(expired);
  });

  it('fails when its key is deleted together with the holder’s', async () => {
    const { name, outcome } = await queue('both');
    await client.kv.deleteRange({
      key: Buffer.from(`${name}/`),
      rangeEnd: Buffer.from(`${name}0`),
    });
    expect(await outcome).toContain(expired);
  });

  it('fails when its key is deleted and created again', async () => {
    const { holder, waiter, key, outcome } = await queue('again');
    await Promise.all([
      client.kv.deleteRange({ key }),
      client.kv.put({ key, lease: waiter.lease }),
      holder.close(),
    ]);
    expect(await outcome).toContain(expired);
  });
});
