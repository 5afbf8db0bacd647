import { EMPTY_BYTES } from '../../../base/bytes.js';
import { boundsOf, type RangeBounds } from '../../../base/range-bounds.js';
import type {
  DeleteRangeRequest,
  PutRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { forEachOperation, type Operation } from './logged-request.js';

/*
 * The one place that says what each field of a put or a deletion means. All tools that interpret a
 * log ask here, and none reads the fields itself. So if etcd adds a field, only this file must
 * learn it.
 */

/**
 * The type of a request if it has no other fields than the listed ones, and otherwise `never`. So
 * when a message gets a new field, the functions below stop compiling until the field is handled.
 */
type WithOnly<Request, Fields extends keyof Request> = [keyof Request] extends [Fields]
  ? Request
  : never;

export interface Put {
  readonly kind: 'put';
  readonly key: Buffer;
  /** Undefined if the key keeps its value. */
  readonly value: Buffer | undefined;
  /** 0 for no lease; undefined if the key keeps its lease. */
  readonly lease: bigint | undefined;
  /** Whether the put keeps the old value or lease, and so is refused unless the key exists. */
  readonly needsKey: boolean;
}

interface Deletion {
  readonly kind: 'delete';
  readonly range: RangeBounds;
}

export type KeyWrite = Put | Deletion;

/**
 * Says what a put writes. `prevKv` is ignored: it affects only the response and the permissions
 * that the request needs, and the server's own code checks these.
 */
export function putOf(
  request: WithOnly<
    PutRequest,
    'key' | 'value' | 'lease' | 'ignoreValue' | 'ignoreLease' | 'prevKv'
  >,
): Put {
  const { key, value, lease, ignoreValue, ignoreLease } = request;
  return {
    kind: 'put',
    key,
    value: ignoreValue ? undefined : value,
    lease: ignoreLease ? undefined : lease,
    needsKey: ignoreValue || ignoreLease,
  };
}

/** Says what a deletion removes. `prevKv` is ignored, as in {@link putOf}. */
function deletionOf(
  request: WithOnly<DeleteRangeRequest, 'key' | 'rangeEnd' | 'prevKv'>,
): Deletion {
  return { kind: 'delete', range: boundsOf(request) };
}

/** Returns undefined for a read or a transaction. */
export function writeOf(operation: Operation | undefined): KeyWrite | undefined {
  if (operation?.$case === 'requestPut') return putOf(operation.value);
  return operation?.$case === 'requestDeleteRange' ? deletionOf(operation.value) : undefined;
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
