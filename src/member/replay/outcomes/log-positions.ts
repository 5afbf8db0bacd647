import type { LogOutline } from '../../../storage/offline/log-outline.js';
import type { LogEntry } from '../../../storage/offline/log-reader.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';

/** Outcomes are worked out for at most this many entries, the latest ones. Each takes 20 bytes. */
const MAX_ENTRIES = 3_000_000;

/** A run of consecutive entries, and the position of its first. */
interface Run {
  readonly from: number;
  to: number;
  readonly position: number;
}

export interface PositionVisitor {
  entry(position: number, entry: LogEntry): void | Promise<void>;
  /** Called for entries that are missing or cannot be trusted. They have one position. */
  gap(position: number, from: number, to: number): void;
}

/**
 * Gives the usable entries of a log, those that are verified and committed, dense numbers from 1
 * on, so that facts about them fit into arrays. A whole gap gets one number too. If a log has the
 * entries 90 to 92 and 97 to 98, they have the positions 1 to 3 and 5 to 6, and the gap has 4.
 */
export class LogPositions {
  readonly count: number;
  readonly #runs: Run[] = [];

  /** @param committed index of the last entry that is known to be committed */
  constructor({ runs }: LogOutline, committed: number) {
    let left = MAX_ENTRIES;
    const ranges: (readonly [number, number])[] = [];
    for (const { firstIndex, lastIndex, certainIndex, isVerified } of runs.toReversed()) {
      const to = Math.min(lastIndex, certainIndex, committed);
      const from = Math.max(firstIndex, to - left + 1);
      if (!isVerified || to < from) continue;
      ranges.push([from, to]);
      left -= to - from + 1;
    }
    let count = 0;
    for (const [from, to] of ranges.reverse()) {
      const last = this.#runs.at(-1);
      if (last?.to === from - 1) last.to = to;
      else this.#runs.push({ from, to, position: last === undefined ? 1 : ++count + 1 });
      count += to - from + 1;
    }
    this.count = count;
  }

  /** Index of the first entry that has a position, or 0. */
  get firstIndex(): number {
    return this.#runs[0]?.from ?? 0;
  }

  get lastIndex(): number {
    return this.#runs.at(-1)?.to ?? 0;
  }

  /** Returns undefined for an entry that has no position of its own. */
  of(index: number): number | undefined {
    const run = this.#runs[this.#lastUpTo(index)];
    return run && index <= run.to ? run.position + index - run.from : undefined;
  }

  /**
   * Returns the position of an entry. For an entry in a gap, it returns two: the last position
   * before the gap, and that of the gap itself. Each comes with the index of its last entry. In the
   * example above, entry 94 gives position 3 with index 92, and position 4 with index 96.
   */
  around(index: number): { readonly position: number; readonly index: number }[] {
    const position = this.of(index);
    if (position !== undefined) return [{ position, index }];
    const at = this.#lastUpTo(index);
    const [before, after] = [this.#runs[at], this.#runs[at + 1]];
    return [
      ...(before
        ? [{ position: before.position + before.to - before.from, index: before.to }]
        : []),
      ...(after ? [{ position: after.position - 1, index: after.from - 1 }] : []),
    ];
  }

  async visit(log: EntryLog, visitor: PositionVisitor): Promise<void> {
    let last: number | undefined;
    for (const { from, to, position } of this.#runs) {
      if (last !== undefined) visitor.gap(position - 1, last + 1, from - 1);
      await log.entries((entry) => visitor.entry(position + entry.index - from, entry), {
        from,
        to,
      });
      last = to;
    }
  }

  /** Returns which run is the last that begins at or before an entry; -1 if there is none. */
  #lastUpTo(index: number): number {
    let [low, high] = [0, this.#runs.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#runs[middle] as Run).from <= index) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
