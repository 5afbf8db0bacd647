/**
 * Statistics of the puts of `check perf` and `check datascale`: how many succeeded, how long they
 * took, and why the others failed.
 */
export class Latencies {
  /** Number of failed requests for each error message. */
  readonly errors = new Map<string, number>();
  #count = 0;
  #slowest = 0;
  #sum = 0;
  #squares = 0;

  add(seconds: number): void {
    this.#count++;
    this.#slowest = Math.max(this.#slowest, seconds);
    this.#sum += seconds;
    this.#squares += seconds * seconds;
  }

  fail(message: string): void {
    this.errors.set(message, (this.errors.get(message) ?? 0) + 1);
  }

  /** Number of successful requests. */
  get count(): number {
    return this.#count;
  }

  /** The longest duration in seconds; 0 if no request succeeded. */
  get slowest(): number {
    return this.#slowest;
  }

  /** The standard deviation of the durations; NaN if no request succeeded, as in etcdctl. */
  get deviation(): number {
    const mean = this.#sum / this.#count;
    // Rounding can make the difference slightly negative.
    return Math.sqrt(Math.max(0, this.#squares / this.#count - mean * mean));
  }
}
