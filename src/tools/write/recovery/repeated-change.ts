import { EMPTY_BYTES, type KeyText, keyBytes } from '../../../base/bytes.js';
import { glanceAt, partsIn, sourceAt } from '../../sources/abilities.js';
import { knownKey } from '../../sources/gaps.js';
import type { RevisionRun } from '../touched-keys.js';
import {
  asFinished,
  asTyped,
  couldBeOurs,
  DoubtfulChangesError,
  hasPuts,
  isBulkPut,
  isLeased,
  RECENT_COMMITS,
  RECENT_REVISIONS,
  type Reading,
  type Search,
  stillInEffect,
  textOf,
} from './earlier-runs.js';
import { findLastChange } from './last-change.js';
import {
  type Commit,
  type Content,
  contentOf,
  readTrail,
  restores,
  type TrailChange,
} from './trail.js';
import { UserChanges } from './user-changes.js';

/* Looks for an earlier run of a command that means the last change. See `earlier-runs.ts`. */

/** The change that a run has taken back is looked for in this many backups or logs. */
const MAX_STORED_PARTS = 4;
/**
 * People set a key back by hand too. So a finished revert of one key is thought of only until the
 * keys have been changed in this many further revisions.
 */
const RECENT_FOR_ONE_KEY = 5;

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
  const all = asTyped(`revert ${textOf(last)}`, last);
  const undone = undoneBy(newest, search);
  if (undone !== undefined) {
    const rest = stillInEffect(undone);
    // To go on with a deletion destroys nothing, even if the writes were another client's.
    const isBegun = [newest, ...others].some(
      (each) => isBulkPut(each, search) && undoneBy(each, search) === undone,
    );
    if (isBegun && rest.length > 0 && rest.every(({ after }) => after === undefined)) return undone;
    throw repeatError(newest, undone, all, search);
  }
  if (isPastUnknown) {
    const message = `${textOf(newest)} may be from an earlier run of this command, and the history before it is compacted`;
    throw new DoubtfulChangesError(message, [all]);
  }
  for (const [age, commit] of others.entries()) {
    const earlier = undoneBy(commit, search);
    // A finished run that has only deleted looks like any temporary key, and is not thought of.
    const isTelling = hasPuts(commit) && (age < RECENT_FOR_ONE_KEY || isBulkPut(commit, search));
    if (earlier && (isTelling || stillInEffect(earlier).length > 0))
      throw repeatError(commit, earlier, all, search);
  }
  return last;
}

function repeatError(
  commit: Commit,
  undone: Commit,
  all: Reading,
  search: Search,
): DoubtfulChangesError {
  const rest = stillInEffect(undone);
  const isFinished = rest.length === 0;
  const what = `${isFinished ? '' : 'a part of '}${textOf(undone)}`;
  const since = commit.last < all.run.first ? ', and keys have changed since' : '';
  const message = `${textOf(commit)} has taken back ${what}, as an earlier run of this command would${since}`;
  const isGuess = !isBulkPut(commit, search) && rest.some(({ after }) => after !== undefined);
  const finish = isFinished ? [] : [asFinished(undone, isGuess)];
  return new DoubtfulChangesError(message, [all, ...finish]);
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
    if (!earlier && commit === newest)
      isPastUnknown = commit === bulk ? compacted > 0 : await mayUndoCompacted(change, search);
  }
  const longer = async () => readTrail(userChanges, { from, to: last });
  return {
    commits: (from < span.from && (await glanceAt(source, longer))) || commits,
    isPastUnknown,
  };
}

/**
 * Whether a change could be a run's, although the write that it has replaced is compacted. A run had
 * that write in its history. So it must have come sooner after it than the history reaches back, and
 * be the opposite of what the write's version shows: a creation or an update.
 */
async function mayUndoCompacted(
  { key, commit, after }: TrailChange,
  search: Search,
): Promise<boolean> {
  const { source } = search;
  const replaced = await knownKey(source, keyBytes(key), commit.first - 1);
  if (replaced === undefined || (replaced.version === 1) !== (after === undefined)) return false;
  const { current, compacted } = await (await sourceAt(source, undefined)).revisions();
  const { modRevision } = replaced;
  return modRevision <= compacted && commit.first - modRevision <= current - compacted;
}

/** Finds the last change of one key before a revision, and what the key had until then. */
export async function changeBefore(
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
