import { firstIndex } from '../../../base/sorted-keys.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { hasLog } from '../../sources/abilities.js';
import { type KeySource, keyAt } from '../../sources/source.js';
import { joinedRuns, type RevisionRun } from '../touched-keys.js';
import { type Action, type ActionChange, isDeletion } from './action.js';
import type { Coverage } from './coverage.js';
import { type Standing, standingOf } from './taken-back.js';
import { type ActionSearch, wholeActions } from './whole-actions.js';
import { MAX_READ_CHANGES } from './window-reader.js';

/*
 * Finds the changes that belong to the same actions as those that a write takes back, but that the
 * user has not selected. If a script has deleted `/app/a` and `/app/b`, then `undelete /app/a`
 * leaves out `/app/b`. `cli/write/left-out.ts` prints the result as a warning.
 */

/**
 * For this many left-out changes it is checked whether somebody has taken them back already. Any
 * further ones are named without that check.
 */
const MAX_COMPARED_CHANGES = 1000;

/** An action of which a write takes back only a part. */
interface PartialAction extends Pick<Standing, 'obstacle'> {
  readonly action: Action;
  readonly leftOut: readonly ActionChange[];
  /** The revisions that take back the chosen part together with the rest. */
  readonly runs: readonly RevisionRun[];
}

export interface LeftOut {
  readonly partial: readonly PartialAction[];
  /** The revisions of all actions of which the write takes back something. */
  readonly runs: readonly RevisionRun[];
  /**
   * Whether `runs` includes every selected change. Changes in a gap, for example, are in no action.
   */
  readonly hasAllChosen: boolean;
  /** The actions of the revisions before this one were not looked at; 0 if all were. */
  readonly uncheckedBefore: number;
}

interface History extends Pick<ActionSearch, 'source' | 'chronology' | 'until'> {
  /** The cluster that is written to. */
  readonly cluster: KeySource;
  readonly decoding: DecodeOptions;
}

/**
 * Finds the parts of actions that a write leaves out. Undefined if the user may not read all keys.
 */
export async function findLeftOut(
  coverage: Coverage,
  history: History,
): Promise<LeftOut | undefined> {
  const { revisions, onlyDeletions } = coverage;
  if (revisions.length > MAX_READ_CHANGES) {
    const last = revisions.reduce((most, revision) => Math.max(most, revision));
    return { partial: [], runs: [], hasAllChosen: false, uncheckedBefore: last + 1 };
  }
  const isWanted = ({ changes }: Action) => [...changes.values()].some(coverage.isChosen);
  // A log would only add the users, and its damage would make the write count as incomplete.
  const source = hasLog(history.source) ? history.source.database : history.source;
  const found = source && (await wholeActions({ ...history, source, revisions, isWanted }));
  if (found === undefined) return undefined;
  let comparisons = MAX_COMPARED_CHANGES;
  const isInEffect = async (change: ActionChange): Promise<boolean> => {
    if (comparisons-- <= 0) return true;
    if (onlyDeletions) return (await keyAt(history.cluster, change.key)) === undefined;
    return (await standingOf([change], history)).isTakenBack !== true;
  };
  const partial: PartialAction[] = [];
  const all: RevisionRun[][] = [];
  for (const action of found.actions) {
    const changes = [...action.changes.values()].filter((one) => !onlyDeletions || isDeletion(one));
    const leftOut: ActionChange[] = [];
    for (const change of changes) {
      if (coverage.isChosen(change) || coverage.comesAlong(change)) continue;
      if (await isInEffect(change)) leftOut.push(change);
    }
    // If the action did more than delete, the user of `undelete` is offered only the revisions of
    // its deletions.
    const runs = changes.length === action.changes.size ? action.runs : revisionsOf(changes);
    all.push(runs);
    if (leftOut.length === 0) continue;
    const isCompared = comparisons >= 0 && history.source === history.cluster;
    const { obstacle } = isCompared ? await standingOf(leftOut, history) : {};
    partial.push({ action, leftOut, runs, obstacle });
  }
  const runs = joinedRuns(all.flat());
  const hasAllChosen = revisions.every((revision) => includes(runs, revision));
  return { partial, runs, hasAllChosen, uncheckedBefore: found.from };
}

function includes(runs: readonly RevisionRun[], revision: number): boolean {
  const run = runs[firstIndex(runs, ({ last }) => last >= revision)];
  return run !== undefined && run.first <= revision;
}

function revisionsOf(changes: readonly ActionChange[]): RevisionRun[] {
  const revisions = changes.flatMap(({ first, last }) => [first, last]);
  return joinedRuns(revisions.map((revision) => ({ first: revision, last: revision })));
}
