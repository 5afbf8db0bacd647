/**
 * A disk counts as fast if a write usually takes less than this many milliseconds. Passing the
 * write to another thread would take just as long.
 */
const FAST_MILLIS = 1;
/**
 * After a write that took more than this many milliseconds, the disk counts as slow until several
 * fast writes follow.
 */
const STALL_MILLIS = 10;
/** Factor by which one write changes the estimate. */
const STEP = 1.25;
/**
 * Bounds of the estimate. Starting from the lower bound, seven slow writes in a row make the disk
 * count as slow. Starting from the upper bound, ten fast writes in a row make it count as fast.
 */
const LEAST_MILLIS = FAST_MILLIS / 4;
const MOST_MILLIS = FAST_MILLIS * 8;

/**
 * Estimates how long writes to a file usually take. The estimate follows the median, because a few
 * writes that wait for a busy processor say nothing about the disk. At first, and after a write of
 * more than `STALL_MILLIS`, the disk counts as slow until it has completed enough fast writes.
 */
export class WritePace {
  #estimateMillis = MOST_MILLIS;

  get isFast(): boolean {
    return this.#estimateMillis <= FAST_MILLIS;
  }

  /** Records the duration of a write. */
  note(millis: number): void {
    if (millis > STALL_MILLIS) {
      this.#estimateMillis = MOST_MILLIS;
      return;
    }
    const moved =
      millis > this.#estimateMillis ? this.#estimateMillis * STEP : this.#estimateMillis / STEP;
    this.#estimateMillis = Math.min(MOST_MILLIS, Math.max(LEAST_MILLIS, moved));
  }
}
