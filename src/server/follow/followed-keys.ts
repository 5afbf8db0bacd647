import { type KeyText, keyBytes, keyText, startsWith } from '../../base/bytes.js';
import { FROM_KEY, ONE_KEY, prefixRange } from '../../base/key-range.js';
import { type KeyRange, KeyRangeSet } from '../../base/key-range-set.js';
import { shownKey } from '../../base/shown-key.js';

/** Under this prefix, promoted clusters record at the source which keys they took over. */
export const CLAIM_PREFIX: KeyText = 'etcdkit/promoted/';
const CLAIMS = rangeOf(keyBytes(CLAIM_PREFIX));

/**
 * Kubernetes' apiserver coordinates compactions through this key in each of its clusters. It is
 * copied and forwarded with any prefix, but it also stays in use at the source.
 */
const COMPACTION_KEY: KeyText = 'compact_rev_key';

/** The keys that a cluster follows. */
export class FollowedKeys {
  /** Empty: all keys. */
  readonly prefixes: readonly Buffer[];
  /** The keys that a promotion takes away from the source, in ascending order. */
  readonly moved: readonly KeyRange[];
  /** {@link moved}, and the key that both clusters keep. */
  readonly copied: readonly KeyRange[];
  readonly #moved: KeyRangeSet;
  readonly #writable: KeyRangeSet;

  /** @param prefixes in ascending order; none may begin with another */
  constructor(prefixes: readonly Buffer[]) {
    const ranges = (prefixes.length === 0 ? [Buffer.alloc(0)] : prefixes).map(rangeOf);
    const shared = { key: COMPACTION_KEY, rangeEnd: `${COMPACTION_KEY}\0` };
    this.prefixes = prefixes;
    this.moved = ranges.flatMap(withoutClaims);
    this.#moved = new KeyRangeSet(this.moved);
    this.copied = this.isMoved(COMPACTION_KEY) ? this.moved : [...this.moved, shared];
    this.#writable = new KeyRangeSet([...ranges, shared]);
  }

  isMoved(key: KeyText): boolean {
    return this.#moved.covers(key, ONE_KEY);
  }

  isCopied(key: KeyText): boolean {
    return key === COMPACTION_KEY || this.isMoved(key);
  }

  /** Whether a write that names this key or range may be forwarded. */
  isWritable(key: Buffer, rangeEnd: Buffer): boolean {
    if (rangeEnd.length === 0) return this.isCopied(keyText(key));
    return this.#writable.covers(keyText(key), keyText(rangeEnd));
  }

  /** Whether some key lies both under these prefixes and under `others`. */
  overlaps(others: readonly Buffer[]): boolean {
    if (this.prefixes.length === 0 || others.length === 0) return true;
    return this.prefixes.some((own) =>
      others.some((other) => startsWith(own, other) || startsWith(other, own)),
    );
  }
}

export function prefixesText(prefixes: readonly Buffer[]): string {
  return prefixes.length === 0 ? 'all keys' : prefixes.map((each) => shownKey(each)).join(', ');
}

/** Returns the fields of a request for a range. */
export function rangeFields({ key, rangeEnd }: KeyRange): { key: Buffer; rangeEnd: Buffer } {
  return { key: keyBytes(key), rangeEnd: keyBytes(rangeEnd) };
}

function rangeOf(prefix: Buffer): KeyRange {
  const { key, rangeEnd } = prefixRange(prefix);
  return { key: keyText(key), rangeEnd: keyText(rangeEnd) };
}

function withoutClaims({ key, rangeEnd }: KeyRange): KeyRange[] {
  const endsBefore = (bound: KeyText): boolean => rangeEnd !== FROM_KEY && rangeEnd <= bound;
  if (key >= CLAIMS.rangeEnd || endsBefore(CLAIMS.key)) return [{ key, rangeEnd }];
  return [
    ...(key < CLAIMS.key ? [{ key, rangeEnd: CLAIMS.key }] : []),
    ...(endsBefore(CLAIMS.rangeEnd) ? [] : [{ key: CLAIMS.rangeEnd, rangeEnd }]),
  ];
}
