import { type KeyText, keyText } from '../../../base/bytes.js';
import {
  type Compare,
  Compare_CompareResult as CompareResult,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';

/** What is known about a key from the log. */
interface KnownKey {
  readonly exists: boolean;
  /** A lower bound for the mod revision of the key. */
  readonly lowest: number;
  readonly lease: bigint;
}

/**
 * Tracks the keys of the cluster that wrote a log, to work out the results of its transactions'
 * comparisons. A log contains no revisions, but most transactions compare with the revision that
 * their client has read.
 */
export class KnownKeys {
  readonly #keys = new Map<KeyText, KnownKey>();
  readonly #revokedLeases = new Set<bigint>();
  /** A lower bound for the current revision. */
  #revision = 0;

  put(key: Buffer, lease: bigint): void {
    this.#keys.set(keyText(key), { exists: true, lowest: this.#revision + 1, lease });
  }

  /** Notes that a key exists, without assuming that it was changed just now. */
  exists(key: Buffer, lease: bigint): void {
    const lowest = this.#keys.get(keyText(key))?.lowest ?? 0;
    this.#keys.set(keyText(key), { exists: true, lowest, lease });
  }

  delete(key: Buffer, rangeEnd: Buffer): void {
    if (rangeEnd.length > 0) this.#keys.clear();
    else this.#keys.set(keyText(key), { exists: false, lowest: 0, lease: 0n });
  }

  forget(key: Buffer): void {
    this.#keys.delete(keyText(key));
  }

  revoke(lease: bigint): void {
    this.#revokedLeases.add(lease);
  }

  /** Notes that a client has seen a revision. */
  sawRevision(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /** Returns the result that a comparison had; undefined if the log does not reveal it. */
  resultOf(compare: Compare): boolean | undefined {
    const { key, rangeEnd, result, targetUnion } = compare;
    const known = this.#keys.get(keyText(key));
    if (known === undefined || rangeEnd.length > 0) return undefined;
    const exists = known.exists && !this.#revokedLeases.has(known.lease);
    if (asksIfMissing(compare)) return !exists;
    if (targetUnion?.$case !== 'modRevision' || result !== CompareResult.EQUAL) return undefined;
    return exists && targetUnion.value >= known.lowest ? undefined : false;
  }
}

/** Whether a comparison tests for a missing key. */
export function asksIfMissing({ result, targetUnion }: Compare): boolean {
  if (result !== CompareResult.EQUAL || targetUnion === undefined) return false;
  const { $case, value } = targetUnion;
  return $case !== 'value' && $case !== 'lease' && value === 0;
}
