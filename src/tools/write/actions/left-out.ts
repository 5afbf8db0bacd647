import { firstIndex } from '../../../base/sorted-keys.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { type KeySource, keyAt } from '../../sources/source.js';
import { joinedRuns, type RevisionRun } from '../touched-keys.js';
import { type Action, type ActionChange, isDeletion } from './action.js';
import type { Coverage } from './coverage.js';
import { isUndone } from './taken-back.js';
import { type ActionSearch, wholeActions } from './whole-actions.js';
import { MAX_READ_CHANGES } from './window-reader.js';

/** Of the further changes, it is not checked whether somebody has taken them back already. */
const MAX_COMPARED_CHANGES = 1000;

/** An action of which a write takes back only a part. */
interface PartialAction {
  readonly action: Action;
  readonly leftOut: readonly ActionChange[];
  /** The revisions that take back the chosen part together with the rest. */
  readonly runs: readonly RevisionRun[];
}

export interface LeftOut {
  readonly partial: readonly PartialAction[];
  /** The revisions of all actions of which the write takes back something. */
  readonly runs: readonly RevisionRun[];
  /** Whether those have all that is selected. Changes in a gap, for example, belong to no action. */
  readonly hasAllChosen: boolean;
  /** The actions of the revisions before this one were not looked at; 0 if all were. */
  readonly uncheckedBefore: number;
}

interface History extends Pick<ActionSearch, 'source' | 'timeline' | 'until'> {
  /** The cluster that is written to. */
  readonly cluster: KeySource;
  readonly decoding: DecodeOptions;
}

/** Finds the parts of actions that a write leaves out. Undefined if the user may not read all keys. */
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
  const found = await wholeActions({ ...history, revisions, isWanted });
  if (found === undefined) return undefined;
  let comparisons = MAX_COMPARED_CHANGES;
  const isStillThere = async (change: ActionChange): Promise<boolean> => {
    if (comparisons-- <= 0) return true;
    if (onlyDeletions) return (await keyAt(history.cluster, change.key)) === undefined;
    return (await isUndone(change, history)) !== true;
  };
  const partial: PartialAction[] = [];
  const all: RevisionRun[][] = [];
  for (const action of found.actions) {
    const changes = [...action.changes.values()].filter((one) => !onlyDeletions || isDeletion(one));
    const leftOut: ActionChange[] = [];
    for (const change of changes) {
      if (coverage.isChosen(change) || coverage.comesAlong(change)) continue;
      if (await isStillThere(change)) leftOut.push(change);
    }
    const runs = changes.length === action.changes.size ? action.runs : revisionsOf(changes);
    all.push(runs);
    if (leftOut.length > 0) partial.push({ action, leftOut, runs });
  }
  const runs = joinedRuns(all.flat());
  const hasAllChosen = revisions.every((revision) => {
    const run = runs[firstIndex(runs, ({ last }) => last >= revision)];
    return run !== undefined && run.first <= revision;
  });
  return { partial, runs, hasAllChosen, uncheckedBefore: found.from };
}

function revisionsOf(changes: readonly ActionChange[]): RevisionRun[] {
  const revisions = changes.flatMap(({ first, last }) => [first, last]);
  return joinedRuns(revisions.map((revision) => ({ first: revision, last: revision })));
}
