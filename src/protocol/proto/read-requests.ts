import { AlarmRequest, AlarmRequest_AlarmAction, TxnRequest } from './gen/etcdserverpb/rpc.js';
import { SERVICES } from './services.js';

const { auth, cluster, election, health, kv, lease, maintenance, watch } = SERVICES;

/** The methods of the Auth service that do not change who may read what. */
export const AUTH_READS = [
  auth.authStatus,
  auth.authenticate,
  auth.userGet,
  auth.userList,
  auth.roleGet,
  auth.roleList,
];

/** Methods that change nothing. */
export const READS: ReadonlySet<string> = new Set(
  [
    kv.range,
    kv.rangeStream,
    watch.watch,
    lease.leaseTimeToLive,
    lease.leaseLeases,
    cluster.memberList,
    maintenance.status,
    maintenance.hash,
    maintenance.hashKV,
    maintenance.snapshot,
    ...AUTH_READS,
    election.leader,
    election.observe,
    health.check,
    health.list,
    health.watch,
  ].map(({ path }) => path),
);

/**
 * Methods that either read or write, depending on the request. Maps each method to a function that
 * tells whether a request is read-only.
 */
export const IS_READ: ReadonlyMap<string, (request: Buffer) => boolean> = new Map([
  [kv.txn.path, (request) => changesNothing(TxnRequest.decode(request))],
  [
    maintenance.alarm.path,
    (request) => AlarmRequest.decode(request).action === AlarmRequest_AlarmAction.GET,
  ],
]);

/**
 * Methods that etcd sends through Raft although they only read, so that each call stays in the WAL
 * of every member. Their requests have nothing but the name of a user or a role; the member takes
 * the password out of a login.
 */
export const LOGGED_READS: ReadonlySet<string> = new Set(
  [maintenance.alarm, ...AUTH_READS].map(({ path }) => path),
);

/**
 * Whether etcd answers a transaction without Raft. It logs the whole of any other one, with the
 * values that it compares, even if that only nests reads, or has its put in the branch not taken.
 */
export function isUnlogged({ success = [], failure = [] }: Partial<TxnRequest>): boolean {
  return [...success, ...failure].every(({ request }) => request?.$case === 'requestRange');
}

/** Whether a dry run may send a transaction: it is not logged, and has no value in it. */
export function suitsDryRun(request: Partial<TxnRequest>): boolean {
  const { compare = [] } = request;
  return isUnlogged(request) && compare.every(({ targetUnion }) => targetUnion?.$case !== 'value');
}

/** Whether a transaction and its nested transactions only read. */
function changesNothing({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].every(({ request }) =>
    request?.$case === 'requestTxn'
      ? changesNothing(request.value)
      : request?.$case === 'requestRange',
  );
}
