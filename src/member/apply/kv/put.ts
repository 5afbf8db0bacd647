import { keyText } from '../../../base/bytes.js';
import { etcdError } from '../../../protocol/proto/errors.js';
import type { PutRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { leaseOf, valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import { needsKey, putOf } from '../../../protocol/proto/requests/writes.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';
import type { MvccStore } from '../../../storage/mvcc/store.js';
import type { WriteTransaction } from '../../../storage/mvcc/write-transaction.js';

export interface PutResult {
  /** The revision of the put. */
  readonly revision: number;
  /** The encoded KeyValue that the put replaced, if `prevKv` was requested and the key existed. */
  readonly previous: Buffer | undefined;
}

/**
 * Applies a put.
 * @throws EtcdError LeaseNotFound, KeyNotFound; the state is unchanged then
 */
export function applyPut(store: MvccStore, request: PutRequest): PutResult {
  checkPut(store, request);
  const transaction = store.write();
  const result = executePut(transaction, request);
  transaction.end();
  return result;
}

/**
 * Checks that the lease of a put exists, and that the key exists if the put keeps its value or
 * lease.
 * @throws EtcdError LeaseNotFound, KeyNotFound
 */
export function checkPut(store: MvccStore, request: PutRequest): void {
  if (request.lease !== 0n && !store.hasLease(request.lease)) throw etcdError('LeaseNotFound');
  if (needsKey(request)) {
    const { reader } = store;
    if (reader.lookUp(keyText(request.key), reader.revision) === undefined) {
      throw etcdError('KeyNotFound');
    }
  }
}

/** Writes a put that has passed {@link checkPut}. */
export function executePut(transaction: WriteTransaction, request: PutRequest): PutResult {
  const { key, prevKv } = request;
  let { value, lease } = request;
  let previous: Buffer | undefined;
  if (prevKv || needsKey(request)) {
    previous = fetchNow(transaction, key);
    transaction.countRead(1);
  }
  if (needsKey(request)) {
    if (previous === undefined) throw etcdError('KeyNotFound');
    const put = putOf(request);
    value = put.value ?? valueBytesOf(previous);
    lease = put.lease ?? leaseOf(previous);
  }
  const revision = transaction.put(key, value, lease);
  return { revision, previous: prevKv ? previous : undefined };
}

function fetchNow(reader: MvccReader, key: Buffer): Buffer | undefined {
  const found = reader.lookUp(keyText(key), reader.revision);
  return found === undefined ? undefined : reader.fetch(found);
}
