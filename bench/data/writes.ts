import type { Random } from '../../src/base/platform/random/random.js';

export type Write =
  | { readonly kind: 'put'; readonly key: string; readonly value: Buffer; readonly lease: bigint }
  | { readonly kind: 'delete'; readonly key: string }
  | { readonly kind: 'delete-prefix'; readonly prefix: string }
  | { readonly kind: 'grant'; readonly lease: bigint };

/** Writes that may be applied in any order. A step begins when the one before it is applied. */
export type Step = Iterable<Write>;

export interface Recipe {
  /** The size of the database after both halves. */
  readonly megabytes: number;
  readonly random: Random;
  /** Returns words and line breaks, which compress to about a third. */
  readonly text: (bytes: number) => Buffer;
}

/** The older and the newer half of a history. */
export type Halves = readonly [readonly Step[], readonly Step[]];

export function put(key: string, value: Buffer | string, lease: number = 0): Write {
  const bytes = typeof value === 'string' ? Buffer.from(value) : value;
  return { kind: 'put', key, value: bytes, lease: BigInt(lease) };
}

export function grant(lease: number): Write {
  return { kind: 'grant', lease: BigInt(lease) };
}

/** Makes each write when it is needed, so that a large history is never in memory. */
export function* times(count: number, write: (at: number) => Write): Step {
  for (let at = 0; at < count; at++) yield write(at);
}
