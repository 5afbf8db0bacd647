import { AlarmRequest, AlarmRequest_AlarmAction, TxnRequest } from './gen/etcdserverpb/rpc.js';
import { SERVICES } from './services.js';

const { auth, cluster, election, health, kv, lease, maintenance, watch } = SERVICES;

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
    auth.authStatus,
    auth.authenticate,
    auth.userGet,
    auth.userList,
    auth.roleGet,
    auth.roleList,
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

/** Whether a transaction and its nested transactions only read. */
function changesNothing({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].every(({ request }) =>
    request?.$case === 'requestTxn'
      ? changesNothing(request.value)
      : request?.$case === 'requestRange',
  );
}
