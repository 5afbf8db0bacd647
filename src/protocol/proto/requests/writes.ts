import { EMPTY_BYTES } from '../../../base/bytes.js';
import { boundsOf, type RangeBounds } from '../../../base/range-bounds.js';
import type {
  DeleteRangeRequest,
  PutRequest,
  RequestOp,
  TxnRequest,
} from '../gen/etcdserverpb/rpc.js';
import type { WithOnly } from './with-only.js';

/*
 * What a put, a deletion or a transaction writes, for the server, the proxy and the tools that
 * interpret a log. `prevKv` plays no part: it affects only the response and the permissions that a
 * request needs.
 */

type KnownPut = WithOnly<
  PutRequest,
  'key' | 'value' | 'lease' | 'ignoreValue' | 'ignoreLease' | 'prevKv'
>;
export type KnownDeletion = WithOnly<DeleteRangeRequest, 'key' | 'rangeEnd' | 'prevKv'>;
type KnownTxn = WithOnly<TxnRequest, 'compare' | 'success' | 'failure'>;

export type Operation = NonNullable<RequestOp['request']>;

export interface Put {
  readonly kind: 'put';
  readonly key: Buffer;
  /** Undefined if the key keeps its value. */
  readonly value: Buffer | undefined;
  /** 0 for no lease; undefined if the key keeps its lease. */
  readonly lease: bigint | undefined;
  /** See {@link needsKey}. */
  readonly needsKey: boolean;
}

interface Deletion {
  readonly kind: 'delete';
  readonly range: RangeBounds;
}

export type KeyWrite = Put | Deletion;

/** Whether a put keeps the old value or lease, and so is refused unless the key exists. */
export function needsKey(request: KnownPut): boolean {
  return request.ignoreValue || request.ignoreLease;
}

export function putOf(request: KnownPut): Put {
  const { key, value, lease, ignoreValue, ignoreLease } = request;
  return {
    kind: 'put',
    key,
    value: ignoreValue ? undefined : value,
    lease: ignoreLease ? undefined : lease,
    needsKey: needsKey(request),
  };
}

export function deletionOf(request: KnownDeletion): Deletion {
  return { kind: 'delete', range: boundsOf(request) };
}

/** Returns undefined for a read or a transaction. */
export function writeOf(operation: Operation | undefined): KeyWrite | undefined {
  if (operation?.$case === 'requestPut') return putOf(operation.value);
  if (operation?.$case === 'requestDeleteRange') return deletionOf(operation.value);
  operation?.$case satisfies 'requestRange' | 'requestTxn' | undefined;
  return undefined;
}

/** Calls `visit` with an operation and with all operations in its branches. */
export function forEachOperation(
  operation: Operation | undefined,
  visit: (operation: Operation) => void,
): void {
  if (operation === undefined) return;
  visit(operation);
  if (operation.$case !== 'requestTxn') return;
  const { success, failure }: KnownTxn = operation.value;
  for (const { request } of success) forEachOperation(request, visit);
  for (const { request } of failure) forEachOperation(request, visit);
}

/** Calls `visit` with every write that an operation may make, in both branches of a transaction. */
export function forEachWrite(
  operation: Operation | undefined,
  visit: (write: KeyWrite) => void,
): void {
  forEachOperation(operation, (each) => {
    const write = writeOf(each);
    if (write !== undefined) visit(write);
  });
}

export function keysOf(write: KeyWrite): RangeBounds {
  return write.kind === 'put' ? boundsOf({ key: write.key, rangeEnd: EMPTY_BYTES }) : write.range;
}
