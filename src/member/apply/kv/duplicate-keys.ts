import { type KeyText, keyText } from '../../../base/bytes.js';
import { etcdError } from '../../../protocol/proto/errors.js';
import type { RequestOp } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyIntervals } from './key-intervals.js';

/** The keys that a branch puts and deletes, including those of its nested transactions. */
interface Changes {
  readonly puts: Set<KeyText>;
  readonly deletes: KeyIntervals;
}

/**
 * Refuses a branch that puts a key twice, or both puts and deletes it.
 *
 * As in etcd, the result depends on the order of nested transactions: a key may be put in one
 * nested transaction and deleted in a later one, but not the other way round. An open-ended
 * deletion (all keys from a start key on) is treated as an empty range, so it is accepted together
 * with any put.
 *
 * @throws EtcdError DuplicateKey
 */
export function checkDuplicateKeys(operations: readonly RequestOp[]): void {
  // Most branches have only one operation.
  if (operations.length < 2 && operations[0]?.request?.$case !== 'requestTxn') return;
  changesOf(operations);
}

function changesOf(operations: readonly RequestOp[]): Changes {
  const puts = new Set<KeyText>();
  const deletes = deletesOf(operations);
  for (const { request } of operations) {
    if (request?.$case !== 'requestTxn') continue;
    const success = changesOf(request.value.success);
    const failure = changesOf(request.value.failure);
    for (const key of success.puts) {
      addPut(puts, deletes, key);
    }
    for (const key of failure.puts) {
      // Only one of the two branches will run, so both may put the same key.
      if (!success.puts.has(key)) {
        addPut(puts, deletes, key);
      }
    }
    deletes.addAll(success.deletes);
    deletes.addAll(failure.deletes);
  }
  for (const { request } of operations) {
    if (request?.$case === 'requestPut') {
      addPut(puts, deletes, keyText(request.value.key));
    }
  }
  return { puts, deletes };
}

function addPut(puts: Set<KeyText>, deletes: KeyIntervals, key: KeyText): void {
  if (puts.has(key) || deletes.has(key)) throw etcdError('DuplicateKey');
  puts.add(key);
}

function deletesOf(operations: readonly RequestOp[]): KeyIntervals {
  const deletes = new KeyIntervals();
  for (const { request } of operations) {
    if (request?.$case === 'requestDeleteRange') {
      const key = keyText(request.value.key);
      const rangeEnd = keyText(request.value.rangeEnd);
      // The range end `\0` does not mean "all keys from the start key on" here: it is compared like
      // any other key, which makes the interval empty.
      deletes.add(key, rangeEnd === '' ? `${key}\0` : rangeEnd);
    }
  }
  return deletes;
}
