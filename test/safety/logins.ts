import { onTestFinished } from 'vitest';
import { Permission_Type } from '../../src/protocol/proto/gen/authpb/auth.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { AuthCalls } from '../support/auth-calls.js';
import { CHEAP_HASHES } from '../support/patience.js';
import { clientOf, type Endpoint, server } from '../tools/cluster/mirror/scene.js';

export const DENIED = 'permission denied';
export const NO_USER = 'user name is empty';
export const PERMITTED = { key: Buffer.from('a/own'), rangeEnd: Buffer.from('a/owo') };
export const [OWN, SECRET] = [{ key: Buffer.from('a/own') }, { key: Buffer.from('a/secret') }];
/** The leases of `a/own` and `b/secret`. */
export const [OWN_LEASE, SECRET_LEASE] = [7n, 8n];

/** Starts a member on which `user` may read and write only {@link PERMITTED}. */
export async function serverWithUsers(flags: readonly string[] = []) {
  const etcd = await server([CHEAP_HASHES, ...flags]);
  const { auth, lease } = etcd.client;
  for (const ID of [OWN_LEASE, SECRET_LEASE]) await lease.grant({ ID, TTL: 3600 });
  await etcd.change(`a/own=1@${OWN_LEASE}`, 'a/secret=1', `b/secret=1@${SECRET_LEASE}`);
  for (const name of ['root', 'user']) {
    await auth.userAdd({ name, password: 'pw' });
    await auth.roleAdd(name);
    await auth.userGrantRole(name, name);
  }
  await auth.roleGrantPermission('user', { ...PERMITTED, permType: Permission_Type.READWRITE });
  await auth.enable();
  return { ...etcd, root: clientOf(etcd, { user: 'root', password: 'pw' }) };
}

/** Logs in if there is a name. Unlike a client, `call` never retries or gets a new token. */
export async function caller({ endpoint }: Endpoint, name?: string, password = 'pw') {
  const calls = new AuthCalls(endpoint);
  onTestFinished(() => calls.close());
  const token = name && (await calls.call(SERVICES.auth.authenticate, { name, password }))?.token;
  const call: AuthCalls['call'] = (method, request) => calls.call(method, request, token);
  return { call, token };
}
