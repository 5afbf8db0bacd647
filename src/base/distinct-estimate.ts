/** Sampling rate: one in this many hashes is kept. */
const SAMPLE_EVERY = 256;

/**
 * Estimates the number of distinct values from a sample of their hashes. It needs less than a byte
 * of memory per distinct value. The standard error is 5 % for 100,000 values and decreases as their
 * number grows.
 */
export class DistinctEstimate {
  readonly #sample = new Set<number>();

  get count(): number {
    return this.#sample.size * SAMPLE_EVERY;
  }

  /** @param hash a 32-bit hash of the value */
  add(hash: number): void {
    // Mix the bits, because simple hashes of similar values differ in only a few bits.
    const mixed = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b);
    if (mixed >>> 0 < 2 ** 32 / SAMPLE_EVERY) this.#sample.add(mixed);
  }
}
