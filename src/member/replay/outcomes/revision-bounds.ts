import { type Bounds, Contradiction, type Maybe } from './outcome.js';
import type { RevisionTraces } from './revision-traces.js';

/**
 * A request changed no key if it fits none of the revisions that its bounds allow. That is tested
 * only if the bounds are at most this far apart.
 */
const MAX_TRIED = 64;
/** See {@link RevisionBounds.pinByUpdates}. */
const MIN_MATCHES = 8;

const MAYBE = 0;
const YES = 1;
const NO = 2;

/**
 * The lowest and highest revision that the store can have had after each position of a log (see
 * `LogPositions`).
 *
 * A log has no revisions. But each request that changes keys makes the next one, so what is known
 * at one position bounds its neighbours. If the database has revision 50 after position 9, and
 * position 9 may or may not have changed keys, the revision after position 8 was 49 or 50.
 *
 * Position 0 is the state before the first entry. A jump is a position that stands for entries
 * which cannot be read, and may have made many revisions.
 */
export class RevisionBounds {
  readonly #low: Float64Array;
  readonly #high: Float64Array;
  /** For each position, whether its request changed keys: MAYBE, YES or NO. */
  readonly #writes: Uint8Array;
  /** The most revisions that each jump can have made. */
  readonly #jumps = new Map<number, number>();
  traces: RevisionTraces | undefined;
  /** Rises whenever something new is known. */
  progress = 0;

  constructor(positions: number) {
    this.#low = new Float64Array(positions + 1).fill(1);
    this.#high = new Float64Array(positions + 1).fill(Number.POSITIVE_INFINITY);
    this.#writes = new Uint8Array(positions + 1);
  }

  after(position: number): Bounds {
    return { low: this.#low[position] as number, high: this.#high[position] as number };
  }

  /**
   * Notes that the revision after a position is between `low` and `high`.
   * @throws Contradiction, as do the other methods that add a fact
   */
  limit(position: number, low: number, high: number): void {
    if (low > (this.#low[position] as number)) {
      this.#low[position] = low;
      this.progress += 1;
    }
    if (high < (this.#high[position] as number)) {
      this.#high[position] = high;
      this.progress += 1;
    }
    if ((this.#low[position] as number) > (this.#high[position] as number)) {
      throw new Contradiction(`no revision fits position ${position}`);
    }
  }

  jump(position: number, revisions: number): void {
    this.#jumps.set(position, revisions);
    this.#forward(position);
  }

  /** Notes whether the request at a position changed keys, and carries the bounds over it. */
  step(position: number, changesKeys: Maybe): void {
    if (changesKeys !== undefined && this.#writes[position] === MAYBE) {
      this.#writes[position] = changesKeys ? YES : NO;
      this.progress += 1;
    }
    this.#forward(position);
  }

  /** Whether the request at a position changed keys. */
  changesKeys(position: number): Maybe {
    if (this.#writes[position] !== MAYBE) return this.#writes[position] === YES;
    if ((this.#low[position] as number) > (this.#high[position - 1] as number)) return true;
    const first = Math.max((this.#low[position - 1] as number) + 1, this.#low[position] as number);
    const last = Math.min((this.#high[position - 1] as number) + 1, this.#high[position] as number);
    if (last - first > MAX_TRIED) return undefined;
    for (let revision = first; revision <= last; revision++) {
      if (this.#canMake(position, revision)) return undefined;
    }
    return false;
  }

  /** Lets the bounds at each position narrow those of its neighbours, in both directions. */
  narrow(): void {
    const last = this.#writes.length - 1;
    for (let position = last; position > 0; position--) this.#backward(position);
    for (let position = 1; position <= last; position++) this.#forward(position);
  }

  /**
   * Narrows the bounds with an assumption. Everything else in this class is proved.
   *
   * Suppose that a purged log has only conditional updates, and that the database has rows with
   * their values. Strictly, each update could be a failed repetition of a request from before the
   * log, which made the row. So nothing would bound the revision at which the log begins. But a
   * client sends an update just after it has read the key, and such repetitions are rare. So once
   * `MIN_MATCHES` updates match rows in the same order, the last of these rows is taken to have
   * been made after the log's beginning, or after the last jump before these updates.
   */
  pinByUpdates(): void {
    let start = 0;
    let matches = 0;
    for (let position = 1; position < this.#writes.length; position++) {
      if (this.#jumps.has(position)) [start, matches] = [position, 0];
      const { low } = this.after(position);
      const isMatch = low > this.after(position - 1).low && this.traces?.isUpdateOf(position, low);
      if (isMatch === true && ++matches === MIN_MATCHES) this.limit(start, 1, low - 1);
    }
  }

  #forward(position: number): void {
    const low = this.#low[position - 1] as number;
    const high = this.#high[position - 1] as number;
    const writes = this.#writes[position];
    if (writes === NO) {
      this.limit(position, low, high);
    } else if (writes === YES) {
      this.limit(position, low + 1, high + 1);
      this.#fit(position);
    } else {
      const most = this.#jumps.get(position) ?? (this.#canMake(position, high + 1) ? 1 : 0);
      this.limit(position, low, high + most);
    }
  }

  #backward(position: number): void {
    const writes = this.#writes[position];
    if (writes === YES) this.#fit(position);
    const low = this.#low[position] as number;
    const high = this.#high[position] as number;
    if (writes === NO) {
      this.limit(position - 1, low, high);
    } else if (writes === YES) {
      this.limit(position - 1, low - 1, high - 1);
    } else {
      const most = this.#jumps.get(position) ?? (this.#canMake(position, low) ? 1 : 0);
      this.limit(position - 1, low - most, high);
    }
  }

  /** Moves the bounds after a request that changed keys to revisions that it can have made. */
  #fit(position: number): void {
    if (this.traces === undefined) return;
    let { low, high } = this.after(position);
    while (low <= high && !this.#canMake(position, low)) low += 1;
    while (low <= high && !this.#canMake(position, high)) high -= 1;
    this.limit(position, low, high);
  }

  #canMake(position: number, revision: number): boolean {
    return this.traces?.canMake(position, revision) !== false;
  }
}
