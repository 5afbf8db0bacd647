/** Adds to a member's series how many entries it was behind the other members. */

import type { Series } from './series.js';
import { positionAt } from './span.js';

/** A member lags if it lacks entries that another one had this long before. */
const LAG_MILLIS = 2000;

/** Members are not scraped at the same moment, so each is compared with earlier scrapes of the others. */
export function historyWithLag(own: Series, all: readonly Series[]): Series {
  return withLag(own, all, (other, time) => {
    const at = positionAt(other, time);
    const indexes = other.readings.committedIndex ?? [];
    // A restore begins the indexes anew, so one counts only if the next scrape bears it out.
    return Math.min(indexes[at] ?? 0, indexes[at + 1] ?? 0);
  });
}

/** The doctor reads all members at once, so the time between its two readings can be divided. */
export function sampleWithLag(own: Series, all: readonly Series[]): Series {
  return withLag(own, all, ({ times: [start = 0, end = 0], readings }, time) => {
    const [first, last] = readings.committedIndex ?? [];
    if (time <= start || !first || !last) return 0;
    return Math.floor(first + (last - first) * Math.min((time - start) / (end - start), 1));
  });
}

function withLag(
  own: Series,
  all: readonly Series[],
  committedBy: (other: Series, time: number) => number,
): Series {
  const others = all.filter((other) => other !== own);
  if (others.length === 0) return own;
  const due = own.times.map((time) =>
    Math.max(...others.map((other) => committedBy(other, time - LAG_MILLIS))),
  );
  const behind = (indexes: readonly (number | null)[] = []) =>
    // The index is 0 until a new process has seen an entry. A learner is expected to lag.
    indexes.map((index, at) =>
      index && !own.readings.isLearner?.[at] ? Math.max((due[at] ?? 0) - index, 0) : null,
    );
  const unappliedEntries = behind(own.readings.appliedIndex);
  const unreceivedEntries = behind(own.readings.committedIndex);
  return { ...own, readings: { ...own.readings, unappliedEntries, unreceivedEntries } };
}
