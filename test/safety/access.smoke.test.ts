/** Permissions hold on every way to the keys, and end when they are taken away. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../src/client/client.js';
import { operation } from '../../src/client/transactions.js';
import { CLIENTS_METHODS } from '../../src/protocol/proto/clients-methods.js';
import { WatchCreateRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { TIMES_METHODS } from '../../src/protocol/proto/times-methods.js';
import { startTestProxy } from '../support/grpc-proxy.js';
import { startBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { clientOf } from '../tools/cluster/mirror/scene.js';
import {
  caller,
  DENIED,
  NO_USER,
  OWN,
  OWN_LEASE,
  PERMITTED,
  SECRET,
  SECRET_LEASE,
  serverWithUsers,
} from './logins.js';
import { succeed } from './support.js';

const { kv, lease, watch } = SERVICES;

describe.each(['simple', 'jwt'])('a %s token gives no access', (kind) => {
  it.each<[string, (auth: Client['auth']) => Promise<unknown>]>([
    ['the password is changed', (auth) => auth.userChangePassword('user', 'new')],
    ['the role is revoked', (auth) => auth.userRevokeRole('user', 'user')],
    ['the role is deleted', (auth) => auth.roleDelete('user')],
    [
      'the permission is revoked',
      (auth) => auth.roleRevokePermission({ role: 'user', ...PERMITTED }),
    ],
    [
      'the name is given to a new user',
      async (auth) => {
        await auth.userDelete('user');
        await auth.userAdd({ name: 'user', password: 'new' });
        await auth.userGrantRole('user', 'user');
      },
    ],
  ])('after %s', async (_, change) => {
    const key = join(await tempDir(), 'key');
    await writeFile(key, 'secret');
    const etcd = await serverWithUsers(
      kind === 'jwt' ? [`--auth-token=jwt,sign-method=HS256,priv-key=${key}`] : [],
    );
    const { call } = await caller(etcd, 'user');
    const requests = [() => call(kv.range, OWN), () => call(kv.put, OWN)];
    for (const request of requests) await request();
    await change(etcd.root.auth);
    for (const request of requests)
      await expect(request()).rejects.toThrow(/permission denied|invalid auth token|is old/);
  });
});

it('only root may list the clients, and only users the times of revisions', async () => {
  const etcd = await serverWithUsers();
  const user = await caller(etcd, 'user');
  await (await caller(etcd, 'root')).call(CLIENTS_METHODS.list);
  await expect(user.call(CLIENTS_METHODS.list)).rejects.toThrow(DENIED);
  await user.call(TIMES_METHODS.list);
  await expect((await caller(etcd)).call(TIMES_METHODS.list)).rejects.toThrow(NO_USER);
});

it('the JSON gateway judges each request by its own token', async () => {
  const server = await serverWithUsers();
  const [root, user] = [await caller(server, 'root'), await caller(server, 'user')];
  for (const path of ['range', 'put']) {
    const send = async ({ key }: typeof OWN, authorization?: string) => {
      const response = await fetch(`${server.etcd.url}/v3/kv/${path}`, {
        method: 'POST',
        headers: authorization ? { authorization } : {},
        body: JSON.stringify({ key: key.toString('base64') }),
      });
      return response.text();
    };
    expect(await send(SECRET, root.token)).toContain('"header"');
    expect(await send(SECRET)).toContain(NO_USER);
    expect(await send(SECRET, user.token)).toContain(DENIED);
    expect(await send(OWN, user.token)).toContain('"header"');
  }
});

describe('a gRPC proxy does not share with others', () => {
  async function proxied(...flags: string[]) {
    const proxy = await startTestProxy((await serverWithUsers()).endpoint, ...flags);
    onTestFinished(() => proxy.close());
    const place = { endpoint: proxy.address };
    const root = clientOf(place, { user: 'root', password: 'pw' });
    return { root, user: await caller(place, 'user'), nobody: await caller(place) };
  }

  it('what root has read', async () => {
    const { root, user, nobody } = await proxied();
    const request = { ...SECRET, serializable: true };
    await root.kv.range(request);
    await expect(user.call(kv.range, request)).rejects.toThrow(DENIED);
    await expect(nobody.call(kv.range, request)).rejects.toThrow(NO_USER);
    await user.call(kv.range, { ...request, ...OWN });
  });

  it("root's watch or its stream of renewals", async () => {
    const { root, user } = await proxied();
    const refusalOf = async (keys: typeof OWN) => {
      await root.watch.watch(keys).established;
      const value = WatchCreateRequest.create(keys);
      return (await user.call(watch.watch, { requestUnion: { $case: 'createRequest', value } }))
        ?.cancelReason;
    };
    expect(await refusalOf(OWN)).toBe('');
    expect(await refusalOf(SECRET)).toContain(DENIED);
    await root.lease.keepAliveOnce(SECRET_LEASE);
    await user.call(lease.leaseKeepAlive, { ID: OWN_LEASE });
    await expect(user.call(lease.leaseKeepAlive, { ID: SECRET_LEASE })).rejects.toThrow(DENIED);
  });
});

it('serve --read-only keeps the permissions of its snapshot, and lets not even root write', async () => {
  const snapshot = join(await tempDir(), 'saved.db');
  const { endpoint } = await serverWithUsers();
  await succeed(`snapshot save ${snapshot} --endpoints=${endpoint} --user=root:pw`);
  const { child, done } = startBinary('etcdkit', [
    'serve',
    `--read-only=${snapshot}`,
    '--listen-client-urls=http://127.0.0.1:0',
  ]);
  onTestFinished(async () => {
    child.kill();
    await done;
  });
  let printed = '';
  child.stderr.on('data', (chunk) => {
    printed += chunk;
  });
  await until('it serves', () => printed.includes(', read-only'));
  const served = { endpoint: / on (\S+), read-only/.exec(printed)?.[1] ?? '' };
  await expect((await caller(served)).call(kv.range, SECRET)).rejects.toThrow(NO_USER);
  const { call } = await caller(served, 'root');
  await call(kv.txn, { success: [operation.range(SECRET)] });
  await expect(call(kv.put, OWN)).rejects.toThrow('read-only');
  await expect(call(kv.txn, { failure: [operation.put(OWN)] })).rejects.toThrow('read-only');
  await expect(call(lease.leaseKeepAlive, { ID: OWN_LEASE })).rejects.toThrow('read-only');
});
