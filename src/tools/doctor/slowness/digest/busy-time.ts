/** Keeps the latest times during which a member had at least one slow request under way. */

/** Enough for a compaction of several minutes that holds up requests with each batch. */
const MAX_STRETCHES = 1000;

export class BusyTime {
  readonly #stretches: { from: number; to: number }[] = [];

  /** Adds a request, and returns how much of its time no earlier request has covered. */
  add(from: number, to: number): number {
    const stretches = this.#stretches;
    let covered = 0;
    const joined = { from, to };
    for (let last = stretches.at(-1); last && last.to >= from; last = stretches.at(-1)) {
      stretches.pop();
      // The clock was set back.
      if (last.from > to) continue;
      covered += last.to - last.from;
      joined.from = Math.min(joined.from, last.from);
      joined.to = Math.max(joined.to, last.to);
    }
    if (stretches.push(joined) > 2 * MAX_STRETCHES) stretches.splice(0, MAX_STRETCHES);
    return joined.to - joined.from - covered;
  }

  millisWithin(start: number, end: number): number {
    const recent = this.#stretches.slice(this.#stretches.findLastIndex(({ to }) => to < start) + 1);
    const overlaps = recent.map(({ from, to }) => Math.min(to, end) - Math.max(from, start));
    return overlaps.reduce((sum, millis) => sum + Math.max(millis, 0), 0);
  }
}
