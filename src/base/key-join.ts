import type { KeyText } from './bytes.js';

/** A stored key, with its value or with a hash of it. */
export type JoinedKey = {
  readonly lease: bigint;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
} & (
  | { readonly key: Buffer; readonly value: Buffer }
  | { readonly key: KeyText; readonly valueHash: string }
);

/**
 * What two keys must share to be equal; each includes the one before.
 * - `value`: for a copy that was made without leases.
 * - `lease`: the key would behave the same. A copy in another cluster has other revisions.
 * - `revisions`: both revisions and the version, for a copy of the history itself.
 */
export type Equality = 'value' | 'lease' | 'revisions';

/** A key that differs between two lists. `differsIn` is the first property that does. */
export type KeyDifference<Key extends JoinedKey> = { readonly key: Key['key'] } & (
  | { readonly kind: 'added'; readonly before?: undefined; readonly after: Key }
  | { readonly kind: 'removed'; readonly before: Key; readonly after?: undefined }
  | {
      readonly kind: 'changed';
      readonly differsIn: Equality;
      readonly before: Key;
      readonly after: Key;
    }
);

/** A key as two lists have it. */
export type KeyPair<Key extends JoinedKey> =
  | KeyDifference<Key>
  | { readonly kind: 'equal'; readonly key: Key['key']; readonly before: Key; readonly after: Key };

type Keys<Key> = AsyncIterable<Key> | Iterable<Key>;

/** Joins two lists that are sorted by key. Yields every key of either list once, in order. */
export async function* joinKeys<Key extends JoinedKey>(
  befores: Keys<Key>,
  afters: Keys<Key>,
  equality: Equality,
): AsyncGenerator<KeyPair<Key>> {
  const [left, right] = [iteratorOf(befores), iteratorOf(afters)];
  try {
    // Do not start both reads at the same time, because each may need a lot of memory.
    let before: Key | undefined = (await left.next()).value;
    let after: Key | undefined = (await right.next()).value;
    for (;;) {
      const order = before === undefined ? 1 : after === undefined ? -1 : orderOf(before, after);
      if (before !== undefined && order < 0) yield { kind: 'removed', key: before.key, before };
      else if (after === undefined) return;
      else if (before === undefined || order > 0) yield { kind: 'added', key: after.key, after };
      else {
        const { key } = before;
        const differsIn = differenceOf(before, after, equality);
        yield differsIn === undefined
          ? { kind: 'equal', key, before, after }
          : { kind: 'changed', key, differsIn, before, after };
      }
      if (order <= 0) before = (await left.next()).value;
      if (order >= 0) after = (await right.next()).value;
    }
  } finally {
    await left.return?.();
    await right.return?.();
  }
}

/** Returns the first property in which two states of a key differ, or undefined if they are equal. */
export function differenceOf<Key extends JoinedKey>(
  a: Key,
  b: Key,
  equality: Equality,
): Equality | undefined {
  if (!hasSameValue(a, b)) return 'value';
  if (equality === 'value') return undefined;
  if (a.lease !== b.lease) return 'lease';
  if (equality === 'lease') return undefined;
  const isSame =
    a.modRevision === b.modRevision &&
    a.createRevision === b.createRevision &&
    a.version === b.version;
  return isSame ? undefined : 'revisions';
}

function hasSameValue(a: JoinedKey, b: JoinedKey): boolean {
  if ('valueHash' in a) return 'valueHash' in b && a.valueHash === b.valueHash;
  return 'value' in b && a.value.equals(b.value);
}

function orderOf({ key: a }: JoinedKey, { key: b }: JoinedKey): number {
  if (typeof a !== 'string' && typeof b !== 'string') return a.compare(b);
  return a < b ? -1 : Number(a > b);
}

function iteratorOf<Key>(keys: Keys<Key>): AsyncIterator<Key> | Iterator<Key> {
  return Symbol.asyncIterator in keys ? keys[Symbol.asyncIterator]() : keys[Symbol.iterator]();
}
