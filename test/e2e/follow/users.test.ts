import { describe, expect, it } from 'vitest';
import { Permission, Permission_Type } from '../../../src/protocol/proto/gen/authpb/auth.js';
import { until } from '../../support/until.js';
import {
  clientOf,
  promote,
  SOURCES,
  startFollower,
  startOurs,
  startSource,
  untilError,
} from './scene.js';

const PODS = '--follow-prefix=/pods/';
const range = { key: Buffer.from('/pods/a'), rangeEnd: Buffer.from('/pods/b') };

describe.each(SOURCES)('a cluster that follows %s with users', (kind) => {
  it('has the same users, and lets none do more than the source allows', async () => {
    const source = await startSource(kind);
    const { auth } = source.client;
    for (const name of ['root', 'alice']) await auth.userAdd({ name, password: 'pw' });
    await auth.userGrantRole('root', 'root');
    await auth.roleAdd('a');
    await auth.roleGrantPermission(
      'a',
      Permission.create({ permType: Permission_Type.READWRITE, ...range }),
    );
    await auth.userGrantRole('alice', 'a');
    await auth.enable();
    const login = (endpoint: string, user: string, password = 'pw') =>
      clientOf(endpoint, { user, password });
    const admin = login(source.endpoint, 'root');

    const refused = await startOurs([
      `--follow=${source.endpoint}`,
      '--follow-user=alice:pw',
      PODS,
    ]);
    await untilError(refused.client, /the source refuses the user of --follow/);

    const { endpoint, client: anonymous } = await startFollower(source.endpoint, [
      '--follow-user=root:pw',
      PODS,
    ]);
    const alice = login(endpoint, 'alice');
    await alice.put('/pods/a', '1');
    await expect(alice.put('/pods/b', '1')).rejects.toThrow('permission denied');
    await expect(alice.list('/pods/')).rejects.toThrow('permission denied');
    await expect(anonymous.put('/pods/a', '1')).rejects.toThrow('user name is empty');
    await expect(anonymous.lease.grant({ TTL: 5 })).rejects.toThrow('user name is empty');
    await expect(alice.kv.compact({ revision: 2 })).rejects.toThrow('permission denied');
    expect((await promote(endpoint, '--user=alice:pw')).stderr).toContain('permission denied');
    await expect(login(endpoint, 'root').auth.roleAdd('b')).rejects.toThrow('change them there');

    const { ID: own } = await alice.lease.grant({ TTL: 600 });
    await alice.put('/pods/a', '1', { lease: own });
    expect((await alice.lease.list()).leases).toEqual([{ ID: own }]);

    // This lease has a key that is not copied.
    const { ID: lease } = await admin.lease.grant({ TTL: 600 });
    await admin.put('/secrets/a', '1', { lease });
    const listed = (client: typeof alice) => client.lease.list().then(() => 'listed', String);
    expect(await listed(alice)).toBe(await listed(login(source.endpoint, 'alice')));
    await expect(alice.lease.revoke(lease)).rejects.toThrow('permission denied');
    await expect(alice.lease.keepAliveOnce(lease)).rejects.toThrow('permission denied');
    await expect(alice.put('/pods/a', '2', { lease })).rejects.toThrow('permission denied');
    await expect(alice.lease.timeToLive({ ID: lease, keys: true })).rejects.toThrow(
      'permission denied',
    );

    await admin.auth.userRevokeRole('alice', 'a');
    await admin.auth.userAdd({ name: 'bob', password: 'pw' });
    await admin.auth.userGrantRole('bob', 'a');
    await expect.poll(() => alice.get('/pods/a').catch(String)).toContain('permission denied');
    await until('bob can write', async () => !!(await login(endpoint, 'bob').put('/pods/a', '3')));

    await admin.auth.userChangePassword('bob', 'new');
    expect(await promote(endpoint, '--user=root:pw')).toMatchObject({ exitCode: 0 });
    await login(endpoint, 'bob', 'new').put('/pods/a', '4');
    await login(endpoint, 'root').auth.roleAdd('b');
  });
});
