import { type KeyText, keyText } from '../../../base/bytes.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { unlessUnknown } from '../../sources/gaps.js';
import { type KeySource, keyAt } from '../../sources/source.js';
import { isSameContent, withoutChanges } from '../merge-changes.js';
import type { TouchedKey } from '../touched-keys.js';
import type { ActionChange } from './action.js';

/*
 * Finds out whether the changes of an action are still in effect, by comparing its keys with the
 * present. `history` marks an action as "taken back" if none of its changes is in effect any more.
 * And when `revert` warns of the parts of an action that it leaves out, it skips the changes that
 * are gone already. The same comparison shows where `revert` would refuse, so that no such command
 * is recommended.
 */

/** Of a larger action, only this many changes are compared with the present. */
const MAX_COMPARED_CHANGES = 1000;

interface History {
  readonly source: KeySource;
  readonly decoding: DecodeOptions;
  /** The last revision of each key, as far as the caller knows. A missing key does not show it. */
  readonly lastChanges?: ReadonlyMap<KeyText, number>;
}

/** Why `revert --merge` leaves a key as it is, with the words for people. */
export const OBSTACLES = {
  'lease-ended': 'the lease has ended',
  'lease-held': 'held by a live lease',
  'changed-again': 'a later change conflicts with it',
} as const;

export type Obstacle = keyof typeof OBSTACLES;

type Change = Pick<ActionChange, 'key' | 'first' | 'last' | 'effect' | 'object' | 'earlierLease'>;
type ChangeState = 'undone' | 'in-effect' | Obstacle;

export interface Standing {
  /** Whether none of the changes is left. Undefined if that is not known. */
  readonly isTakenBack?: boolean | undefined;
  /** Set if `revert` is known to refuse all changes that are left. */
  readonly obstacle?: Obstacle | undefined;
}

/** Compares some changes with the present. */
export async function standingOf(changes: Iterable<Change>, history: History): Promise<Standing> {
  let obstacle: Obstacle | undefined;
  let count = 0;
  for (const change of changes) {
    const state = ++count > MAX_COMPARED_CHANGES ? undefined : await stateOf(change, history);
    if (state === undefined && obstacle === undefined) return {};
    if (state === undefined || state === 'in-effect') return { isTakenBack: false };
    if (state !== 'undone') obstacle ??= state;
  }
  return { isTakenBack: obstacle === undefined, obstacle };
}

/** Returns what `revert --merge` would find for a change. Undefined if that is not known. */
async function stateOf(change: Change, history: History): Promise<ChangeState | undefined> {
  if (change.first <= (await history.source.revisions()).compacted) return undefined;
  return unlessUnknown(compare(change, history));
}

async function compare(change: Change, history: History): Promise<ChangeState> {
  const { key, first, last, effect, object, earlierLease } = change;
  const { source, decoding } = history;
  const current = await keyAt(source, key);
  if (current === undefined && effect === 'created') return 'undone';
  const isLastDeletion =
    effect === 'deleted' && (history.lastChanges?.get(keyText(key)) ?? last) <= last;
  const isUntouched = current ? current.modRevision <= last : isLastDeletion;
  if (isUntouched) return stateByLease(current, earlierLease, source);
  const isObject = object !== undefined;
  // Kubernetes' own later changes are no conflict, and only the plan of a revert tells them apart.
  if (isObject && (current === undefined || effect === 'created')) return 'in-effect';
  if (current === undefined) return 'changed-again';
  if (effect === 'created') {
    if (current.lease !== 0n) return 'lease-held';
    const isAsCreated = isSameContent(await keyAt(source, key, last), current, false, decoding);
    return isAsCreated ? 'in-effect' : 'changed-again';
  }
  // The key was changed again. If a merge without this change alters nothing, the change is gone.
  const changeRanges: TouchedKey['changeRanges'] = [{ base: first - 1, last }];
  const touched = { changeRanges, firstByOthers: current.modRevision, isObject };
  const merged = await withoutChanges(key, current, touched, history);
  const wanted = merged ? merged.value : await keyAt(source, key, first - 1);
  const hasConflicts = merged !== undefined && merged.conflicts.length > 0;
  if (!hasConflicts && isSameContent(wanted, current, isObject, decoding)) return 'undone';
  if (isObject) return 'in-effect';
  const state = await stateByLease(current, wanted?.lease ?? 0n, source);
  return state === 'in-effect' && (merged === undefined || hasConflicts) ? 'changed-again' : state;
}

/** As in `apply-plan.ts`: a key is neither taken from a live lease nor given one that has ended. */
async function stateByLease(
  current: KeyValue | undefined,
  wanted: Change['earlierLease'],
  source: KeySource,
): Promise<ChangeState> {
  const holder = current?.lease ?? 0n;
  if (wanted === holder) return 'in-effect';
  if (holder !== 0n) return 'lease-held';
  const hasEnded = wanted === 'ended' || (await source.leaseSeconds(wanted)) === undefined;
  return hasEnded ? 'lease-ended' : 'in-effect';
}
