import { EMPTY_BYTES, keyBytes } from '../../base/bytes.js';
import { deletionOf, type KeyWrite, putOf } from '../../protocol/proto/requests/writes.js';
import {
  bytesOf,
  type DecodedMessage,
  messageOf,
  numberOf,
} from '../../protocol/proto/text/message-schema.js';

/*
 * Finds the puts and deletions in a decoded request, at any depth of a transaction. Searches in a
 * log use this to match keys and values, and to print only a part of a transaction.
 */

const PUTS = new Set(['put', 'request_put']);
const DELETES = new Set(['delete_range', 'request_delete_range']);
/**
 * The fields that list the operations of a transaction, or the changes that a standby has copied.
 */
const OPERATIONS = new Set(['success', 'failure', 'rows']);
const FIRST_BYTE = Buffer.of(0);

/** The keys that one operation writes. */
export interface WrittenKeys {
  readonly isDelete: boolean;
  readonly key: Buffer;
  /** Exclusive end of the written range; undefined if the range has no upper bound. */
  readonly end: Buffer | undefined;
  /** The new value; empty for a deletion. */
  readonly value: Buffer;
}

/**
 * Yields the writes of a request. For a transaction these are the writes of both branches, although
 * only one branch is executed.
 */
export function* writtenKeys(request: DecodedMessage): Generator<WrittenKeys> {
  for (const [name, values] of request.values) {
    for (const value of values) {
      if (typeof value !== 'object' || Buffer.isBuffer(value)) continue;
      const isDelete = DELETES.has(name);
      if (isDelete || PUTS.has(name)) yield writtenKeysOf(writeIn(value, isDelete));
      else yield* writtenKeys(value);
    }
  }
}

/**
 * Returns a transaction with only the branch that was executed.
 * @param succeeded whether its comparisons held. If that is unknown, both branches stay.
 */
export function withBranch(
  request: DecodedMessage,
  succeeded: boolean | undefined,
): DecodedMessage {
  const txn = messageOf(request, 'txn');
  if (txn === undefined || succeeded === undefined) return request;
  const values = new Map(txn.values);
  values.delete(succeeded ? 'failure' : 'success');
  return { ...request, values: new Map(request.values).set('txn', [{ ...txn, values }]) };
}

/** Returns a request without the operations that make no wanted write. Comparisons are kept. */
export function withWrites(
  message: DecodedMessage,
  isWanted: (write: WrittenKeys) => boolean,
): DecodedMessage {
  const fields = [...message.values].map(([name, values]) => {
    const kept = values.flatMap((value): typeof values => {
      if (typeof value !== 'object' || Buffer.isBuffer(value)) return [value];
      const isLeftOut = OPERATIONS.has(name) && ![...writtenKeys(value)].some(isWanted);
      // In a standby's request, the field `rows` holds a message that again has a field `rows`,
      // with the copied changes. The outer field is only a wrapper and always stays. Only the items
      // of the inner one are filtered.
      const isList = name === 'rows' && value.values.has('rows');
      return isLeftOut && !isList ? [] : [withWrites(value, isWanted)];
    });
    return [name, kept] as const;
  });
  return { ...message, values: new Map(fields.filter(([, kept]) => kept.length > 0)) };
}

export function oneKey(key: Buffer): Pick<WrittenKeys, 'key' | 'end'> {
  return { key, end: Buffer.concat([key, FIRST_BYTE]) };
}

export function deletedKey(key: Buffer): WrittenKeys {
  return { ...oneKey(key), isDelete: true, value: EMPTY_BYTES };
}

export function writtenKeysOf(write: KeyWrite): WrittenKeys {
  if (write.kind === 'put') {
    return { isDelete: false, ...oneKey(write.key), value: write.value ?? EMPTY_BYTES };
  }
  const { start, end } = write.range;
  const endBytes = end === undefined ? undefined : keyBytes(end);
  return { isDelete: true, key: keyBytes(start), end: endBytes, value: EMPTY_BYTES };
}

/** Converts a put or a deletion from the form in which it is printed. */
function writeIn(message: DecodedMessage, isDelete: boolean): KeyWrite {
  const isSet = (name: string): boolean => message.values.get(name)?.[0] === true;
  const key = bytesOf(message, 'key');
  const prevKv = isSet('prev_kv');
  if (isDelete) return deletionOf({ key, prevKv, rangeEnd: bytesOf(message, 'range_end') });
  return putOf({
    key,
    prevKv,
    value: bytesOf(message, 'value'),
    lease: numberOf(message, 'lease'),
    ignoreValue: isSet('ignore_value'),
    ignoreLease: isSet('ignore_lease'),
  });
}
