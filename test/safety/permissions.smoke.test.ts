/** Each part of a request needs its permission, wherever it stands and whether or not it runs. */

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import { compare, operation } from '../../src/client/transactions.js';
import { Permission_Type } from '../../src/protocol/proto/gen/authpb/auth.js';
import {
  type TxnRequest,
  WatchCreateRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import type { TestEtcd } from '../../src/testing.js';
import { AuthCalls } from '../support/auth-calls.js';
import { startEtcd } from '../support/start-etcd.js';
import { until } from '../support/until.js';

type Txn = Partial<TxnRequest>;

const { kv, lease, watch, auth } = SERVICES;
const { put, range, deleteRange, txn } = operation;
const DENIED = 'permission denied';

const keys = (key: string, rangeEnd = '') => ({
  key: Buffer.from(key),
  rangeEnd: Buffer.from(rangeEnd),
});
const [BOTH, READABLE, WRITABLE] = [keys('b'), keys('r'), keys('w')];
/** The range that the user may read and write, and one that begins in it. */
const [INSIDE, BEYOND] = [keys('b', 'c'), keys('b', 'd')];
/** Leases with a key that the user may only read, and only write. */
const [READABLE_LEASE, WRITABLE_LEASE] = [1n, 2n];

let etcd: TestEtcd;
let calls: AuthCalls;
let token: string | undefined;

beforeAll(async () => {
  etcd = await startEtcd();
  calls = new AuthCalls(etcd.endpoint);
  const client = new Client({ endpoints: [etcd.endpoint] });
  for (const [key, ID] of Object.entries({ r1: READABLE_LEASE, w1: WRITABLE_LEASE })) {
    await client.lease.grant({ ID, TTL: 3600 });
    await client.put(key, '', { lease: ID });
  }
  for (const name of ['root', 'user']) {
    await client.auth.userAdd({ name, password: 'pw' });
    await client.auth.roleAdd(name);
    await client.auth.userGrantRole(name, name);
  }
  const { READ, WRITE, READWRITE } = Permission_Type;
  await client.auth.roleGrantPermission('user', { ...INSIDE, permType: READWRITE });
  await client.auth.roleGrantPermission('user', { ...keys('r', 's'), permType: READ });
  await client.auth.roleGrantPermission('user', { ...keys('w', 'x'), permType: WRITE });
  await client.auth.enable();
  client.close();
  token = (await calls.call(auth.authenticate, { name: 'user', password: 'pw' }))?.token;
});

afterAll(async () => {
  calls.close();
  await etcd.stop();
});

const call: AuthCalls['call'] = (method, request) => calls.call(method, request, token);

/** Each row has a request that is allowed, and a similar one that is denied. */
const READS = [
  ['a key', READABLE, WRITABLE],
  ['a range', INSIDE, BEYOND],
  ['all keys from one on', INSIDE, keys('b', '\0')],
] as const;
const PUTS = [
  ['a key', { key: WRITABLE.key }, { key: READABLE.key }],
  ['a key with prevKv', { key: BOTH.key, prevKv: true }, { key: WRITABLE.key, prevKv: true }],
  [
    'a key with a lease',
    { key: BOTH.key, lease: WRITABLE_LEASE },
    { key: BOTH.key, lease: READABLE_LEASE },
  ],
] as const;
const DELETIONS = [
  ['a key', WRITABLE, READABLE],
  ['a range', INSIDE, BEYOND],
  ['a key with prevKv', { ...BOTH, prevKv: true }, { ...WRITABLE, prevKv: true }],
] as const;

async function expectGuarded<Request>(
  send: (request: Request) => Promise<unknown>,
  allowed: NoInfer<Request>,
  denied: NoInfer<Request>,
): Promise<void> {
  await send(allowed);
  await expect(send(denied)).rejects.toThrow(DENIED);
}

describe('a single request needs the permission', () => {
  it.each(READS)('to read %s', async (_, allowed, denied) => {
    for (const options of [
      {},
      { serializable: true },
      { countOnly: true },
      { keysOnly: true },
      { revision: 1 },
    ]) {
      await expectGuarded(
        (keys: object) => call(kv.range, { ...keys, ...options }),
        allowed,
        denied,
      );
      await expectGuarded(
        (keys: object) => call(kv.rangeStream, { ...keys, ...options }),
        allowed,
        denied,
      );
    }
  });

  it.each(READS)('to watch %s', async (_, allowed, denied) => {
    const refusalOf = async (keys: typeof allowed) => {
      const value = WatchCreateRequest.create(keys);
      return (await call(watch.watch, { requestUnion: { $case: 'createRequest', value } }))
        ?.cancelReason;
    };
    expect(await refusalOf(allowed)).toBe('');
    expect(await refusalOf(denied)).toContain(DENIED);
  });

  it.each(PUTS)('to put %s', (_, allowed, denied) =>
    expectGuarded((request: object) => call(kv.put, request), allowed, denied),
  );

  it.each(DELETIONS)('to delete %s', (_, allowed, denied) =>
    expectGuarded((request: object) => call(kv.deleteRange, request), allowed, denied),
  );

  it('for the keys of a lease', async () => {
    await expectGuarded(
      (ID: bigint) => call(lease.leaseTimeToLive, { ID, keys: true }),
      READABLE_LEASE,
      WRITABLE_LEASE,
    );
    await expectGuarded(
      (ID: bigint) => call(lease.leaseKeepAlive, { ID }),
      WRITABLE_LEASE,
      READABLE_LEASE,
    );
    await expect(call(lease.leaseRevoke, { ID: READABLE_LEASE })).rejects.toThrow(DENIED);
  });
});

describe.each<[string, (inner: Txn) => Txn]>([
  ['a transaction', (inner) => inner],
  [
    'a transaction that also writes',
    (inner) => ({ ...inner, success: [put({ key: 'w2' }), ...(inner.success ?? [])] }),
  ],
  ['a transaction in a success branch', (inner) => ({ success: [txn(inner)] })],
  ['a transaction in a failure branch', (inner) => ({ failure: [txn(inner)] })],
  [
    'a transaction that is nested twice',
    (inner) => ({ success: [txn({ failure: [txn(inner)] })] }),
  ],
])('%s needs the permission', (_, around) => {
  const send = (inner: Txn) => call(kv.txn, around(inner));

  it.each(READS)('to compare %s', (_, allowed, denied) => {
    const first = compare('r', 'version', '=', 0);
    return expectGuarded(
      (keys: object) => send({ compare: [first, { ...first, ...keys }] }),
      allowed,
      denied,
    );
  });

  it.each([
    ...READS.map(
      ([name, allowed, denied]) => [`read ${name}`, range(allowed), range(denied)] as const,
    ),
    ...PUTS.map(([name, allowed, denied]) => [`put ${name}`, put(allowed), put(denied)] as const),
    ...DELETIONS.map(
      ([name, allowed, denied]) =>
        [`delete ${name}`, deleteRange(allowed), deleteRange(denied)] as const,
    ),
  ])('to %s in either branch', async (_, allowed, denied) => {
    for (const branch of ['success', 'failure']) {
      await expectGuarded(send, { [branch]: [allowed] }, { [branch]: [denied] });
      await expect(send({ [branch]: [range(READABLE), denied] })).rejects.toThrow(DENIED);
    }
  });
});

// The source sees only the user of --follow, so nothing but the standby's own check protects it.
it('a standby needs the same permissions for the writes that it forwards', async () => {
  const standby = await startEtcd({
    flags: [`--follow=${etcd.endpoint}`, '--follow-user=root:pw'],
  });
  onTestFinished(() => standby.stop());
  await until('the standby has a copy', async () => (await fetch(`${standby.url}/health`)).ok);
  const user = new Client({ endpoints: [standby.endpoint], user: 'user', password: 'pw' });
  onTestFinished(() => user.close());
  for (const [, allowed, denied] of PUTS)
    await expectGuarded((request: object) => user.kv.put(request), allowed, denied);
  for (const [, allowed, denied] of DELETIONS)
    await expectGuarded((request: object) => user.kv.deleteRange(request), allowed, denied);
  for (const branch of ['success', 'failure']) {
    await expectGuarded(
      (key: Buffer) => user.kv.txn({ [branch]: [put({ key })] }),
      WRITABLE.key,
      READABLE.key,
    );
  }
  await expect(user.lease.revoke(READABLE_LEASE)).rejects.toThrow(DENIED);
});
