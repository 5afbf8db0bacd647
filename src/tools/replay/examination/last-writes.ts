import { type KeyText, keyText } from '../../../base/bytes.js';
import { crc32c } from '../../../base/crc32c.js';
import type { RangeBounds } from '../../../base/range-bounds.js';
import { isOneKey, isWithin } from '../../../base/range-bounds.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { SortedRows } from '../../../storage/backend/sorted-rows.js';
import { demandedRevision, MAX_KEYS } from '../outcomes/known-keys.js';
import { type LoggedRequest, type Operation, operationOf } from '../outcomes/logged-request.js';
import type { Bounds, Maybe, Outcome } from '../outcomes/outcome.js';
import { Fingerprints } from '../outcomes/revision-traces.js';
import { writeOf } from '../outcomes/writes.js';

/** Maximum number of writes that are kept of one key, and of deleted ranges: the latest ones. */
const MAX_WRITES = 16;
const MAX_RANGES = 100;

export interface LoggedWrite {
  readonly index: number;
  readonly isMade: Maybe;
  /** The revision after the request. */
  readonly revision: Bounds;
  /** Undefined for a deletion. */
  readonly print?: number;
  /** Undefined if the key keeps its lease. */
  readonly lease?: bigint | undefined;
  /** The mod revision that the key would have needed, if the request failed only for that. */
  readonly demanded?: number | undefined;
}

/** For each key, the last write of a log that was made for certain, and those that follow it. */
export class LastWrites {
  readonly keys = new SortedRows<LoggedWrite[]>();
  /** The last grant or revocation of each lease. `seconds` is undefined for a revocation. */
  readonly leases = new Map<bigint, LoggedWrite & { readonly seconds: number | undefined }>();
  readonly puts = new Fingerprints();
  readonly #ranges: (readonly [RangeBounds, LoggedWrite])[] = [];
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

  /** Whether some request puts this value and lease. */
  isLogged(stored: KeyValue): boolean {
    return this.puts.has(printOf(stored)) || this.puts.has(crc32c(stored.key));
  }

  of(key: KeyText): readonly LoggedWrite[] {
    const own = this.keys.get(key);
    if (own !== undefined || this.keys.size === MAX_KEYS) return own ?? [];
    return this.#ranges.filter(([range]) => isWithin(key, range)).map(([, write]) => write);
  }

  /** Whether a write can have left a key as it is stored, or absent. */
  explains({ index, print, lease }: LoggedWrite, stored: KeyValue | undefined): boolean {
    if (stored !== undefined) return print === printOf(stored) || print === crc32c(stored.key);
    return print === undefined || (this.#revoked.get(lease) ?? 0) > index;
  }

  #add(operation: Operation | undefined, write: LoggedWrite, succeeded?: boolean): void {
    // Spreading the write would take most of the time.
    const { index, isMade, revision, demanded } = write;
    const made = writeOf(operation);
    if (made?.kind === 'put') {
      const { key, value, lease } = made;
      const print =
        value === undefined || lease === undefined ? crc32c(key) : printOf({ key, value, lease });
      this.puts.add(print);
      this.#push(keyText(key), {
        index,
        isMade,
        revision,
        demanded,
        print,
        lease,
      });
    } else if (made !== undefined) {
      const { range } = made;
      if (isOneKey(range)) this.#push(range.start, write);
      else if (isMade !== false) this.#delete(range, { index, isMade, revision });
    } else if (operation?.$case === 'requestTxn') {
      const { compare, success, failure } = operation.value;
      const only = compare.length === 1 && succeeded === false ? compare[0] : undefined;
      for (const branch of [success, failure]) {
        const isTaken = succeeded === undefined ? undefined : succeeded === (branch === success);
        for (const { request } of branch) {
          const isOwn =
            request?.$case !== 'requestTxn' && request && only?.key.equals(request.value.key);
          const demanded = only && isOwn ? demandedRevision(only) : undefined;
          this.#add(request, { index, isMade: isMade !== false && isTaken, revision, demanded });
        }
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
    // The range stands for its keys, so that the next one need not pass them again.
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

function printOf({ key, value, lease }: Pick<KeyValue, 'key' | 'value' | 'lease'>): number {
  const seed = lease === 0n ? 1 : Number(BigInt.asUintN(32, lease ^ (lease >> 32n)));
  return crc32c(value, crc32c(key, seed));
}
