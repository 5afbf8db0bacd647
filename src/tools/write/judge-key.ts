import { shownText } from '../../base/shown-key.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { isSameObject, type StoredObject } from '../kubernetes/objects/stored-object.js';
import { knownKey } from '../sources/gaps.js';
import { type KeySource, keyAt } from '../sources/source.js';
import { isSameContent, withoutChanges } from './merge-changes.js';
import type { ChosenChanges, TouchedKey } from './touched-keys.js';
import type { WritePolicy } from './write-policy.js';

/*
 * Decides what a revert does with one key. The rule is that a key returns as it last was, without
 * the chosen changes. That is simple if nobody has changed the key since. Otherwise the later
 * changes are merged in, or the key is a conflict and stays as it is. `revert-plan.ts` asks this
 * for every key that the chosen revisions have touched.
 */

/** A conflict names at most this many fields. */
const MAX_NAMED_FIELDS = 5;
/**
 * Without `--merge`, a merge is tried only to tell the user whether that flag would help. Larger
 * values than this are not worth the time.
 */
const MAX_TRIED_BYTES = 64 * 1024;

export interface JudgeOptions
  extends Pick<ChosenChanges, 'source' | 'onlyDeletions' | 'decoding'>,
    WritePolicy {
  /** The cluster that is changed. Except with `onlyDeletions`, it is also the source. */
  readonly into: KeySource;
  /**
   * Whether a key that has changed again keeps its later changes, field by field. With
   * `overwrites`, a field that both changes have set gets its earlier value.
   */
  readonly merges?: boolean | undefined;
  /**
   * The revision of the cluster in the plan that the user has agreed to. A key that was changed
   * after it is always a conflict, because the user has not seen that change.
   */
  readonly agreedAt?: number | undefined;
}

/** A key before its first chosen change, and now. A side is undefined if the key did not exist. */
export interface KeySides {
  readonly key: Buffer;
  readonly wanted: KeyValue | undefined;
  readonly current: KeyValue | undefined;
}

type Judgement =
  /** The key is as wanted already. */
  | { readonly kind: 'unchanged' }
  /** The key gets its earlier content. */
  | { readonly kind: 'write' }
  /**
   * The key gets merged content. `isMerged` is false if all later changes that the content keeps
   * were made by Kubernetes itself.
   */
  | { readonly kind: 'write'; readonly wanted: KeyValue | undefined; readonly isMerged: boolean }
  /** `reason` is the rest of a sentence that begins with the key. */
  | { readonly kind: 'conflict'; readonly reason: string };

export class KeyJudge {
  readonly #options: JudgeOptions;
  readonly #objectOf: (keyValue: KeyValue | undefined) => StoredObject | undefined;

  /** @param objectOf returns the Kubernetes object in a value, if there is a readable one */
  constructor(
    options: JudgeOptions,
    objectOf: (keyValue: KeyValue | undefined) => StoredObject | undefined,
  ) {
    this.#options = options;
    this.#objectOf = objectOf;
  }

  async judge(sides: KeySides, touched: TouchedKey): Promise<Judgement> {
    const { overwrites, merges, onlyDeletions, agreedAt = Infinity } = this.#options;
    const { firstByOthers, lastByOthers, lastByKubernetes } = touched;
    if (await this.#isAsWanted(sides, touched)) return { kind: 'unchanged' };
    if (lastByOthers > agreedAt)
      return { kind: 'conflict', reason: `was changed again at revision ${lastByOthers}` };
    if (onlyDeletions) {
      if (sides.current && !overwrites) return { kind: 'conflict', reason: 'exists again' };
      return { kind: 'write' };
    }
    if (!overwrites && this.#wouldCancelDeletion(sides, touched)) {
      const reason = 'was already being deleted before; --overwrite reverts that deletion too';
      return { kind: 'conflict', reason };
    }
    const hasLaterChanges = firstByOthers > 0 || lastByKubernetes > 0;
    if (!hasLaterChanges) return { kind: 'write' };
    if (!overwrites && (await this.#wasDeletedAgain(sides, touched)))
      return { kind: 'conflict', reason: conflictText(touched, undefined, false) };
    const resetsWholeKey = firstByOthers > 0 && overwrites && !merges;
    if (resetsWholeKey || (await this.#isNothingLost(sides, touched))) return { kind: 'write' };
    return this.#merge(sides, touched);
  }

  async #isAsWanted({ wanted, current }: KeySides, { isObject }: TouchedKey): Promise<boolean> {
    const { into, lostLeases, decoding } = this.#options;
    if (isSameContent(wanted, current, isObject, decoding)) return true;
    // With `--without-leases`, a key whose lease has ended is written without a lease. If the
    // cluster has it in that form already, as after an earlier run, nothing is left to do.
    return (
      lostLeases === 'drop' &&
      wanted !== undefined &&
      isSameContent({ ...wanted, lease: 0n }, current, isObject, decoding) &&
      (await into.leaseSeconds(wanted.lease)) === undefined
    );
  }

  /**
   * Whether the chosen changes have only edited an object that was waiting for its finalizers. An
   * object is never written back with its mark of deletion, so that would also take back a deletion
   * which the user has not chosen.
   */
  #wouldCancelDeletion({ wanted }: KeySides, { beforeDeletion }: TouchedKey): boolean {
    return beforeDeletion === undefined && this.#objectOf(wanted)?.isTerminating === true;
  }

  /**
   * Whether the chosen changes have deleted a key that others have then created and deleted again.
   * The key looks untouched, because it is still absent. But bringing it back would also take back
   * the second deletion, and with an outdated value. That does not hold if the key had the wanted
   * content in between, as after a revert and its undo.
   */
  async #wasDeletedAgain(
    { key, wanted, current }: KeySides,
    touched: TouchedKey,
  ): Promise<boolean> {
    const { source, decoding } = this.#options;
    const { changeRanges, lastByOthers, isObject } = touched;
    const last = changeRanges.at(-1)?.last ?? 0;
    if (current !== undefined || lastByOthers <= last) return false;
    if ((await keyAt(source, key, last)) !== undefined) return false;
    const lastContent = await knownKey(source, key, lastByOthers - 1);
    return !isSameContent(lastContent, wanted, isObject, decoding);
  }

  /**
   * Whether others have changed the key later, but writing its earlier content loses none of that.
   */
  async #isNothingLost({ key, wanted, current }: KeySides, touched: TouchedKey): Promise<boolean> {
    const { source, decoding } = this.#options;
    const { changeRanges, firstByOthers, isObject } = touched;
    const [{ last }] = changeRanges;
    if (changeRanges.length > 1 || firstByOthers <= last) return false;
    const afterChosen = await keyAt(source, key, last);
    // The later changes have cancelled each other out.
    if (isSameContent(afterChosen, current, isObject, decoding)) return true;
    // The chosen changes have replaced an object by another one of the same name, and that one has
    // been deleted since. The revert would have had to delete it too.
    const [earlier, successor] = [this.#objectOf(wanted), this.#objectOf(afterChosen)];
    return !current && !!earlier && !!successor && !isSameObject(earlier, successor);
  }

  async #merge({ key, current }: KeySides, touched: TouchedKey): Promise<Judgement> {
    const { overwrites, merges, decoding } = this.#options;
    const isChangedByOthers = touched.firstByOthers > 0;
    // What only Kubernetes has set meanwhile, such as the node of a pod, is kept by a merge even
    // without `--merge`.
    const mayMerge = merges || !isChangedByOthers;
    const isTried = mayMerge || (current?.value.length ?? 0) <= MAX_TRIED_BYTES;
    const merged = isTried ? await withoutChanges(key, current, touched, this.#options) : undefined;
    const isSettled = merged?.conflicts.length === 0 || overwrites;
    if (!mayMerge || !isSettled)
      return { kind: 'conflict', reason: conflictText(touched, merged?.conflicts, mayMerge) };
    // The values cannot be merged, so `--overwrite` resets the whole key.
    if (merged === undefined) return { kind: 'write' };
    if (isSameContent(merged.value, current, touched.isObject, decoding))
      return { kind: 'unchanged' };
    return { kind: 'write', wanted: merged.value, isMerged: isChangedByOthers };
  }
}

/**
 * Says who has changed a key again, in which fields, and which flags settle the conflict.
 * @param fields those that both changes have set; undefined if the values cannot be merged
 */
function conflictText(
  { firstByOthers, lastByKubernetes, isFirstByOthersInGap }: TouchedKey,
  fields: readonly string[] | undefined,
  isMerging: boolean,
): string {
  const isByKubernetes = firstByOthers === 0;
  const again = isByKubernetes
    ? `was changed again by Kubernetes at revision ${lastByKubernetes}`
    : `was changed again ${isFirstByOthersInGap ? 'by' : 'at'} revision ${firstByOthers}`;
  if (fields === undefined)
    return `${again}${isMerging ? ', and cannot be merged' : ''}; --overwrite resets the whole key`;
  if (fields.length === 0) return `${again}, in other fields; --merge keeps those`;
  const names = fields.slice(0, MAX_NAMED_FIELDS).map((path) => shownText(path || '(all)'));
  const flags = isByKubernetes ? '--overwrite' : '--merge --overwrite';
  return `${again}${isByKubernetes ? '' : ' or later'}, in the same fields: ${names.join(', ')}; ${flags} reverts those and keeps the rest`;
}
