import { keyBytes } from '../../../base/bytes.js';
import { SECOND } from '../../../base/period.js';
import type { TimeBounds } from '../../../base/time-span.js';
import { extendTo, glanceAt, partsIn } from '../../sources/abilities.js';
import { type Chronology, narrowed } from '../../sources/time/chronology.js';
import { readChronology } from '../../sources/time/read-chronology.js';
import { joinedRuns, type RevisionRun } from '../touched-keys.js';
import { asTyped, begunRunError, findBegunRun } from './earlier-runs.js';
import { type Commit, readTrail, type TrailChange } from './trail.js';
import { type ChangeSearch, UserChanges } from './user-changes.js';

/*
 * A script deletes the keys of a prefix one at a time, so `undelete PREFIX` means more than the last
 * revision. This file goes back from that to where the series of deletions began. It is a guess where
 * etcd has no times, so the deletions before the series are named.
 */

/** Two deletions of a series are at most this far apart. */
const MAX_PAUSE = { millis: 10 * SECOND, revisions: 1000 };
/** Where the times do not show how far that is, at most this many revisions may lie between them. */
const MAX_UNTIMED_REVISIONS = 100;
/** Each further read of the history reaches this many times as far back. */
const GROWTH = 4;

/** The keys that were deleted before a series, and are still missing. */
export interface EarlierDeletions {
  readonly count: number;
  readonly example: Buffer;
  /** Their deletions, apart from those in a gap. */
  readonly revisions: readonly number[];
  /** The state before that gap, if some were deleted in one. */
  readonly stateBeforeGap: number | undefined;
}

export interface Series {
  readonly runs: readonly RevisionRun[];
  /** Set if the series may have begun before this revision, where the history begins. */
  readonly cutAt?: number | undefined;
  readonly earlier?: EarlierDeletions | undefined;
}

/**
 * Returns the deletions of a range that lead up to its last one.
 * @throws DoubtfulChangesError
 */
export async function seriesUpTo(search: ChangeSearch, last: RevisionRun): Promise<Series> {
  const { source, range } = search;
  if (range.rangeEnd.length === 0 || last.first < last.last) return { runs: [last] };
  const userChanges = await UserChanges.of(search);
  const { current, compacted } = await source.revisions();
  /** Reads the history from a revision on, and returns the series with the commits before it. */
  const read = async (from: number) => {
    const commits = (await readTrail(userChanges, { from, to: current })) ?? [];
    const upToLast = commits.filter((each) => each.last <= last.last);
    return { from, ...(await new SeriesSearch(search, last).among(upToLast)) };
  };
  const start = partsIn(source, 0, last.last).at(-1)?.from ?? compacted + 1;
  let found = await read(Math.max(start, last.first - MAX_PAUSE.revisions));
  /** Whether deletions from before what has been read could belong to the series. */
  const mayGoOn = (revisions: number): boolean =>
    !found.hasEnded && found.from > Math.max(2, (found.runs[0]?.first ?? 0) - revisions);
  while (mayGoOn(MAX_PAUSE.revisions)) {
    const { from } = found;
    const further = await glanceAt(source, async () => {
      await extendTo(source, from - 2);
      const { compacted: oldest } = await source.revisions();
      const part = partsIn(source, 0, from - 1).at(-1);
      // No series crosses a gap, which is read only to name what was deleted in it.
      if (part?.isGap) return { ...(await read(part.from)), hasEnded: true };
      const wanted = from - Math.max(MAX_PAUSE.revisions, GROWTH * (last.first - from));
      const next = Math.max(part?.from ?? oldest + 1, wanted);
      return next < from ? read(next) : undefined;
    });
    if (further === undefined) break;
    found = further;
  }
  const { runs, before } = found;
  const run = { first: runs[0]?.first ?? last.first, last: last.last };
  const begun = findBegunRun(before, search);
  if (begun) throw begunRunError(begun, [asTyped('restore the last deletions', run)]);
  const isCut = run.first < run.last && mayGoOn(MAX_UNTIMED_REVISIONS);
  return { runs, earlier: stillMissing(before), cutAt: isCut ? found.from : undefined };
}

class SeriesSearch {
  readonly #search: ChangeSearch;
  readonly #last: RevisionRun;
  readonly #hasLease = new Map<bigint, boolean>();
  #chronology: Promise<Chronology | undefined> | undefined;

  constructor(search: ChangeSearch, last: RevisionRun) {
    this.#search = search;
    this.#last = last;
  }

  /** @param commits those up to the last deletion */
  async among(commits: readonly Commit[]) {
    const runs: RevisionRun[] = [this.#last];
    let [oldest, hasPuts] = [commits.length - 1, false];
    let at = oldest - 1;
    for (; at >= 0; at--) {
      const [commit, next] = [commits[at], commits[oldest]] as [Commit, Commit];
      hasPuts ||= commit.changes.some(({ after }) => after !== undefined);
      if (!(await this.#isLoss(commit))) continue;
      if (!(await this.#isFollowedBy(commit, next, hasPuts, commits[0] as Commit))) break;
      runs.push({ first: commit.first, last: commit.last });
      [oldest, hasPuts] = [at, false];
    }
    const before = commits.slice(0, Math.max(0, oldest));
    return { runs: joinedRuns(runs), before, hasEnded: at >= 0 || hasPuts };
  }

  /** Not if its keys were created again before the last deletion, or have gone with their lease. */
  async #isLoss({ changes }: Commit): Promise<boolean> {
    const deletions = changes.filter(({ after }) => after === undefined);
    const isBack = ({ later }: TrailChange): boolean =>
      (later?.commit.last ?? Infinity) <= this.#last.last;
    if (deletions.length === 0 || deletions.some(isBack)) return false;
    const lease = deletions[0]?.before?.lease;
    if (!lease || deletions.some(({ before }) => before?.lease !== lease)) return true;
    if (!this.#hasLease.has(lease))
      this.#hasLease.set(lease, (await this.#search.source.leaseSeconds(lease)) !== undefined);
    return this.#hasLease.get(lease) === true;
  }

  /**
   * Where the times leave it open, only deletions of single keys form a series, and only if no key of
   * the range was written between them.
   */
  async #isFollowedBy(
    earlier: Commit,
    later: Commit,
    hasPuts: boolean,
    oldest: Commit,
  ): Promise<boolean> {
    if (earlier.isGap || later.first - earlier.last > MAX_PAUSE.revisions) return false;
    const { source, decoding } = this.#search;
    const request = {
      decoding,
      revisions: { from: oldest.first, to: this.#last.last },
      listed: {},
    };
    this.#chronology ??= glanceAt(source, () => readChronology(source, request));
    const chronology = await this.#chronology;
    const timeOf = ({ last, time }: Commit): TimeBounds =>
      narrowed(chronology?.boundsOf(last) ?? { notBefore: undefined, notAfter: undefined }, time);
    const [start, end] = [timeOf(earlier), timeOf(later)];
    if ((end.notBefore ?? 0) - (start.notAfter ?? Infinity) > MAX_PAUSE.millis) return false;
    if ((end.notAfter ?? Infinity) - (start.notBefore ?? 0) <= MAX_PAUSE.millis) return true;
    const areSingle = earlier.changes.length === 1 && later.changes.length === 1;
    return areSingle && !hasPuts && later.first - earlier.last <= MAX_UNTIMED_REVISIONS;
  }
}

function stillMissing(commits: readonly Commit[]): EarlierDeletions | undefined {
  const missing = commits.flatMap(({ changes }) =>
    changes.filter(({ before, after, later }) => !after && !later && !before?.lease),
  );
  const newest = missing.at(-1);
  if (newest === undefined) return undefined;
  const gap = missing.find(({ commit }) => commit.isGap)?.commit;
  return {
    count: missing.length,
    example: keyBytes(newest.key),
    revisions: missing.flatMap(({ commit }) => (commit.isGap ? [] : commit.last)),
    stateBeforeGap: gap && gap.first - 1,
  };
}
