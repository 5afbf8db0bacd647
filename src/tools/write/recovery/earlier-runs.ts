import { ToolError } from '../../../base/tool-error.js';
import { USUAL_LIMITS } from '../../../client/packer.js';
import { spanText } from '../../sources/gaps.js';
import type { RevisionRun } from '../touched-keys.js';
import type { WritePolicy } from '../write-policy.js';
import { type Commit, restores, type TrailChange } from './trail.js';
import type { ChangeSearch } from './user-changes.js';

/*
 * "The last change" and "the last ten minutes" mean something else once a command has written, and
 * a repeated command would take its own work back. Nothing records that it ran, and it may have run
 * on another machine. So `repeated-change.ts` and `repeated-period.ts` look in the history for
 * revisions that a run could have made, and this file has what they share. Another client can make
 * the very same ones, so mostly all that follows is a refusal, with the revisions of each reading.
 * ../DESIGN.md has the cases.
 */

/** This many revisions are searched for the writes of a run, unless a period says how far to look. */
export const RECENT_REVISIONS = 1000;
/** A run is no longer thought of once the keys have been changed in this many further revisions. */
export const RECENT_COMMITS = 100;

/** The revisions that the user may mean. */
export interface Reading {
  /** Completes a sentence that begins with "To". */
  readonly purpose: string;
  readonly run: RevisionRun;
  /** Whether nothing shows that the user has ever meant these. Their line only shows its plan. */
  readonly isGuess?: boolean;
  /** For `undelete`: whether the deletions from `run.first` on are meant, not the state before them. */
  readonly takesDeletions?: boolean;
  /** For `undelete`: whether the cluster's history is meant in place of the sources that are named. */
  readonly isOwnHistory?: boolean;
  /** For `undelete`: whether it is to follow another reading, whose keys it must not overwrite. */
  readonly isRest?: boolean;
  /** Further flags that its line needs. */
  readonly flags?: readonly string[];
}

/** It is not known which changes a command line means. */
export class DoubtfulChangesError extends ToolError {
  readonly readings: readonly Reading[];

  constructor(message: string, readings: readonly Reading[]) {
    super('invalid-argument', message);
    this.readings = readings.filter(({ run }) => run.first <= run.last);
  }
}

export type Search = ChangeSearch & Pick<WritePolicy, 'takesLeased'>;

export const textOf = ({ first, last }: RevisionRun): string => spanText({ from: first, to: last });
export const hasPuts = ({ changes }: Commit): boolean =>
  changes.some(({ after }) => after !== undefined);
export const isLeased = ({ before, after }: TrailChange): boolean =>
  Boolean(before?.lease || after?.lease);

/** Whether a revision has the shape of one of our transactions, which write keys in their order. */
export function couldBeOurs({ isGap, changes }: Commit, { takesLeased }: Search): boolean {
  const fits = ({ key, before, after }: TrailChange, at: number): boolean =>
    key > (changes[at - 1]?.key ?? '') &&
    (takesLeased === true || !before?.lease || before.lease === after?.lease);
  return !isGap && changes.length <= USUAL_LIMITS.operations && changes.every(fits);
}

/** Such a transaction is seldom anybody else's, if it also restores what the keys had. */
export function isBulkPut(commit: Commit, search: Search): boolean {
  return commit.changes.length > 1 && hasPuts(commit) && couldBeOurs(commit, search);
}

/** Returns the changes of a revision that are still the last ones of their keys. */
export function stillInEffect({ changes }: Commit): TrailChange[] {
  return changes.filter(({ later }) => later === undefined);
}

/** The reading for a user who has not run the command before. */
export function asTyped(purpose: string, run: RevisionRun): Reading {
  return { purpose: `${purpose}, if you have not run this before`, run };
}

/**
 * The reading for a user who has run the command before.
 * @param isGuess whether any client can have made that run's write, and its rest would delete or
 *   replace keys that the command line does not mean
 */
export function asFinished(run: RevisionRun, isGuess = false): Reading {
  const check = isGuess
    ? ', if there was one, check this plan and repeat it without --dry-run'
    : '';
  return { purpose: `finish that run${check}`, run, isGuess };
}

/** A transaction that has restored some keys of the deletions in `run`, while others are missing. */
interface BegunRun {
  readonly write: Commit;
  readonly run: RevisionRun;
}

export function findBegunRun(commits: readonly Commit[], search: Search): BegunRun | undefined {
  const isRestore = ({ before, after, earlier }: TrailChange): boolean =>
    !before && earlier !== undefined && restores(after, earlier.before);
  const restoring = commits
    .slice(-RECENT_COMMITS)
    .filter((commit) => isBulkPut(commit, search) && commit.changes.every(isRestore));
  for (const commit of restoring) {
    const first = Math.min(...commit.changes.map(({ earlier }) => earlier?.commit.first ?? 0));
    // A leased key may be gone for good, but not if the run has restored others of its lease.
    const leases = new Set(commit.changes.map(({ earlier }) => earlier?.before?.lease));
    const isMissing = ({ after, before }: TrailChange): boolean =>
      !after && (!before?.lease || leases.has(before.lease));
    const deletions = commits.filter(({ last }) => first <= last && last < commit.first);
    if (deletions.some((each) => stillInEffect(each).some(isMissing)))
      return { write: commit, run: { first, last: commit.first - 1 } };
  }
  return undefined;
}

/**
 * For a command that has chosen later changes, or a later state, than that run had.
 * @param chosen what it would do now, if that can be named
 */
export function begunRunError(
  { write, run }: BegunRun,
  chosen: readonly Reading[],
): DoubtfulChangesError {
  const message = `${textOf(write)} has restored a part of what was deleted, as an interrupted run of this command would, and the command no longer means those deletions`;
  return new DoubtfulChangesError(message, [...chosen, asFinished(run)]);
}
