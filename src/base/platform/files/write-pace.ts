/**
 * A write is fast if it takes at most this many milliseconds. Passing it to another thread would
 * take just as long.
 */
const FAST_MILLIS = 1;
/** The disk counts as slow after one write of more than this many milliseconds. */
const STALL_MILLIS = 10;
/** It also counts as slow after this many slow writes in a row. */
const SLOW_WRITES = 16;
/** A disk that is new or slow counts as fast after this many fast writes. */
const FAST_WRITES = 10;

/**
 * Tells whether the disk of a file is fast. A fast write proves that, while a slow one may only have
 * waited for a processor. On a busy machine that happens to most writes in the thread pool, so by
 * their median a disk that once counted as slow would stay so.
 */
export class WritePace {
  #missingFastWrites = FAST_WRITES;
  #slowWritesInRow = 0;

  get isFast(): boolean {
    return this.#missingFastWrites === 0;
  }

  /** Records the duration of a write. */
  note(millis: number): void {
    if (millis <= FAST_MILLIS) {
      this.#slowWritesInRow = 0;
      if (this.#missingFastWrites > 0) this.#missingFastWrites--;
    } else if (++this.#slowWritesInRow >= SLOW_WRITES || millis > STALL_MILLIS) {
      this.#missingFastWrites = FAST_WRITES;
    }
  }
}
