/** A standby acts at its source as root, so only its own checks protect the source. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { operation } from '../../src/client/transactions.js';
import { CLIENTS_METHODS } from '../../src/protocol/proto/clients-methods.js';
import { FOLLOW_METHODS } from '../../src/protocol/proto/follow-methods.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { Source } from '../../src/server/follow/source.js';
import { untilError, untilHealthy } from '../e2e/follow/scene.js';
import { CHEAP_HASHES } from '../support/patience.js';
import { type Endpoint, linkTo, server } from '../tools/cluster/mirror/scene.js';
import {
  caller,
  DENIED,
  NO_USER,
  OWN,
  OWN_LEASE,
  PERMITTED,
  SECRET_LEASE,
  serverWithUsers,
} from './logins.js';
import { expectRefusal, run, succeed } from './support.js';

const { auth, kv, lease, maintenance } = SERVICES;
const SOURCE = ['--initial-cluster-token=source'];
const AS_ROOT = '--follow-user=root:pw';

async function standbyOf({ endpoint }: Endpoint, ...flags: string[]) {
  const standby = await server([
    `--follow=${endpoint}`,
    '--follow-prefix=a/',
    CHEAP_HASHES,
    ...flags,
  ]);
  await untilHealthy(standby.etcd.url);
  return { ...standby, promote: `promote --quiet-time=0s --endpoints=${standby.endpoint}` };
}

describe('a standby', () => {
  it('needs the permission for all keys of a lease, also for those that it does not copy', async () => {
    const source = await serverWithUsers(SOURCE);
    const standby = await standbyOf(source, AS_ROOT);
    const { call } = await caller(standby, 'user');
    for (const use of [
      (ID: bigint) => call(kv.put, { ...OWN, lease: ID }),
      (ID: bigint) => call(kv.txn, { failure: [operation.put({ ...OWN, lease: ID })] }),
      (ID: bigint) => call(lease.leaseTimeToLive, { ID, keys: true }),
      (ID: bigint) => call(lease.leaseKeepAlive, { ID }),
      (ID: bigint) => call(lease.leaseRevoke, { ID }),
    ]) {
      await use(OWN_LEASE);
      await expect(use(SECRET_LEASE)).rejects.toThrow(DENIED);
    }
    await expect(call(lease.leaseLeases)).rejects.toThrow(DENIED);
    await source.root.lease.revoke(SECRET_LEASE);
    await call(lease.leaseLeases);
    const nobody = await caller(standby);
    await expect(nobody.call(lease.leaseGrant, { TTL: 60 })).rejects.toThrow(NO_USER);
    await expect(nobody.call(lease.leaseRevoke, { ID: 1n })).rejects.toThrow(NO_USER);
  });

  it('lets only root compact, promote and delete the moved keys', async () => {
    const source = await serverWithUsers(SOURCE);
    const { call } = await caller(await standbyOf(source, AS_ROOT), 'user');
    await expect(call(kv.compact, { revision: 3 })).rejects.toThrow(DENIED);
    await source.root.kv.range({ ...OWN, revision: 2 });
    await expect(call(FOLLOW_METHODS.deleteAtSource)).rejects.toThrow(DENIED);
    await expect(call(FOLLOW_METHODS.promote)).rejects.toThrow(DENIED);
  });

  it('writes neither users nor keys outside its prefix', async () => {
    const { call } = await caller(await standbyOf(await server(SOURCE)));
    for (const write of [
      (key: Buffer) => call(kv.put, { key }),
      (key: Buffer) => call(kv.deleteRange, { key: Buffer.from('a/'), rangeEnd: key }),
      (key: Buffer) =>
        call(kv.txn, { failure: [operation.txn({ success: [operation.put({ key })] })] }),
    ]) {
      await write(Buffer.from('a/k'));
      await expect(write(Buffer.from('b/k'))).rejects.toThrow('cannot write');
    }
    await expect(call(auth.roleAdd, { name: 'new' })).rejects.toThrow('change them there');
  });

  it('takes nobody for root before it has copied the users', async () => {
    const { endpoint } = await serverWithUsers(SOURCE);
    const { call } = await caller(await server([`--follow=${endpoint}`]));
    await call(maintenance.status);
    await expect(call(maintenance.defragment)).rejects.toThrow('copying');
    await expect(call(CLIENTS_METHODS.list)).rejects.toThrow('copying');
  });

  it('ends a permission that its source has revoked', async () => {
    const source = await serverWithUsers(SOURCE);
    const { call } = await caller(await standbyOf(source, AS_ROOT), 'user');
    await call(kv.range, OWN);
    await source.root.auth.roleRevokePermission({ role: 'user', ...PERMITTED });
    await expect.poll(() => call(kv.range, OWN).then(String, String)).toContain(DENIED);
  });

  it('has the last passwords and roles of its source after the promotion', async () => {
    const source = await serverWithUsers(SOURCE);
    const standby = await standbyOf(source, AS_ROOT);
    const before = await caller(standby, 'user');
    await source.root.auth.userChangePassword('user', 'new');
    await source.root.auth.userRevokeRole('user', 'user');
    await succeed(`${standby.promote} --user=root:pw`);
    await expect(before.call(kv.range, OWN)).rejects.toThrow('invalid auth token');
    await expect((await caller(standby, 'user', 'new')).call(kv.range, OWN)).rejects.toThrow(
      DENIED,
    );
  });

  it('keeps its copy if the source is replaced by an empty cluster', async () => {
    const source = await server(SOURCE);
    await source.change('a/own=1');
    const link = await linkTo(source);
    const { client } = await standbyOf(link);
    link.switchTo((await server(['--initial-cluster-token=empty'])).endpoint);
    await untilError(client, /the copy is kept/);
    expect((await client.kv.range({ ...OWN, serializable: true })).count).toBe(1);
  });
});

describe('promote gives keys no second owner', () => {
  it('beside a source that answers, or a standby that is promoted', async () => {
    const source = await server(SOURCE);
    const [first, second] = await Promise.all([standbyOf(source), standbyOf(source)]);
    expectRefusal(await run(`${first.promote} --source-is-lost`), 'the source answers');
    await succeed(first.promote);
    expectRefusal(await run(second.promote), 'another cluster was promoted');
  });

  it('beside a source that runs, but refuses the standby', async () => {
    const source = await serverWithUsers(SOURCE);
    const { promote } = await standbyOf(source, AS_ROOT);
    await source.root.auth.userChangePassword('root', 'new');
    expectRefusal(await run(`${promote} --source-is-lost --user=root:pw`), 'the source still runs');
  });

  it('beside a client that writes at the source at the last moment', async () => {
    const source = await server(SOURCE);
    const { promote } = await standbyOf(source);
    const { call } = Source.prototype;
    let change = 'a/late=1';
    const spy = vi.spyOn(Source.prototype, 'call');
    onTestFinished(() => spy.mockRestore());
    // The claim is a transaction.
    spy.mockImplementation(async function (this: Source, method, ...rest) {
      if (method.path === kv.txn.path) await source.change(change);
      return call.call(this, method, ...rest);
    });
    expectRefusal(await run(promote), 'other clients still write');
    change = 'b/outside=1';
    await succeed(promote);
  });
});
