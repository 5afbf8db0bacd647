import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import {
  AlarmRequest,
  AlarmRequest_AlarmAction,
  TxnRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';

const { auth, cluster, election, health, kv, lease, maintenance, watch } = SERVICES;

/** Methods that change nothing. */
const READS: ReadonlySet<string> = new Set(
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
const IS_READ: ReadonlyMap<string, (request: Buffer) => boolean> = new Map([
  [kv.txn.path, (request) => changesNothing(TxnRequest.decode(request))],
  [
    maintenance.alarm.path,
    (request) => AlarmRequest.decode(request).action === AlarmRequest_AlarmAction.GET,
  ],
]);

/**
 * Wraps methods so that all requests that would change something are refused.
 * @param reason the message of the error, which clients show to their users
 */
export function refuseWrites(methods: readonly RpcMethod[], reason: string): RpcMethod[] {
  return methods.map((method): RpcMethod => {
    const { path } = method;
    if (READS.has(path)) return method;
    const refusal = () => new RpcError(GrpcCode.FailedPrecondition, reason);
    if (method.kind !== 'unary') {
      return { path, kind: method.kind, handle: (stream) => stream.end(refusal()) };
    }
    const isRead = IS_READ.get(path);
    const answer = method.handle;
    return {
      path,
      kind: 'unary',
      handle(request, context) {
        if (isRead !== undefined && passes(isRead, request)) return answer(request, context);
        return Promise.reject(refusal());
      },
    };
  });
}

/** Whether a transaction and its nested transactions only read. */
function changesNothing({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].every(({ request }) =>
    request?.$case === 'requestTxn'
      ? changesNothing(request.value)
      : request?.$case === 'requestRange',
  );
}

/**
 * Whether a request is allowed. Malformed requests are allowed, because the service refuses them
 * anyway.
 */
function passes(isRead: (request: Buffer) => boolean, request: Buffer): boolean {
  try {
    return isRead(request);
  } catch (error) {
    if (error instanceof DecodeError) return true;
    throw error;
  }
}
