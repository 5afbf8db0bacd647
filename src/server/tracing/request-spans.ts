import { isReadOnlyTxn } from '../../member/apply/kv/is-read-only.js';
import {
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeRequest,
  checkRangeStreamRequest,
  checkTxnRequest,
} from '../../member/apply/kv/validate.js';
import {
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseKeepAliveRequest,
  LeaseRevokeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  TxnRequest,
  type WatchCreateRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';

/** Name and attributes of a request's span, as in etcd. */
export interface RequestSpan {
  readonly name: string;
  readonly attributes: Readonly<Record<string, string | number | boolean>>;
}

/** Reads a request. Throws if the request is malformed or invalid; such a request gets no span. */
export type ReadRequestSpan = (request: Buffer) => RequestSpan;

const { kv, lease } = SERVICES;

/** The methods whose requests get a span. Watch requests are read by {@link watchSpan}. */
export const REQUEST_SPANS: ReadonlyMap<string, ReadRequestSpan> = new Map([
  [
    kv.range.path,
    (bytes) => {
      const request = RangeRequest.decode(bytes);
      checkRangeRequest(request);
      const attributes = { ...rangeAttributes(request), keys_only: request.keysOnly };
      return { name: 'range', attributes };
    },
  ],
  [
    kv.rangeStream.path,
    (bytes) => {
      const request = RangeRequest.decode(bytes);
      checkRangeStreamRequest(request);
      return { name: 'range_streaming', attributes: rangeAttributes(request) };
    },
  ],
  [
    kv.put.path,
    (bytes) => {
      const request = PutRequest.decode(bytes);
      checkPutRequest(request);
      return { name: 'put', attributes: { key: text(request.key) } };
    },
  ],
  [
    kv.deleteRange.path,
    (bytes) => {
      const request = DeleteRangeRequest.decode(bytes);
      checkDeleteRangeRequest(request);
      const { key, rangeEnd } = request;
      return {
        name: 'delete_range',
        attributes: { range_begin: text(key), range_end: text(rangeEnd) },
      };
    },
  ],
  [
    kv.txn.path,
    (bytes) => {
      const request = TxnRequest.decode(bytes);
      checkTxnRequest(request, Number.POSITIVE_INFINITY);
      return { name: 'txn', attributes: txnAttributes(request) };
    },
  ],
  [
    kv.compact.path,
    (bytes) => {
      const { physical, revision } = CompactionRequest.decode(bytes);
      return { name: 'compact', attributes: { is_physical: physical, rev: revision } };
    },
  ],
  [
    lease.leaseGrant.path,
    (bytes) => {
      const { ID, TTL } = LeaseGrantRequest.decode(bytes);
      // Without an id in the request, the server chooses one later.
      const id = ID === 0n ? {} : { id: whole(ID) };
      return { name: 'lease_grant', attributes: { ...id, ttl: TTL } };
    },
  ],
  [
    lease.leaseRevoke.path,
    (bytes) => ({
      name: 'lease_revoke',
      attributes: { id: whole(LeaseRevokeRequest.decode(bytes).ID) },
    }),
  ],
  [
    lease.leaseKeepAlive.path,
    (bytes) => ({
      name: 'lease_renew',
      attributes: { id: whole(LeaseKeepAliveRequest.decode(bytes).ID) },
    }),
  ],
] satisfies [string, ReadRequestSpan][]);

/** Describes the span of a watcher. */
export function watchSpan(request: WatchCreateRequest): RequestSpan {
  return {
    name: 'watch',
    attributes: {
      key: text(request.key),
      range_end: text(request.rangeEnd),
      start_rev: request.startRevision,
      progress_notify: request.progressNotify,
      prev_kv: request.prevKv,
      fragment: request.fragment,
    },
  };
}

function rangeAttributes(request: RangeRequest) {
  return {
    range_begin: text(request.key),
    range_end: text(request.rangeEnd),
    rev: request.revision,
    limit: request.limit,
    count_only: request.countOnly,
  };
}

function txnAttributes(request: TxnRequest): RequestSpan['attributes'] {
  const { compare, success, failure } = request;
  const [first] = success;
  const put = success.find(({ request: operation }) => operation?.$case === 'requestPut')?.request;
  return {
    compare_first_key: firstText(compare.map(({ key }) => key)),
    success_first_key: firstText(success.map(keyOf)),
    success_first_type: first?.request === undefined ? '' : TYPES[first.request.$case],
    success_first_lease: put?.$case === 'requestPut' ? whole(put.value.lease) : -1,
    compare_len: compare.length,
    success_len: success.length,
    failure_len: failure.length,
    read_only: isReadOnlyTxn(request),
  };
}

const TYPES: Readonly<Record<NonNullable<RequestOp['request']>['$case'], string>> = {
  requestRange: 'range',
  requestPut: 'put',
  requestDeleteRange: 'delete_range',
  requestTxn: 'txn',
};

function keyOf({ request }: RequestOp): Uint8Array | undefined {
  return request === undefined || request.$case === 'requestTxn' ? undefined : request.value.key;
}

function firstText(keys: readonly (Uint8Array | undefined)[]): string {
  const key = keys.find((candidate) => candidate !== undefined && candidate.length > 0);
  return key === undefined ? '' : text(key);
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

/**
 * Converts a 64-bit number to an attribute. Numbers that JavaScript cannot represent exactly, such
 * as most lease ids, are written as text.
 */
function whole(value: bigint): number | string {
  return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
}
