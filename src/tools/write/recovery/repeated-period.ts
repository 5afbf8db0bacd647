import type { KeyText } from '../../../base/bytes.js';
import { MINUTE } from '../../../base/period.js';
import { glanceAt } from '../../sources/abilities.js';
import { lossesIn } from '../../sources/gaps.js';
import { RevisionChooser } from '../../sources/time/choose-revision.js';
import { narrowed } from '../../sources/time/chronology.js';
import type { Moment } from '../../sources/time/moment.js';
import type { RevisionRun } from '../touched-keys.js';
import {
  asFinished,
  asTyped,
  begunRunError,
  couldBeOurs,
  DoubtfulChangesError,
  findBegunRun,
  isBulkPut,
  isLeased,
  type Reading,
  type Search,
  textOf,
} from './earlier-runs.js';
import { type Commit, type Content, readTrail, restores, type TrailChange } from './trail.js';
import { UserChanges } from './user-changes.js';

/* Looks for an earlier run of a command that means a period. See `earlier-runs.ts`. */

/** How long a run is taken to have planned and asked before its first write. */
const PLANNING_MILLIS = MINUTE;

/** The revisions of a period. */
interface Period extends RevisionRun {
  readonly since: Moment | undefined;
  /** Whether it reaches to the present, and the command would take back whatever is written in it. */
  readonly takesNewChanges: boolean;
}

/**
 * For a command that takes back a period whose start is an age, or whose end is the present.
 * @throws DoubtfulChangesError if it may have run before, and would now do something else: take back
 *   that run or what others have written since, or leave out what the period no longer has
 */
export async function requireSamePeriod(search: Search, period: Period): Promise<void> {
  const { source, onlyDeletions } = search;
  const { first, last, since, takesNewChanges } = period;
  if (first > last || (since?.ageMillis === undefined && !takesNewChanges)) return;
  const all = asTyped(`${onlyDeletions ? 'restore' : 'revert'} the period`, period);
  const userChanges = await UserChanges.of(search, [first - 1, last]);
  const longer = await glanceAt(source, async () => {
    const past = await pastOf(search, period);
    return (
      past && { ...past, commits: await readTrail(userChanges, { from: past.from, to: last }) }
    );
  });
  const commits = longer ? longer.commits : await readTrail(userChanges, { from: first, to: last });
  if (commits === undefined) {
    const message = 'the period has too many changes to look for an earlier run of this command';
    throw new DoubtfulChangesError(message, [all]);
  }
  const before = commits.filter((each) => each.last < first);
  const older = findBegunRun(before, search);
  if (older) throw begunRunError(older, [all]);
  const returns = new Returns(before, first, search);
  let begun: Commit | undefined;
  for (const commit of commits.slice(before.length)) {
    const start = returns.startOfRun(commit);
    if (start !== undefined) {
      begun ??= commit;
      const { certain = first, possible = first } = longer?.startsOfRun(begun) ?? {};
      const left = returns.firstInEffect(possible);
      if (start === first && left === first) continue;
      const starts = { certain: Math.min(start, certain), possible: left };
      throw refusal(begun, 'the period has moved on since', all, starts, search);
    }
    if (begun && takesNewChanges)
      throw refusal(
        begun,
        'keys have changed since',
        all,
        { certain: first, possible: first },
        search,
      );
    const isUnknown = longer?.isCut && commit.changes.every(({ earlier }) => !earlier);
    if (isUnknown && !onlyDeletions && isBulkPut(commit, search)) {
      const message = `${textOf(commit)} may be from an earlier run of this command, and the history before the period is compacted`;
      throw new DoubtfulChangesError(message, [all]);
    }
  }
}

/** The first revision that the period of a run must have had, and the first that it may have had. */
type Starts = Readonly<Record<'certain' | 'possible', number>>;

function refusal(
  begun: Commit,
  why: string,
  all: Reading,
  starts: Starts,
  search: Search,
): DoubtfulChangesError {
  const message = `${textOf(begun)} has restored earlier values, as a run of this command would, and ${why}`;
  const last = begun.first - 1;
  const isGuess =
    starts.certain < all.run.first && !search.onlyDeletions && !isBulkPut(begun, search);
  const finish = asFinished({ first: starts.certain, last }, isGuess);
  const purpose = 'see what else it may have meant';
  const more = { purpose, run: { first: starts.possible, last }, isGuess: true };
  const isWider = starts.possible < starts.certain;
  return new DoubtfulChangesError(message, isWider ? [all, finish, more] : [all, finish]);
}

/**
 * Returns how far back an earlier run may have reached, if the start is an age. Its writes are in the
 * period, so it ran at most that long ago, and its own period began at most twice as long ago.
 */
async function pastOf({ source, decoding, selection }: Search, { since, first }: Period) {
  if (since?.ageMillis === undefined) return undefined;
  const { ageMillis } = since;
  const reach = ageMillis + PLANNING_MILLIS;
  const oldest = { millis: since.millis - reach, ageMillis: ageMillis + reach };
  const times = { decoding, registryPrefix: selection?.registryPrefix };
  const chooser = await RevisionChooser.of(source, times, oldest, since);
  const revisions = await source.revisions();
  const wanted = chooser.around(oldest).low + 1;
  const readable = Math.max(revisions.compacted, lossesIn(revisions, 0, first - 1).at(-1)?.to ?? 0);
  const { chronology } = chooser;
  return {
    from: Math.min(first, Math.max(wanted, readable + 1)),
    isCut: wanted <= readable,
    /** @param commit the first write of the run */
    startsOfRun({ last, time }: Commit): Starts {
      const { notBefore = since.millis, notAfter } = narrowed(chronology.boundsOf(last), time);
      const latest = notAfter && chronology.revisionsAt(notAfter - ageMillis).high + 1;
      return {
        certain: Math.max(readable + 1, Math.min(first, latest || first)),
        possible: chronology.revisionsAt(notBefore - reach).low + 1,
      };
    },
  };
}

/** Follows the keys through a period, and finds the revisions that return them to before it. */
class Returns {
  readonly #search: Search;
  readonly #first: number;
  readonly #before: readonly Commit[];
  /** For each key and hash, the last change before the period that has replaced that content. */
  readonly #replaced = new Map<string, TrailChange>();
  /** What each key had at the start of the period. */
  readonly #atStart = new Map<KeyText, Content | undefined>();
  /** The keys that a run would have to write, by their last changes. */
  readonly #differing = new Map<KeyText, TrailChange>();
  /** The key that has last shown a write to be no run's. It usually shows that of the next one too. */
  #witness: KeyText = '';

  /** @param before the commits before the period */
  constructor(before: readonly Commit[], first: number, search: Search) {
    this.#search = search;
    this.#first = first;
    this.#before = before;
    for (const change of this.#before.flatMap(({ changes }) => changes))
      this.#replaced.set(`${change.before?.hash}${change.key}`, change);
  }

  /**
   * Call it for each commit of the period, in order. If a run could have made it, returns the first
   * revision of that run's period, as far as the commit shows it.
   */
  startOfRun(commit: Commit): number | undefined {
    const starts = commit.changes.map((change) => this.#note(change));
    if (starts.includes(undefined) || !couldBeOurs(commit, this.#search)) return undefined;
    const [only, second] = commit.changes;
    if (only && !second && this.#passesOver(only)) return undefined;
    return Math.min(...(starts as number[]));
  }

  /** Returns the first revision from `from` on that lies before the period, and is left to take back. */
  firstInEffect(from: number): number {
    const isLeft = ({ after, later }: TrailChange): boolean =>
      later === undefined && !(after && this.#search.onlyDeletions);
    const left = this.#before.find(({ last, changes }) => last >= from && changes.some(isLeft));
    return left?.first ?? this.#first;
  }

  /** Returns the first revision that a change takes back, if it returns its key to before the period. */
  #note(change: TrailChange): number | undefined {
    const { key, before, after, earlier } = change;
    if (!this.#atStart.has(key)) this.#atStart.set(key, before);
    const isBack = this.#search.onlyDeletions
      ? after !== undefined
      : restores(after, this.#atStart.get(key));
    if (isBack || isLeased(change)) this.#differing.delete(key);
    else this.#differing.set(key, change);
    if (this.#search.onlyDeletions) {
      const isRestored = !before && earlier && restores(after, earlier.before);
      return isRestored ? this.#first : undefined;
    }
    if (isBack) return this.#first;
    const replaced = this.#replaced.get(`${after?.hash}${key}`);
    return replaced && restores(after, replaced.before) ? replaced.commit.first : undefined;
  }

  /**
   * Whether a run would have written another key first. It writes plain keys in their order, then
   * restores objects, and last deletes the objects that were created.
   */
  #passesOver(written: TrailChange): boolean {
    const isObject = ({ before, after }: TrailChange): boolean => !!(after ?? before)?.isObject;
    const stage = (change: TrailChange, wanted: Content | undefined): number =>
      isObject(change) ? (wanted ? 1 : 2) : 0;
    const own = stage(written, written.after);
    const comesFirst = (other: TrailChange | undefined): boolean => {
      if (other === undefined || other === written) return false;
      const wanted = this.#search.onlyDeletions ? other.before : this.#atStart.get(other.key);
      const its = stage(other, wanted);
      return its < own || (own === 0 && its === 0 && other.key < written.key);
    };
    if (comesFirst(this.#differing.get(this.#witness))) return true;
    for (const other of this.#differing.values()) {
      this.#witness = other.key;
      if (comesFirst(other)) return true;
    }
    return false;
  }
}
