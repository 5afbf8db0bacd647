import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { keyOfChecked, plainKeyLength } from '../../../protocol/proto/hot/key-value.js';
import { BboltError } from '../../../storage/bbolt/bbolt-error.js';
import type { LeafPlaces, StoredElement } from '../../../storage/bbolt/leaf.js';
import { isTombstoneKey, REVISION_KEY_BYTES } from '../../../storage/mvcc/revision-key.js';
import type { LiveKeyCount } from './live-key-count.js';

/*
 * Checks the rows of the bucket `key` in a snapshot, and counts the users' keys in them, for
 * `snapshot status` and `snapshot restore`. A snapshot can have millions of rows, so the usual row
 * is read in place in its page, without creating an object for it.
 */

/** A row's key is an 8-byte revision, `_`, an 8-byte sub-revision, and `t` if it is a deletion. */
const SEPARATOR = 0x5f;
const TOMBSTONE_MARK = 0x74;

/**
 * Validates a row of the bucket `key` and returns the user key stored in it.
 * @throws BboltError with etcd's message and the location of the row
 */
export function userKeyOf({ key, value, offset }: StoredElement, path: string): Buffer {
  const length = isTombstoneKey(key) ? REVISION_KEY_BYTES + 1 : REVISION_KEY_BYTES;
  if (key.length !== length || key[8] !== SEPARATOR) {
    throw rowError(path, offset, `cannot parse revision key: ${key.toString('hex')}`);
  }
  try {
    return keyOfChecked(value);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    const reason = `cannot unmarshal value, key: ${key.toString('hex')}: ${error.message}`;
    throw rowError(path, offset, reason);
  }
}

/** Is called with the user's key of each row, as the range `bytes[start, end)`. */
type KeyCounter = Pick<LiveKeyCount, 'put' | 'delete'>;

const NO_COUNT: KeyCounter = { put() {}, delete() {} };

/**
 * Makes the checks of {@link userKeyOf} for a leaf of the bucket `key`.
 * @throws BboltError like {@link userKeyOf}
 */
export function checkUserKeys(leaf: LeafPlaces, path: string): void {
  countUserKeys(leaf, NO_COUNT, path);
}

/**
 * Counts the user keys in a leaf of the bucket `key`, with the checks of {@link userKeyOf}.
 * @throws BboltError like {@link userKeyOf}
 */
export function countUserKeys(leaf: LeafPlaces, keys: KeyCounter, path: string): void {
  const { bytes, count, places } = leaf;
  for (let index = 0; index < count; index++) {
    const keyAt = places[2 * index] as number;
    const valueAt = places[2 * index + 1] as number;
    const end = places[2 * index + 2] as number;
    const keyBytes = valueAt - keyAt;
    const isDeletion =
      keyBytes > REVISION_KEY_BYTES && bytes[keyAt + REVISION_KEY_BYTES] === TOMBSTONE_MARK;
    const isRevision =
      keyBytes === REVISION_KEY_BYTES + (isDeletion ? 1 : 0) && bytes[keyAt + 8] === SEPARATOR;
    const length = isRevision ? plainKeyLength(bytes, valueAt, end) : -1;
    // In the usual row, the value begins with one byte of tag, one of length, and the user's key.
    // Any other row is decoded in full below, which also finds what is wrong with it.
    if (length >= 0) {
      if (isDeletion) keys.delete(bytes, valueAt + 2, valueAt + 2 + length);
      else keys.put(bytes, valueAt + 2, valueAt + 2 + length);
      continue;
    }
    const key = bytes.subarray(keyAt, valueAt);
    const value = bytes.subarray(valueAt, end);
    const offset = leaf.site.offset + keyAt;
    const userKey = userKeyOf({ key, value, isBucket: false, offset }, path);
    if (isDeletion) keys.delete(userKey);
    else keys.put(userKey);
  }
}

function rowError(file: string, offset: number, reason: string): BboltError {
  const told = `error during bucket key iteration, name: "key" err: ${reason}`;
  return new BboltError({ file, offset }, told);
}
