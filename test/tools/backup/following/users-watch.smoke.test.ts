/** etcd 3.4 has no call for the state of its users. A follower must notice their changes anyway. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Client } from '../../../../src/client/client.js';
import { GrpcCode, RpcError } from '../../../../src/protocol/proto/errors.js';
import { Permission } from '../../../../src/protocol/proto/gen/authpb/auth.js';
import type { FollowerOptions } from '../../../../src/tools/backup/following/follower-options.js';
import { UsersWatch } from '../../../../src/tools/backup/following/users-watch.js';
import type { Manifest } from '../../../../src/tools/backup/manifest.js';
import { startBackedUp } from '../../../commands/sources/support.js';
import { backup } from '../window/listing.js';

const metricsWith = (revision: number): string => `etcd_debugging_auth_revision ${revision}\n`;
const manifestWith = (fields: Partial<Manifest> = {}): Manifest =>
  backup(0, 1, [], fields).manifest;

/** Starts a member that lacks the call, as etcd 3.4 does. The test supplies its metrics. */
async function oldMember(metrics: string) {
  const { client, stop } = await startBackedUp({ flags: ['--bcrypt-cost=4'] });
  onTestFinished(stop);
  vi.spyOn(client.auth, 'status').mockRejectedValue(
    new RpcError(GrpcCode.Unimplemented, 'unknown method AuthStatus'),
  );
  const readMetrics = vi.fn(async () => metrics);
  const onEvent = vi.fn();
  const options: Partial<FollowerOptions> = { client, readMetrics, onEvent };
  return { client, readMetrics, onEvent, watch: new UsersWatch(options as FollowerOptions) };
}

async function addRoot({ auth }: Client): Promise<void> {
  await auth.userAdd({ name: 'root', password: 'password' });
  await auth.roleAdd('root');
  await auth.userGrantRole('root', 'root');
}

describe('with the metrics of etcd 3.4', () => {
  it('a higher auth revision is a change', async () => {
    const { watch, readMetrics } = await oldMember(metricsWith(1));
    expect(await watch.compareWith(manifestWith())).toBe('same');
    readMetrics.mockResolvedValue(metricsWith(2));
    expect(await watch.compareWith(manifestWith())).toBe('changed');
    expect(await watch.compareWith(manifestWith({ auth_revision: 2 }))).toBe('same');
  });

  it('enabling authentication is a change, although it keeps the revision', async () => {
    const { watch, client } = await oldMember(metricsWith(4));
    const open = manifestWith({ auth_revision: 4 });
    await addRoot(client);
    expect(await watch.compareWith(open)).toBe('same');
    await client.auth.enable();
    expect(await watch.compareWith(open)).toBe('changed');
    expect(await watch.compareWith({ ...open, auth_enabled: true })).toBe('same');
  });

  it('a login that fails for another reason does not pass for enabled authentication', async () => {
    const { watch, client } = await oldMember(metricsWith(4));
    vi.spyOn(client.caller, 'call').mockRejectedValue(new RpcError(GrpcCode.Unavailable, 'away'));
    const manifest = manifestWith({ auth_revision: 4, auth_enabled: true });
    expect(await watch.compareWith(manifest)).toBe('unreachable');
  });
});

describe('without the metrics of etcd 3.4', () => {
  it.each([
    ['none', ''],
    ['those of a proxy', metricsWith(0)],
  ])('the first role is a change (metrics: %s)', async (_, metrics) => {
    const { watch, client, onEvent } = await oldMember(metrics);
    const manifest = await watch.during(async () => manifestWith());
    expect(await watch.compareWith(manifest)).toBe('same');
    expect(onEvent).not.toHaveBeenCalled();
    await client.auth.roleAdd('new');
    expect(await watch.compareWith(manifest)).toBe('changed');
  });

  it.each<[string, (client: Client) => Promise<unknown>]>([
    ['a revoked role', ({ auth }) => auth.userRevokeRole('root', 'root')],
    [
      'a new permission',
      ({ auth }) => auth.roleGrantPermission('app', Permission.create({ key: Buffer.from('/k') })),
    ],
  ])('%s is a change, and a password may always have changed', async (_, change) => {
    const { watch, client, onEvent } = await oldMember('');
    await addRoot(client);
    await client.auth.roleAdd('app');
    const manifest = await watch.during(async () => manifestWith({ auth_revision: 4 }));
    expect(await watch.compareWith(manifest)).toBe('hidden');
    expect(onEvent.mock.calls).toMatchObject([[{ problem: expect.stringContaining('password') }]]);
    await change(client);
    expect(await watch.compareWith(manifest)).toBe('changed');
  });

  it('users that may not be listed do not pass for unchanged', async () => {
    const { watch, client } = await oldMember('');
    await addRoot(client);
    await client.auth.enable();
    expect(await watch.compareWith(manifestWith())).toBe('hidden');
  });
});
