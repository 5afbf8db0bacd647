import { EMPTY_BYTES, type KeyText, keyText } from '../../../base/bytes.js';
import type { Steps } from '../../../base/steps.js';
import {
  type Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { leaseOf, valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import type { WithOnly } from '../../../protocol/proto/requests/with-only.js';
import type { IndexEntry } from '../../../storage/mvcc/key-index.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';

/** Number of keys compared per step. The number is small because their values may be large. */
const KEYS_PER_STEP = 16;

/** Stands for an absent key in a compare. */
const ABSENT: Pick<IndexEntry, 'main' | 'created' | 'version'> = {
  main: 0,
  created: 0,
  version: 0,
};

/** Whether a compare of a single key holds in the current state. */
export function evaluateCompare(reader: MvccReader, compare: Compare): boolean {
  const found = reader.lookUp(keyText(compare.key), reader.revision);
  return found === undefined ? compareAbsent(compare) : compareEntry(reader, compare, found);
}

/**
 * Whether a compare of a range holds. Every key in the range must satisfy it; an empty range is
 * treated like an absent key. Runs in short steps, because there may be any number of keys.
 */
export function* evaluateRangeCompare(reader: MvccReader, compare: Compare): Steps<boolean> {
  const rangeEnd = keyText(compare.rangeEnd);
  let isEmpty = true;
  let key: KeyText | undefined = keyText(compare.key);
  while (key !== undefined) {
    const { entries, next } = reader.selectChunk(key, rangeEnd, reader.revision, 0, KEYS_PER_STEP);
    if (!entries.every((entry) => compareEntry(reader, compare, entry))) return false;
    isEmpty &&= entries.length === 0;
    key = next;
    if (key !== undefined) yield;
  }
  return isEmpty ? compareAbsent(compare) : true;
}

/** Whether a compare holds for a key that was found in the index. */
export function compareEntry(
  reader: MvccReader,
  compare: Compare,
  entry: Omit<IndexEntry, 'key'>,
): boolean {
  return isSatisfied(compare, orderOf(reader, compare, entry));
}

/**
 * Whether a compare holds for an absent key. A compare of the value never holds, not even with
 * NOT_EQUAL. The version, the revisions and the lease of an absent key count as 0.
 */
export function compareAbsent(compare: Compare): boolean {
  return (
    compare.target !== CompareTarget.VALUE &&
    isSatisfied(compare, orderOf(undefined, compare, ABSENT))
  );
}

/**
 * Compares the stored value with the value in the request. Returns a negative number if the stored
 * value is less, 0 if they are equal, and a positive number if it is greater. If the request has no
 * value for its target, that value counts as 0 or empty. Returns 0 for an unknown target.
 */
export function orderOf(
  reader: MvccReader | undefined,
  compare: WithOnly<Compare, 'key' | 'rangeEnd' | 'target' | 'targetUnion' | 'result'>,
  stored: Pick<IndexEntry, 'main' | 'created' | 'version'> & { readonly sub?: number },
): number {
  const union = compare.targetUnion;
  switch (compare.target) {
    case CompareTarget.VERSION:
      return stored.version - (union?.$case === 'version' ? union.value : 0);
    case CompareTarget.CREATE:
      return stored.created - (union?.$case === 'createRevision' ? union.value : 0);
    case CompareTarget.MOD:
      return stored.main - (union?.$case === 'modRevision' ? union.value : 0);
    case CompareTarget.VALUE: {
      const given = union?.$case === 'value' ? union.value : EMPTY_BYTES;
      return Buffer.compare(valueBytesOf(keyValueOf(reader, stored)), given);
    }
    case CompareTarget.LEASE: {
      const given = union?.$case === 'lease' ? union.value : 0n;
      const lease = leaseOf(keyValueOf(reader, stored));
      return lease === given ? 0 : lease < given ? -1 : 1;
    }
    default:
      return 0;
  }
}

/**
 * Reads the encoded KeyValue of a key. This is needed because the index has neither value nor
 * lease. Returns an empty buffer for an absent key.
 */
function keyValueOf(
  reader: MvccReader | undefined,
  { main, sub }: { readonly main: number; readonly sub?: number },
): Buffer {
  return reader === undefined || sub === undefined ? EMPTY_BYTES : reader.fetch({ main, sub });
}

/** @param order the sign of the stored value minus the one in the request */
export function isSatisfied(compare: Compare, order: number): boolean {
  switch (compare.result) {
    case CompareResult.EQUAL:
      return order === 0;
    case CompareResult.NOT_EQUAL:
      return order !== 0;
    case CompareResult.GREATER:
      return order > 0;
    case CompareResult.LESS:
      return order < 0;
    default:
      // As in etcd, a compare with an unknown relation holds.
      return true;
  }
}
