import { keyText } from '../../base/bytes.js';
import { ONE_KEY } from '../../base/key-range.js';
import { KeyRangeSet } from '../../base/key-range-set.js';
import type {
  DeleteRangeRequest,
  PutRequest,
  TxnRequest,
  TxnResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { putOf } from '../../protocol/proto/requests/writes.js';
import type { MvccStore } from '../../storage/mvcc/store.js';

/** An operation that has changed keys at the source. */
export type Write = PutRequest | DeleteRangeRequest;

/** Returns the operations of a transaction that have changed keys, nested ones included. */
export function txnWrites(txn: TxnRequest, { succeeded, responses }: TxnResponse): Write[] {
  return (succeeded ? txn.success : txn.failure).flatMap(({ request }, at): Write[] => {
    const response = responses[at]?.response;
    if (request?.$case === 'requestPut') return [request.value];
    if (request?.$case === 'requestDeleteRange' && response?.$case === 'responseDeleteRange') {
      return response.value.deleted > 0 ? [request.value] : [];
    }
    const isNested = request?.$case === 'requestTxn' && response?.$case === 'responseTxn';
    return isNested ? txnWrites(request.value, response.value) : [];
  });
}

/**
 * Whether a revision of the copy consists of these writes. Its number alone does not say so: around a
 * restore of the source, the answer and the copy may have it from two histories.
 * @param revision must not be compacted
 */
export function hasWrites(store: MvccStore, revision: number, writes: readonly Write[]): boolean {
  const [first] = store.eventsFrom({ main: revision, sub: 0 }, { events: 1, bytes: 1 }).events;
  if (first?.modRevision !== revision) return false;
  const ranges = writes.map((write) => ({
    key: keyText(write.key),
    rangeEnd: 'rangeEnd' in write ? keyText(write.rangeEnd) : ONE_KEY,
  }));
  if (!new KeyRangeSet(ranges).covers(first.key, ONE_KEY)) return false;
  const puts = writes.filter((write) => 'value' in write);
  if (puts.length === 0) return first.isDelete;
  return puts.map(putOf).every(({ key, value }) => {
    const row = store.keyValueAt(keyText(key), revision);
    const stored = row && KeyValue.decode(row);
    return stored?.modRevision === revision && (value === undefined || stored.value.equals(value));
  });
}
