import { expect, it } from 'vitest';
import { lateError } from '../../../src/protocol/grpc/late-error.js';
import { METHODS_BY_PATH, SERVICES } from '../../../src/protocol/proto/services.js';

const { kv, lease, cluster, maintenance, auth, lock, election, health } = SERVICES;

/** Methods that a client may call again without repeating a side effect. */
const REPEATABLE = [
  kv.range,
  lease.leaseTimeToLive,
  lease.leaseLeases,
  cluster.memberList,
  maintenance.status,
  maintenance.defragment,
  maintenance.hash,
  maintenance.hashKV,
  maintenance.moveLeader,
  auth.authStatus,
  auth.authenticate,
  auth.userGet,
  auth.userList,
  auth.roleGet,
  auth.roleList,
  lock.lock,
  election.campaign,
  election.leader,
  health.check,
  health.list,
];

it('a call that times out and has side effects gets an error that clients do not retry', () => {
  const unary = [...METHODS_BY_PATH.values()].filter(({ kind }) => kind === 'unary');
  const repeated = unary.filter(({ path }) => lateError(path).reason !== 'Timeout');
  expect(repeated.map(({ path }) => path).sort()).toEqual(
    REPEATABLE.map(({ path }) => path).sort(),
  );
  expect(lateError(maintenance.downgrade.path).message).toBe('etcdserver: request timed out');
});
