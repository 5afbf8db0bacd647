import { type KeyText, keyText } from '../../../base/bytes.js';
import { lowerBound } from '../../../base/sorted-keys.js';
import { etcdError } from '../../../protocol/proto/errors.js';
import type { RequestOp } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';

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

/** A set of keys given as half-open intervals, kept disjoint and sorted. */
class KeyIntervals {
  #starts: KeyText[] = [];
  #ends: KeyText[] = [];

  /** Adds the keys from `start` up to but not including `end`. */
  add(start: KeyText, end: KeyText): void {
    if (end <= start) return;
    // Merge the new interval with all intervals that touch it: those from `first` up to `last`,
    // exclusive.
    const first = lowerBound(this.#ends, start);
    let last = first;
    let mergedStart = start;
    let mergedEnd = end;
    while (last < this.#starts.length && (this.#starts[last] as KeyText) <= end) {
      mergedStart = smaller(mergedStart, this.#starts[last] as KeyText);
      mergedEnd = larger(mergedEnd, this.#ends[last] as KeyText);
      last++;
    }
    this.#starts.splice(first, last - first, mergedStart);
    this.#ends.splice(first, last - first, mergedEnd);
  }

  addAll(other: KeyIntervals): void {
    for (let i = 0; i < other.#starts.length; i++) {
      this.add(other.#starts[i] as KeyText, other.#ends[i] as KeyText);
    }
  }

  has(key: KeyText): boolean {
    // Only the first interval that ends after the key can contain it.
    let position = lowerBound(this.#ends, key);
    if (this.#ends[position] === key) {
      position++;
    }
    const start = this.#starts[position];
    return start !== undefined && start <= key;
  }
}

function smaller(a: KeyText, b: KeyText): KeyText {
  return a < b ? a : b;
}

function larger(a: KeyText, b: KeyText): KeyText {
  return a > b ? a : b;
}
