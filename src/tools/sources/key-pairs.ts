import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';

/** A key as two lists have it. At least one of them does. */
export interface KeyPair {
  readonly key: Buffer;
  readonly left: KeyValue | undefined;
  readonly right: KeyValue | undefined;
}

/** Joins two sorted lists of keys. Yields every key of either list once, in order. */
export async function* keyPairs(
  lefts: AsyncIterator<KeyValue>,
  rights: AsyncIterator<KeyValue>,
): AsyncGenerator<KeyPair> {
  let left: KeyValue | undefined = (await lefts.next()).value;
  let right: KeyValue | undefined = (await rights.next()).value;
  for (;;) {
    const order = compareKeys(left, right);
    const key = (order <= 0 ? left : right)?.key;
    if (key === undefined) return;
    yield { key, left: order <= 0 ? left : undefined, right: order >= 0 ? right : undefined };
    if (order <= 0) left = (await lefts.next()).value;
    if (order >= 0) right = (await rights.next()).value;
  }
}

/** Orders by key; undefined sorts last. */
function compareKeys(a: KeyValue | undefined, b: KeyValue | undefined): number {
  if (a === undefined) return 1;
  return b === undefined ? -1 : a.key.compare(b.key);
}
