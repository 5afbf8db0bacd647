import { type EtcdError, etcdError } from '../proto/errors.js';
import { SERVICES } from '../proto/services.js';

const { kv, lease, cluster, maintenance, auth, lock, election } = SERVICES;

/** Methods that change users, roles, or whether they are checked. */
export const USER_CHANGES = [
  auth.authEnable,
  auth.authDisable,
  auth.userAdd,
  auth.userDelete,
  auth.userChangePassword,
  auth.userGrantRole,
  auth.userRevokeRole,
  auth.roleAdd,
  auth.roleDelete,
  auth.roleGrantPermission,
  auth.roleRevokePermission,
];

/**
 * Methods that change state through an entry in the Raft log. `Lock` and `Campaign` are left out,
 * because they wait for other clients most of the time, and a repeated call has no further effect.
 */
const LOGGED: ReadonlySet<string> = new Set(
  [
    kv.put,
    kv.deleteRange,
    kv.txn,
    kv.compact,
    lease.leaseGrant,
    lease.leaseRevoke,
    cluster.memberAdd,
    cluster.memberRemove,
    cluster.memberUpdate,
    cluster.memberPromote,
    maintenance.alarm,
    maintenance.downgrade,
    ...USER_CHANGES,
    lock.unlock,
    election.proclaim,
    election.resign,
  ].map(({ path }) => path),
);

/**
 * Returns the error for a call whose deadline passes on the server. A write gets etcd's Timeout
 * error, because a client that receives DeadlineExceeded before its own deadline sends the request
 * again. If the write is already in the log, it would be executed twice.
 */
export function lateError(path: string): EtcdError {
  return etcdError(LOGGED.has(path) ? 'Timeout' : 'ContextDeadlineExceeded');
}
