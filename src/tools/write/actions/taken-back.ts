import { differenceOf } from '../../../base/key-join.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { isSameObjectContent } from '../../kubernetes/objects/stored-object.js';
import { unlessUnknown } from '../../sources/gaps.js';
import { type KeySource, keyAt } from '../../sources/source.js';
import { withoutChanges } from '../merge-changes.js';
import type { TouchedKey } from '../touched-keys.js';
import type { Action, ActionChange } from './action.js';

/*
 * Finds out whether the changes of an action are still in effect, by comparing its keys with the
 * present. `history` marks an action as "taken back" if none of its changes is in effect any more.
 * And when `revert` warns of the parts of an action that it leaves out, it skips the changes that
 * are gone already.
 */

/** Of a larger action, only this many changes are compared with the present. */
const MAX_COMPARED_CHANGES = 1000;

interface History {
  readonly source: KeySource;
  readonly decoding: DecodeOptions;
}

/** Whether nothing is left of an action. Undefined if the history does not tell. */
export async function isTakenBack(action: Action, history: History): Promise<boolean | undefined> {
  for (const change of [...action.changes.values()].slice(0, MAX_COMPARED_CHANGES)) {
    const isGone = await isUndone(change, history);
    if (isGone !== true) return isGone;
  }
  return action.changes.size > MAX_COMPARED_CHANGES ? undefined : true;
}

/**
 * Whether `revert --merge` would find nothing to do for a change. Undefined if that is not known.
 */
export async function isUndone(
  change: ActionChange,
  history: History,
): Promise<boolean | undefined> {
  const { source } = history;
  if (change.first <= (await source.revisions()).compacted) return undefined;
  return unlessUnknown(compare(change, history));
}

async function compare(change: ActionChange, history: History): Promise<boolean> {
  const { key, first, last, effect, object } = change;
  const current = await keyAt(history.source, key);
  if (current === undefined) return effect === 'created';
  if (effect === 'created' || current.modRevision <= last) return false;
  // The key was changed again. If a merge without this change alters nothing, the change is gone.
  const isObject = object !== undefined;
  const changeRanges: TouchedKey['changeRanges'] = [{ base: first - 1, last }];
  const touched = { changeRanges, firstByOthers: current.modRevision, isObject };
  const { value, conflicts = [] } = (await withoutChanges(key, current, touched, history)) ?? {};
  const wanted = value ?? (await keyAt(history.source, key, first - 1));
  if (wanted === undefined || conflicts.length > 0) return false;
  return isObject
    ? isSameObjectContent(wanted, current, history.decoding)
    : !differenceOf(wanted, current, 'lease');
}
