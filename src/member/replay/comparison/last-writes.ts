import { type KeyText, keyText } from '../../../base/bytes.js';
import { crc32c } from '../../../base/crc32c.js';
import type { RangeBounds } from '../../../base/range-bounds.js';
import { isOneKey, isWithin } from '../../../base/range-bounds.js';
import type { TxnRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { type Operation, writeOf } from '../../../protocol/proto/requests/writes.js';
import { SortedRows } from '../../../storage/backend/sorted-rows.js';
import { demandedRevision, MAX_KEYS } from '../outcomes/known-keys.js';
import { type LoggedRequest, operationOf } from '../outcomes/logged-request.js';
import type { Bounds, Maybe, Outcome } from '../outcomes/outcome.js';
import { Fingerprints } from '../outcomes/revision-traces.js';

/** Only the latest writes of each key are kept, and only the latest deletions of ranges. */
const MAX_WRITES = 16;
const MAX_RANGES = 100;
/**
 * `hasFlippedBit` ignores values of fewer bytes. Short values, such as counters, often differ in
 * one bit just because a client wrote them so.
 */
const MIN_FLIPPED_BYTES = 8;
/** The polynomial of CRC-32C, with its bits reversed. */
const CRC_POLYNOMIAL = 0x82f63b78;

/** A put or a deletion that a request in the log has made, or may have made. */
export interface LoggedWrite {
  readonly index: number;
  readonly isMade: Maybe;
  /** The revision after the request. */
  readonly revision: Bounds;
  /**
   * For a put, a checksum of its key, value and lease, or of the key alone if the put keeps the old
   * value or lease. Undefined for a deletion.
   */
  readonly checksum?: number;
  /** Undefined if the key keeps its lease. */
  readonly lease?: bigint | undefined;
  /**
   * Set if the write was not made because the only condition of its transaction failed, and that
   * condition was "this key has mod revision N". This is N.
   */
  readonly demanded?: number | undefined;
  /** Whether the write was not made because a condition of its transaction failed. */
  readonly hasFailedCondition?: boolean | undefined;
}

/**
 * Collects from a log what each key should look like in the end, so that `compare-with-outcomes.ts`
 * can compare a database with it. For each key it keeps the last write that was made for certain,
 * and the later ones that failed or whose outcome is unknown.
 */
export class LastWrites {
  readonly keys = new SortedRows<LoggedWrite[]>();
  /** The last grant or revocation of each lease. `seconds` is undefined for a revocation. */
  readonly leases = new Map<bigint, LoggedWrite & { readonly seconds: number | undefined }>();
  /** The checksums of all puts in the log, whatever became of them. */
  readonly puts = new Fingerprints();
  readonly #ranges: (readonly [RangeBounds, LoggedWrite])[] = [];
  /**
   * The entry that last revoked each lease. Under `undefined` is the last revocation of any lease.
   */
  readonly #revoked = new Map<bigint | undefined, number>();

  take(index: number, logged: LoggedRequest, outcome: Outcome, revision: Bounds): void {
    const { kind, succeeded } = outcome;
    const isMade = kind === 'unknown' && succeeded === undefined ? undefined : kind !== 'refused';
    const write = { index, isMade, revision };
    if ((logged.kind === 'leaseGrant' || logged.kind === 'leaseRevoke') && isMade !== false) {
      const { ID } = logged.request;
      const seconds = logged.kind === 'leaseGrant' ? logged.request.TTL : undefined;
      this.leases.set(ID, { ...write, seconds });
      if (seconds === undefined) this.#revoked.set(ID, index).set(undefined, index);
    }
    this.#add(operationOf(logged), write, succeeded);
  }

  /** Whether some request in the log puts this key with this value and lease. */
  isLogged(stored: KeyValue): boolean {
    return this.puts.has(checksumOf(stored)) || this.puts.has(crc32c(stored.key));
  }

  /**
   * Returns the last writes of a key, oldest first. They may be deletions of ranges that include
   * it.
   */
  of(key: KeyText): readonly LoggedWrite[] {
    const own = this.keys.get(key);
    if (own !== undefined || this.keys.size === MAX_KEYS) return own ?? [];
    return this.#ranges.filter(([range]) => isWithin(key, range)).map(([, write]) => write);
  }

  /** Whether a write can have left a key as it is stored, or absent. */
  explains({ index, checksum, lease }: LoggedWrite, stored: KeyValue | undefined): boolean {
    if (stored !== undefined)
      return checksum === checksumOf(stored) || checksum === crc32c(stored.key);
    return checksum === undefined || (this.#revoked.get(lease) ?? 0) > index;
  }

  #add(operation: Operation | undefined, write: LoggedWrite, succeeded?: boolean): void {
    // The fields are copied one by one, because `...write` took most of the time of a comparison.
    const { index, isMade, revision, demanded, hasFailedCondition } = write;
    const made = writeOf(operation);
    if (made?.kind === 'put') {
      const { key, value, lease } = made;
      const checksum =
        value === undefined || lease === undefined
          ? crc32c(key)
          : checksumOf({ key, value, lease });
      this.puts.add(checksum);
      this.#push(keyText(key), {
        index,
        isMade,
        revision,
        demanded,
        hasFailedCondition,
        checksum,
        lease,
      });
    } else if (made !== undefined) {
      const { range } = made;
      if (isOneKey(range)) this.#push(range.start, write);
      else if (isMade !== false) this.#delete(range, { index, isMade, revision });
    } else if (operation?.$case === 'requestTxn')
      this.#addBranches(operation.value, write, succeeded);
  }

  /** Adds the writes of both branches. Those of the branch that was not taken count as not made. */
  #addBranches(
    { compare, success, failure }: TxnRequest,
    { index, isMade, revision }: LoggedWrite,
    succeeded: boolean | undefined,
  ): void {
    // If the transaction's only condition failed, the revision that it demanded is recorded with
    // the write of the same key. The comparison can then check whether the condition really had to
    // fail.
    const only = compare.length === 1 && succeeded === false ? compare[0] : undefined;
    for (const branch of [success, failure]) {
      const isTaken = succeeded === undefined ? undefined : succeeded === (branch === success);
      const hasFailedCondition = isMade !== false && succeeded === false && branch === success;
      for (const { request } of branch) {
        const isOwn =
          request?.$case !== 'requestTxn' && request && only?.key.equals(request.value.key);
        const demanded = only && isOwn ? demandedRevision(only) : undefined;
        this.#add(request, {
          index,
          isMade: isMade !== false && isTaken,
          revision,
          demanded,
          hasFailedCondition,
        });
      }
    }
  }

  #delete(range: RangeBounds, write: LoggedWrite): void {
    if (this.#ranges.push([range, write]) > MAX_RANGES) this.#ranges.shift();
    const found: KeyText[] = [];
    const cursor = this.keys.cursor(range.start);
    for (; cursor.key !== undefined && isWithin(cursor.key, range); cursor.advance()) {
      found.push(cursor.key);
    }
    // After a certain deletion, the entry in `#ranges` replaces those of the keys. A later deletion
    // of the same range then need not visit them again.
    const drops = write.isMade && this.keys.size < MAX_KEYS;
    for (const key of found) {
      if (drops) this.keys.delete(key);
      else this.#push(key, write);
    }
  }

  #push(key: KeyText, write: LoggedWrite): void {
    if (this.keys.size === MAX_KEYS && this.keys.get(key) === undefined) return;
    this.keys.set(key, write.isMade ? [write] : [...this.of(key).slice(1 - MAX_WRITES), write]);
  }
}

/**
 * Whether a stored value is that of a put with one bit flipped. The checksums tell that without the
 * put's value: a flipped bit changes a CRC by a pattern that depends only on the bit's distance from
 * the end, and each step of the CRC's shift register gives the pattern of the next bit.
 */
export function hasFlippedBit({ checksum }: LoggedWrite, stored: KeyValue): boolean {
  if (checksum === undefined || stored.value.length < MIN_FLIPPED_BYTES) return false;
  const difference = checksum ^ checksumOf(stored);
  let pattern = 1;
  for (let bit = 0; bit < 8 * stored.value.length; bit++) {
    pattern = (pattern >>> 1) ^ (pattern & 1 ? CRC_POLYNOMIAL : 0);
    if (pattern === difference) return true;
  }
  return false;
}

function checksumOf({ key, value, lease }: Pick<KeyValue, 'key' | 'value' | 'lease'>): number {
  const seed = lease === 0n ? 1 : Number(BigInt.asUintN(32, lease ^ (lease >> 32n)));
  return crc32c(value, crc32c(key, seed));
}
