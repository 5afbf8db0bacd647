/** Maximum number of keys that are tracked at a time. */
const MAX_KEYS = 100_000;

/**
 * Adds up figures by key in bounded memory, to find the keys with the most bytes. When there are too
 * many keys, it forgets the smaller half (lossy counting). A forgotten key starts again from zero.
 */
export class LargestKeys<Figures> {
  readonly #create: () => Figures;
  readonly #bytesOf: (figures: Figures) => number;
  readonly #maxKeys: number;
  #keys = new Map<string, Figures>();
  #uncountedBytes = 0;

  constructor(create: () => Figures, bytesOf: (figures: Figures) => number, maxKeys = MAX_KEYS) {
    this.#create = create;
    this.#bytesOf = bytesOf;
    this.#maxKeys = maxKeys;
  }

  /** The most bytes that the figures of any one key lack; 0 if all figures are exact. */
  get uncountedBytes(): number {
    return this.#uncountedBytes;
  }

  /** Whether another key would make it forget some. */
  get isFull(): boolean {
    return this.#keys.size >= this.#maxKeys;
  }

  [Symbol.iterator](): Iterator<[key: string, figures: Figures]> {
    return this.#keys.entries();
  }

  /** Returns the figures of a key, to which the caller adds. */
  of(key: string): Figures {
    const known = this.#keys.get(key);
    if (known !== undefined) return known;
    if (this.isFull) this.#forgetSmallerHalf();
    const figures = this.#create();
    this.#keys.set(key, figures);
    return figures;
  }

  largestFirst(): [key: string, figures: Figures][] {
    return [...this.#keys].sort(([, a], [, b]) => this.#bytesOf(b) - this.#bytesOf(a));
  }

  #forgetSmallerHalf(): void {
    const kept = this.largestFirst();
    const [largestForgotten] = kept.splice(Math.floor(kept.length / 2));
    if (largestForgotten !== undefined) this.#uncountedBytes += this.#bytesOf(largestForgotten[1]);
    this.#keys = new Map(kept);
  }
}
