import { EMPTY_BYTES, type KeyText, keyBytes } from '../../../base/bytes.js';
import { MINUTE } from '../../../base/period.js';
import { ToolError } from '../../../base/tool-error.js';
import { USUAL_LIMITS } from '../../../client/packer.js';
import { glanceAt, partsIn } from '../../sources/abilities.js';
import { lossesIn, spanText } from '../../sources/gaps.js';
import { RevisionChooser } from '../../sources/time/choose-revision.js';
import type { Moment } from '../../sources/time/moment.js';
import type { RevisionRun } from '../touched-keys.js';
import type { WritePolicy } from '../write-policy.js';
import { findLastChange } from './last-change.js';
import {
  type Commit,
  type Content,
  contentOf,
  readTrail,
  restores,
  type TrailChange,
} from './trail.js';
import { type ChangeSearch, UserChanges } from './user-changes.js';

/*
 * "The last change" and "the last ten minutes" mean something else once a command has written, and
 * a repeated command would take its own work back. Nothing records that it ran, and it may have run
 * on another machine. So this file looks in the history for revisions that a run could have made.
 * Another client can make the very same ones, so mostly all that follows is a refusal, with the
 * revisions of each reading. DESIGN.md has the cases.
 */

/** Before the last change, this many revisions are searched for the writes of a run. */
const RECENT_REVISIONS = 1000;
/** A run is no longer thought of once the keys have been changed in this many further revisions. */
const RECENT_COMMITS = 100;
/** The change that a run has taken back is looked for in this many backups or logs. */
const MAX_STORED_PARTS = 4;
/** How long a run is taken to have planned and asked before its first write. */
const PLANNING_MILLIS = MINUTE;

/** The revisions that the user may mean. */
export interface Reading {
  /** Completes a sentence that begins with "To". */
  readonly purpose: string;
  readonly run: RevisionRun;
}

/** It is not known which changes a command line means. */
export class DoubtfulChangesError extends ToolError {
  readonly readings: readonly Reading[];

  constructor(message: string, readings: readonly Reading[]) {
    super('invalid-argument', message);
    this.readings = readings.filter(({ run }) => run.first <= run.last);
  }
}

type Search = ChangeSearch & Pick<WritePolicy, 'takesLeased'>;

const textOf = ({ first, last }: RevisionRun): string => spanText({ from: first, to: last });
const hasPuts = ({ changes }: Commit): boolean => changes.some(({ after }) => after !== undefined);
const isLeased = ({ before, after }: TrailChange): boolean =>
  Boolean(before?.lease || after?.lease);

/** Whether a revision has the shape of one of our transactions, which write keys in their order. */
function couldBeOurs({ isGap, changes }: Commit, { takesLeased }: Search): boolean {
  const fits = ({ key, before, after }: TrailChange, at: number): boolean =>
    key > (changes[at - 1]?.key ?? '') &&
    (takesLeased === true || !before?.lease || before.lease === after?.lease);
  return !isGap && changes.length <= USUAL_LIMITS.operations && changes.every(fits);
}

/** Such a transaction is seldom anybody else's, if it also restores what the keys had. */
function isBulkPut(commit: Commit, search: Search): boolean {
  return commit.changes.length > 1 && hasPuts(commit) && couldBeOurs(commit, search);
}

/** Returns the revision of which this one takes back all or a part, as a run would. */
function undoneBy(commit: Commit, search: Search): Commit | undefined {
  const [first, second] = commit.changes;
  const undone = first?.earlier?.commit;
  const isUndo = ({ earlier, after }: TrailChange): boolean =>
    earlier?.commit === undone && restores(after, earlier?.before);
  if (!first || !undone || !couldBeOurs(commit, search) || !commit.changes.every(isUndo))
    return undefined;
  const isPassedOver = (change: TrailChange): boolean =>
    change.key < first.key &&
    !isLeased(change) &&
    !change.before?.isObject &&
    (change.later?.commit.last ?? Infinity) > commit.last;
  return !second && undone.changes.some(isPassedOver) ? undefined : undone;
}

/** Returns the changes of a revision that are still the last ones of their keys. */
function stillInEffect({ changes }: Commit): TrailChange[] {
  return changes.filter(({ later }) => later === undefined);
}

/**
 * Returns what `revert KEY` takes back: the last change, or the deletion that an interrupted run has
 * begun to take back.
 * @throws DoubtfulChangesError if the last change may be that of an earlier run, or came after one
 */
export async function unlessRepeated(search: Search, last: RevisionRun): Promise<RevisionRun> {
  if (last.first < last.last) return last;
  const { commits, isPastUnknown } = await recentTrail(search, last);
  const [newest, ...others] = commits.slice(-RECENT_COMMITS).reverse();
  if (newest === undefined) return last;
  const all = { purpose: `revert ${textOf(last)} all the same`, run: last };
  const undone = undoneBy(newest, search);
  if (undone !== undefined) {
    const rest = stillInEffect(undone);
    // To go on with a deletion destroys nothing, even if the writes were another client's.
    const isBegun = [newest, ...others].some(
      (each) => isBulkPut(each, search) && undoneBy(each, search) === undone,
    );
    if (isBegun && rest.length > 0 && rest.every(({ after }) => after === undefined)) return undone;
    throw repeatError(newest, undone, all);
  }
  if (isPastUnknown) {
    const message = `${textOf(newest)} may be from an earlier run of this command, and the history before it is compacted`;
    throw new DoubtfulChangesError(message, [all]);
  }
  for (const commit of others) {
    const earlier = undoneBy(commit, search);
    if (earlier && (isBulkPut(commit, search) || stillInEffect(earlier).length > 0))
      throw repeatError(commit, earlier, all);
  }
  return last;
}

/**
 * For `undelete PREFIX`, which never takes its own writes for a deletion.
 * @param commits those before the deletions that it has chosen
 * @throws DoubtfulChangesError if a run seems to have been interrupted before them
 */
export function requireNoneBegun(
  commits: readonly Commit[],
  chosen: Reading,
  search: Search,
): void {
  const isMissing = ({ after, before }: TrailChange): boolean => !after && !before?.lease;
  for (const commit of commits.slice(-RECENT_COMMITS).reverse()) {
    const isRestore = ({ before, after, earlier }: TrailChange): boolean =>
      !before && earlier !== undefined && restores(after, earlier.before);
    if (!isBulkPut(commit, search) || !commit.changes.every(isRestore)) continue;
    const first = Math.min(...commit.changes.map(({ earlier }) => earlier?.commit.first ?? 0));
    const deletions = commits.filter(({ last }) => first <= last && last < commit.first);
    if (!deletions.some((each) => stillInEffect(each).some(isMissing))) continue;
    const message = `${textOf(commit)} has restored a part of what was deleted, as an interrupted run of this command would, and more was deleted since`;
    const run = { first, last: commit.first - 1 };
    throw new DoubtfulChangesError(message, [{ purpose: 'finish that run', run }, chosen]);
  }
}

function repeatError(commit: Commit, undone: Commit, all: Reading): DoubtfulChangesError {
  const isFinished = stillInEffect(undone).length === 0;
  const what = `${isFinished ? '' : 'a part of '}${textOf(undone)}`;
  const since = commit.last < all.run.first ? ', and keys have changed since' : '';
  const message = `${textOf(commit)} has taken back ${what}, as an earlier run of this command would${since}`;
  const finish = isFinished ? [] : [{ purpose: 'finish that run', run: undone }];
  return new DoubtfulChangesError(message, [...finish, all]);
}

/**
 * Reads the revisions before the last change, and further back if one of them has taken back a
 * change from before these.
 */
async function recentTrail(
  search: Search,
  { last }: RevisionRun,
): Promise<{ commits: Commit[]; isPastUnknown: boolean }> {
  const { source } = search;
  const { compacted } = await source.revisions();
  const start = partsIn(source, 0, last).at(-1)?.from ?? compacted + 1;
  const span = { from: Math.max(start, last - RECENT_REVISIONS), to: last };
  const userChanges = await UserChanges.of(search);
  const commits = (await readTrail(userChanges, span)) ?? [];
  const newest = commits.at(-1);
  const bulk = commits.slice(-RECENT_COMMITS).findLast((each) => isBulkPut(each, search));
  let [from, isPastUnknown] = [span.from, false];
  for (const commit of new Set([newest, bulk])) {
    const change = commit?.changes[0];
    if (!commit || !change || change.earlier || !couldBeOurs(commit, search)) continue;
    const earlier = await glanceAt(source, () => changeBefore(change.key, span.from, search));
    if (earlier && restores(change.after, earlier.before)) from = Math.min(from, earlier.first);
    if (!earlier && commit === newest && commit === bulk) isPastUnknown = compacted > 0;
  }
  const longer = async () => readTrail(userChanges, { from, to: last });
  return {
    commits: (from < span.from && (await glanceAt(source, longer))) || commits,
    isPastUnknown,
  };
}

/** Finds the last change of one key before a revision, and what the key had until then. */
async function changeBefore(
  key: KeyText,
  revision: number,
  { source, decoding }: Search,
): Promise<{ first: number; before: Content | undefined } | undefined> {
  const range = { key: keyBytes(key), rangeEnd: EMPTY_BYTES };
  const limits = { until: revision - 1, maxStoredParts: MAX_STORED_PARTS };
  const found = await findLastChange({ source, range, decoding }, limits);
  if (found === undefined) return undefined;
  const before = contentOf(found.previous, decoding);
  // The end of an object's deletion. It began with the change before.
  if (before === undefined && found.previous !== undefined)
    return changeBefore(key, found.first, { source, range, decoding });
  return { first: found.first, before };
}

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
  const all = {
    purpose: `${onlyDeletions ? 'restore' : 'revert'} the period as it is now`,
    run: period,
  };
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
  const returns = new Returns(commits, first, search);
  let begun: Commit | undefined;
  for (const commit of commits.filter((each) => each.last >= first)) {
    const start = returns.startOfRun(commit);
    const refuse = (why: string, from: number, run = begun ?? commit): never => {
      const message = `${textOf(run)} has restored earlier values, as a run of this command would, and ${why}`;
      const finish = { purpose: 'finish that run', run: { first: from, last: run.first - 1 } };
      throw new DoubtfulChangesError(message, [finish, all]);
    };
    if (start === undefined && begun && takesNewChanges) refuse('keys have changed since', first);
    if (start === undefined) {
      const isUnknown = longer?.isCut && commit.changes.every(({ earlier }) => !earlier);
      if (!isUnknown || onlyDeletions || !isBulkPut(commit, search)) continue;
      const message = `${textOf(commit)} may be from an earlier run of this command, and the history before the period is compacted`;
      throw new DoubtfulChangesError(message, [all]);
    }
    const from = Math.min(start, returns.firstInEffect(longer?.startAt(commit) ?? first));
    if (from < first) refuse('the period has moved on since', from);
    begun ??= commit;
  }
}

/**
 * Returns how far back an earlier run may have reached, if the start is an age. Its writes are in the
 * period, so it ran at most that long ago, and its own period began at most twice as long ago.
 */
async function pastOf({ source, decoding, selection }: Search, { since, first }: Period) {
  if (since?.ageMillis === undefined) return undefined;
  const reach = since.ageMillis + PLANNING_MILLIS;
  const oldest = { millis: since.millis - reach, ageMillis: since.ageMillis + reach };
  const times = { decoding, registryPrefix: selection?.registryPrefix };
  const chooser = await RevisionChooser.of(source, times, oldest, since);
  const revisions = await source.revisions();
  const wanted = chooser.around(oldest).low + 1;
  const readable = Math.max(revisions.compacted, lossesIn(revisions, 0, first - 1).at(-1)?.to ?? 0);
  const { chronology } = chooser;
  return {
    from: Math.min(first, Math.max(wanted, readable + 1)),
    isCut: wanted <= readable,
    /** Returns the first revision that the period of the run with this write may have had. */
    startAt({ last, time }: Commit): number {
      const millis = time?.notBefore ?? chronology.boundsOf(last).notBefore ?? since.millis;
      return chronology.revisionsAt(millis - reach).low + 1;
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

  constructor(commits: readonly Commit[], first: number, search: Search) {
    this.#search = search;
    this.#first = first;
    this.#before = commits.filter(({ last }) => last < first);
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
