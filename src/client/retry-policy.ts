import type { Random } from '../base/platform/random/random.js';
import { GrpcCode, isEtcdError, type RpcError } from '../protocol/proto/errors.js';
import { SERVICES } from '../protocol/proto/services.js';
import { CallError } from './errors.js';

/** Maximum number of attempts of a unary call, including the first. */
export const MAX_UNARY_ATTEMPTS = 100;
const BACKOFF_MILLIS = 25;
const BACKOFF_JITTER = 0.1;

let repeatable: ReadonlySet<string> | undefined;

/** Returns the paths of the methods whose calls may be repeated after an Unavailable error. */
function repeatablePaths(): ReadonlySet<string> {
  const { kv, lease, cluster, maintenance, auth } = SERVICES;
  repeatable ??= new Set(
    [
      kv.range,
      lease.leaseGrant,
      lease.leaseRevoke,
      lease.leaseTimeToLive,
      lease.leaseLeases,
      cluster.memberList,
      maintenance.alarm,
      maintenance.status,
      maintenance.hash,
      maintenance.hashKV,
      maintenance.moveLeader,
      maintenance.snapshot,
      auth.userList,
      auth.userGet,
      auth.roleGet,
      auth.roleList,
    ].map((method) => method.path),
  );
  return repeatable;
}

/**
 * An Unavailable error with one of these messages means that no server was reached, so a write can
 * be repeated safely.
 */
const NEVER_SENT: ReadonlySet<string> = new Set([
  'there is no address available',
  'there is no connection available',
]);

/** Returns true if a call of this method, which has time left, may be repeated after `error`. */
export function isSafeRetry(path: string, error: RpcError, endpointCount: number): boolean {
  // etcd reports this for a proposal that it could not hand to a leader within its own time limit.
  if (error.code === GrpcCode.DeadlineExceeded) return true;
  // A cancelled write may be in the log already. Go's client repeats it, and may thus write twice.
  if (error.code === GrpcCode.Canceled) return repeatablePaths().has(path);
  if (error instanceof CallError && error.unreachable) return false;
  if (error instanceof CallError && error.unprocessed) return true;
  if (isEtcdError(error, 'NotSupportedForLearner')) return endpointCount > 1;
  if (error.code !== GrpcCode.Unavailable) return false;
  return repeatablePaths().has(path) || NEVER_SENT.has(error.message);
}

/**
 * Returns the milliseconds to wait before an attempt. Attempts are numbered from 0. There is a
 * pause only after every N attempts, where N is the quorum size for the number of endpoints.
 */
export function backoffMillis(attempt: number, endpointCount: number, random: Random): number {
  const quorum = Math.floor(endpointCount / 2) + 1;
  if (attempt === 0 || attempt % quorum !== 0) return 0;
  return BACKOFF_MILLIS * (1 + BACKOFF_JITTER * (2 * random.float() - 1));
}
