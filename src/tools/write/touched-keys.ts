import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { boundsOf, isWithin } from '../../base/range-bounds.js';
import { ToolError } from '../../base/tool-error.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { matchesContent } from '../decoding/content-match.js';
import { type DecodeOptions, decodeValue } from '../decoding/decode-value.js';
import { parseObjectKey } from '../decoding/object-key.js';
import {
  NAMESPACES_DIRECTORY,
  registryRange,
  type Selection,
} from '../decoding/object-selector.js';
import {
  AUTOSCALING,
  deletionPhase,
  OWNED_OBJECTS,
  routineOfChange,
  routineOfKey,
  STATUS_UPDATES,
} from '../decoding/routine-changes.js';
import { requireKnownKinds } from '../decoding/selection-matches.js';
import { deletionOf } from '../files/keys/changes.js';
import { Autoscalers } from '../read/autoscalers.js';
import { partsIn } from '../sources/abilities.js';
import { revisionBefore } from '../sources/gaps.js';
import { type KeyChange, keyHistory } from '../sources/key-history.js';
import { findRegistryPrefix, selectChanges } from '../sources/selected-objects.js';
import {
  type KeySource,
  keysAt,
  prefixRange,
  type RevisionSpan,
  type SourceChange,
  type SourceRange,
  type SourceRevisions,
} from '../sources/source.js';

/*
 * The first step of a revert. The user has chosen some revisions, and this file reads the history
 * from there to the present, to find the keys that those revisions have changed. For each key it
 * notes which changes are to be taken back ("chosen"), and whether other changes came later and
 * have to stay. It keeps revisions and no values, so that a million keys fit into memory.
 * `revert-plan.ts` then decides what becomes of each key. DESIGN.md in this folder walks through an
 * example.
 */

/** Maximum number of keys that one plan takes back. Each takes about 300 bytes of memory. */
const MAX_KEYS = 1_000_000;
/**
 * The revisions after the chosen ones are read to find later changes. If more than this many of
 * them would have to come from backups, they are not read one by one. Each key with a chosen change
 * is then only compared before and after them.
 */
const MAX_LATER_REVISIONS = 10_000;
/**
 * To restore a deleted object, the keys of a revision before the deletion (a "state") are searched
 * for the objects that it owned. Each search is costly. Once there are this many states, further
 * deletions share one even if revisions that were not read lie between them. See `#stateAt`.
 */
const MAX_EXACT_STATES = 50;

/** Consecutive revisions. Both ends are included. */
export interface RevisionRun {
  readonly first: number;
  readonly last: number;
}

/** Sorts runs, and joins those that touch. */
export function joinedRuns(all: readonly RevisionRun[]): RevisionRun[] {
  const runs: RevisionRun[] = [];
  for (const run of all.toSorted((a, b) => a.first - b.first)) {
    const before = runs.at(-1);
    if (before === undefined || run.first > before.last + 1) runs.push(run);
    else runs[runs.length - 1] = { first: before.first, last: Math.max(before.last, run.last) };
  }
  return runs;
}

/** The changes to take back. */
export interface ChosenChanges {
  /** The source whose history has the changes. */
  readonly source: KeySource;
  /**
   * The chosen revisions. The runs are sorted, do not touch, and lie above the compacted revision.
   */
  readonly runs: readonly RevisionRun[];
  readonly range: SourceRange;
  /** Further limits the keys to these Kubernetes objects. */
  readonly selection?: Selection | undefined;
  /** Whether only the last deletion of each key is chosen. Default: false. */
  readonly onlyDeletions?: boolean | undefined;
  readonly decoding: DecodeOptions;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Chosen changes of one key that can be taken back in one step, because no change that has to stay
 * lies between them. For changes at the revisions 4 and 6, `base` is 3 and `last` is 6.
 */
interface ChangeRange {
  /** A revision at which the key still had its content from before these changes. */
  readonly base: number;
  /** The revision of the last of these changes. */
  last: number;
}

/** A key with chosen changes. */
export interface TouchedKey {
  /** The chosen changes, oldest first. A new range begins after each change that has to stay. */
  readonly changeRanges: [ChangeRange, ...ChangeRange[]];
  /**
   * The revision at which a person or a program first changed the key again after a chosen change,
   * or 0. Chosen changes and the routine work of Kubernetes do not count.
   */
  firstByOthers: number;
  /**
   * Whether the change of `firstByOthers` is known only from comparing the key before and after a
   * span of revisions. The key may then have been changed at an earlier revision too.
   */
  isFirstByOthersInGap?: boolean;
  /** Like `firstByOthers`, but the revision of the last such change. */
  lastByOthers: number;
  /**
   * The revision at which Kubernetes last changed more than the status of the object, as an
   * autoscaler does, or 0.
   */
  lastByKubernetes: number;
  readonly isObject: boolean;
  /**
   * For an object: the past revision at which a restore looks for the other objects that this
   * object needs or owns.
   */
  state: number;
  /** For an object whose deletion is chosen: the last revision before the deletion began. */
  beforeDeletion?: number;
}

export interface TouchedKeys {
  readonly keys: ReadonlyMap<KeyText, TouchedKey>;
  /** The prefix of the Kubernetes objects; undefined if the source has none. */
  readonly registry: string | undefined;
  /** The number of chosen changes that Kubernetes has made by itself, and that are left to it. */
  readonly routineCount: number;
}

/**
 * Reads the history from the first chosen revision on.
 * @throws ToolError, SeveralRegistriesError
 */
export function findTouchedKeys(
  chosen: ChosenChanges,
  revisions: SourceRevisions,
): Promise<TouchedKeys> {
  return new Search(chosen).run(revisions);
}

/**
 * Returns the prefix under which a Kubernetes API server keeps a key, such as `/registry/`, or
 * undefined if there is none. Such a prefix is recognized by the namespaces below it.
 */
export async function registryAbove(source: KeySource, key: string): Promise<string | undefined> {
  for (let end = key.indexOf('/'); end >= 0; end = key.indexOf('/', end + 1)) {
    if (await isRegistry(source, key.slice(0, end + 1))) return key.slice(0, end + 1);
  }
  return undefined;
}

async function isRegistry(source: KeySource, prefix: string): Promise<boolean> {
  const range = prefixRange(Buffer.from(`${prefix}${NAMESPACES_DIRECTORY}/`));
  const [first] = (await unlessDenied(source.page({ range, limit: 1 })))?.keyValues ?? [];
  return first !== undefined && decodeValue(first.key, first.value) !== undefined;
}

/**
 * Turns a denied read into undefined. A user who may read only some keys cannot look for
 * namespaces. The keys of such a user count as plain keys, and are written back exactly as they
 * were.
 */
function unlessDenied<T>(reading: Promise<T>): Promise<T | undefined> {
  return reading.catch((error: unknown) => {
    if (!isEtcdError(error, 'PermissionDenied')) throw error;
    return undefined;
  });
}

/** What has been found out about a change of an object that is not routine. */
interface UserChange {
  readonly isSelected: boolean;
  /** Undefined if the change is no part of a deletion. */
  readonly phase: ReturnType<typeof deletionPhase>;
  /** See {@link TouchedKey.state}. */
  readonly state: number;
}

/** Returns a key before and after a change. A side is undefined if the key did not exist. */
function versionsOf({ isDelete, keyValue, previous }: KeyChange): (KeyValue | undefined)[] {
  return [previous, isDelete ? undefined : keyValue];
}

/** One pass over the history, with what it has found so far. */
class Search {
  readonly #chosen: ChosenChanges;
  readonly #autoscalers: Autoscalers;
  readonly #keys = new Map<KeyText, TouchedKey>();
  /**
   * The objects that a controller has created in the chosen revisions, such as pods, each with the
   * revision before its creation. If a user has changed such an object too, the revert returns its
   * key to that revision, at which the object did not exist.
   */
  readonly #createdByOwners = new Map<KeyText, number>();
  /** The objects whose deletion has begun with a chosen change, and still waits for finalizers. */
  readonly #pendingDeletions = new Set<KeyText>();
  /** The state that the current series of deletions shares; see `#stateAt`. */
  #sharedState: number | undefined;
  #stateCount = 0;
  /** The revision of the last change of an object that was read. */
  #lastSeen = 0;
  /**
   * Whether the selection is narrower than whole namespaces, so that writes to other objects of a
   * namespace are not read.
   */
  #isNarrow = false;
  /** The number of change ranges beyond the first of each key. They count towards `MAX_KEYS`. */
  #extraRangeCount = 0;
  #routineCount = 0;
  /** The index of the first chosen run that does not end before the change that is being read. */
  #run = 0;

  constructor(chosen: ChosenChanges) {
    this.#chosen = chosen;
    this.#autoscalers = new Autoscalers(chosen.source, chosen.decoding);
  }

  async run(revisions: SourceRevisions): Promise<TouchedKeys> {
    const { source, runs, selection, decoding, signal } = this.#chosen;
    const { current } = revisions;
    const from = Math.min(runs[0]?.first ?? Infinity, current + 1);
    source.liftScope();
    const selected =
      selection && (await selectChanges(source, [from - 1, current], selection, decoding));
    if (selected) requireKnownKinds(selected);
    const selector = selected?.selector;
    const registry = selector?.prefix ?? (await this.#findRegistry());
    const bounds = boundsOf(this.#chosen.range);
    this.#isNarrow = selection
      ? selection.kinds.length + selection.names.length > 0
      : this.#chosen.range.key.length > (registry?.length ?? 0);
    const isSelected = (key: Buffer): boolean =>
      isWithin(keyText(key), bounds) && selector?.matches(key) !== false;
    // Looking up the value that a change has replaced is expensive, and only Kubernetes objects
    // need it. So this filter deals with all other changes at once, and lets only objects through.
    const needsValues = (change: SourceChange): boolean => {
      if (!isSelected(change.keyValue.key)) return false;
      const { key, modRevision } = change.keyValue;
      const text = key.toString();
      const isChosen = this.#runOf(modRevision) !== undefined;
      if (registry !== undefined && routineOfKey(key, registry))
        this.#routineCount += Number(isChosen);
      else if (registry !== undefined && parseObjectKey(text, registry)) return true;
      else this.#seePlainKey(change);
      return false;
    };
    const range = selector ? registryRange(selector.prefix) : this.#chosen.range;
    const read = async (span: RevisionSpan): Promise<void> => {
      if (span.from > span.to) return;
      const request = { range, ...span, needsPrevious: true, keyFilter: isSelected };
      for await (const changes of keyHistory(source, request, revisions, needsValues)) {
        signal?.throwIfAborted();
        for (const change of changes) await this.#seeObject(change);
      }
    };
    const skipped = this.#skippedSpan(current);
    await read({ from, to: skipped ? skipped.from - 1 : current });
    if (skipped !== undefined) {
      for await (const change of this.#netChanges(skipped))
        if (needsValues(change)) await this.#seeObject(change);
      await read({ from: skipped.to + 1, to: current });
    }
    return { keys: this.#keys, registry, routineCount: this.#routineCount };
  }

  /**
   * Returns the revisions after the chosen ones that only backups have, if they are too many to
   * read one by one or have a gap.
   */
  #skippedSpan(current: number): RevisionSpan | undefined {
    const { source, runs } = this.#chosen;
    const from = (runs.at(-1)?.last ?? current) + 1;
    const stored = partsIn(source, from, current).filter(({ isLive }) => !isLive);
    const to = stored.at(-1)?.to ?? 0;
    return to - from >= MAX_LATER_REVISIONS || stored.some(({ isGap }) => isGap)
      ? { from, to }
      : undefined;
  }

  /**
   * Compares each key that was found so far before and after a span of revisions, and yields the
   * difference as one change.
   */
  async *#netChanges(gap: RevisionSpan): AsyncGenerator<KeyChange> {
    const { source, signal } = this.#chosen;
    const atEnd = [...this.#keys.keys()].map((key) => ({ key: keyBytes(key), revision: gap.to }));
    for await (const found of keysAt(source, atEnd)) {
      signal?.throwIfAborted();
      const atStart = found
        .filter(([, keyValue]) => keyValue === undefined || keyValue.modRevision >= gap.from)
        .map(([{ key }, keyValue]) => ({ key, revision: gap.from - 1, keyValue }));
      for await (const earlier of keysAt(source, atStart)) {
        for (const [{ key, keyValue }, previous] of earlier) {
          const change = keyValue
            ? { isDelete: false, keyValue }
            : previous && deletionOf(key, gap.to);
          if (change) yield { ...change, previous, gap };
        }
      }
    }
  }

  async #findRegistry(): Promise<string | undefined> {
    const { source, range } = this.#chosen;
    const above = await registryAbove(source, range.key.toString());
    const found = above ?? (await unlessDenied(findRegistryPrefix([{ source }], undefined)));
    return found !== undefined && (await isRegistry(source, found)) ? found : undefined;
  }

  #seePlainKey(change: SourceChange): void {
    const run = this.#runOf(change.keyValue.modRevision);
    if (run === undefined || (this.#chosen.onlyDeletions && !change.isDelete))
      return void this.#noteStaying(change, 'others');
    // For the first change of a key in a run, the revision before the run has the same content as
    // the revision before the change, and so serves as the base. With one base for all keys, the
    // plan can read their old values in one request.
    const base = this.#chosen.onlyDeletions ? revisionBefore(change) : run.first - 1;
    this.#noteChosen(change, base, false);
  }

  async #seeObject(change: KeyChange): Promise<void> {
    const { selection, decoding } = this.#chosen;
    const key = keyText(change.keyValue.key);
    const sides = versionsOf(change).map(
      (side) => side && decodeValue(side.key, side.value, { ...decoding, showSecrets: true }),
    );
    // The key looks like that of an object, but its values are not objects.
    if (sides.every((side) => side === undefined) && !this.#keys.get(key)?.isObject) {
      if (selection?.content === undefined) this.#seePlainKey(change);
      return;
    }
    const [before, after] = sides.map((side) => side?.object);
    const isReadable = !sides.some((side) => side?.storage === 'encrypted' || side?.damage);
    let routine = isReadable ? routineOfChange(before, after) : undefined;
    if (!routine && (await this.#autoscalers.haveMade(change, before, after)))
      routine = AUTOSCALING;
    const phase = change.isDelete || after !== undefined ? deletionPhase(before, after) : undefined;
    const isSelected = this.#isSelectedObject(change);
    const isWrite = phase === undefined && (routine === undefined || routine === OWNED_OBJECTS);
    const state = this.#stateAt(change, isWrite, isSelected && !routine && phase !== undefined);
    if (routine === undefined) this.#seeUserChange(change, { isSelected, phase, state });
    else this.#seeRoutineChange(change, routine, isSelected);
  }

  /** Whether a change lies in the chosen revisions, and its object has the selected labels. */
  #isSelectedObject(change: KeyChange): boolean {
    const { selection, decoding, onlyDeletions } = this.#chosen;
    const { key, modRevision } = change.keyValue;
    if (this.#runOf(modRevision) === undefined) return false;
    if (selection === undefined) return true;
    // An object that has matched once stays selected, even after it has lost the labels.
    if (this.#keys.has(keyText(key)) && !onlyDeletions) return true;
    return versionsOf(change).some((side) => matchesContent(selection, side, decoding));
  }

  /** Notes a change that Kubernetes has made by itself. Such a change is never taken back. */
  #seeRoutineChange(change: KeyChange, routine: string, isSelected: boolean): void {
    const { onlyDeletions } = this.#chosen;
    if (isSelected && (change.isDelete || !onlyDeletions)) this.#routineCount++;
    if (isSelected && routine === OWNED_OBJECTS && !onlyDeletions)
      this.#createdByOwners.set(keyText(change.keyValue.key), revisionBefore(change));
    if (routine !== STATUS_UPDATES) this.#noteStaying(change, 'kubernetes');
  }

  /** Notes a change of an object that a person or a program has made or set off. */
  #seeUserChange(change: KeyChange, { isSelected, phase, state }: UserChange): void {
    const { isDelete, keyValue } = change;
    const key = keyText(keyValue.key);
    // A deletion takes several revisions if the object has finalizers. The later steps belong to
    // the change that began the deletion, whoever makes them.
    const continuesDeletion = phase === 'continues';
    const isChosen = this.#chosen.onlyDeletions
      ? isSelected && isDelete
      : isSelected || (continuesDeletion && this.#pendingDeletions.has(key));
    if (isChosen) this.#noteChosenObject(change, { phase, state });
    else this.#noteStaying(change, continuesDeletion ? 'kubernetes' : 'others');

    if (isDelete) this.#pendingDeletions.delete(key);
    else if (isChosen && phase !== undefined) this.#pendingDeletions.add(key);
    else if (phase === 'begins') this.#pendingDeletions.delete(key);
  }

  #noteChosenObject(change: KeyChange, { phase, state }: Omit<UserChange, 'isSelected'>): void {
    const { key, modRevision } = change.keyValue;
    const isFirst = !this.#keys.has(keyText(key));
    const base = (isFirst && this.#createdByOwners.get(keyText(key))) || revisionBefore(change);
    const run = this.#runOf(modRevision);
    const touched = this.#noteChosen(change, base, true, run ? run.first - 1 : base);
    if (phase !== undefined && touched.beforeDeletion === undefined) {
      touched.beforeDeletion = revisionBefore(change);
      touched.state = state;
    }
  }

  /**
   * Returns the revision at which a restore will search for the objects that a deleted object owned
   * (`TouchedKey.state`). To keep these searches few, a series of deletions shares one revision for
   * as long as no object is written between them: deletions at 10, 11 and 12 all get revision 9. To
   * notice such writes, this must be called for every change of an object, not only for deletions.
   */
  #stateAt(change: SourceChange, isWrite: boolean, isDeletion: boolean): number {
    const before = revisionBefore(change);
    const hasUnseen = this.#isNarrow && before > this.#lastSeen;
    if (isWrite || (hasUnseen && this.#stateCount < MAX_EXACT_STATES))
      this.#sharedState = undefined;
    this.#lastSeen = change.keyValue.modRevision;
    if (isDeletion && this.#sharedState === undefined) {
      this.#sharedState = before;
      this.#stateCount++;
    }
    return this.#sharedState ?? before;
  }

  /**
   * Notes a change that is not taken back. It matters only if the key has an earlier chosen change.
   */
  #noteStaying({ keyValue, gap }: SourceChange, role: 'others' | 'kubernetes'): void {
    const known = this.#keys.get(keyText(keyValue.key));
    if (known === undefined) return;
    if (role === 'kubernetes') {
      known.lastByKubernetes = keyValue.modRevision;
      return;
    }
    known.isFirstByOthersInGap ??= gap !== undefined;
    known.firstByOthers ||= keyValue.modRevision;
    known.lastByOthers = keyValue.modRevision;
  }

  /** Notes a change to take back. */
  #noteChosen(
    { keyValue, gap }: SourceChange,
    base: number,
    isObject: boolean,
    state = base,
  ): TouchedKey {
    const key = keyText(keyValue.key);
    // No state inside a gap of the history can be read, so a change in a gap lasts to the gap's
    // end.
    const changeRange = { base, last: gap?.to ?? keyValue.modRevision };
    // With `onlyDeletions`, only the last deletion of a key is taken back, so a later deletion
    // replaces what was noted before.
    let touched = this.#chosen.onlyDeletions ? undefined : this.#keys.get(key);
    const open = touched?.changeRanges.at(-1);
    if (touched === undefined || open === undefined) {
      touched = {
        changeRanges: [changeRange],
        firstByOthers: 0,
        lastByOthers: 0,
        lastByKubernetes: 0,
        isObject,
        state,
      };
      this.#keys.set(key, touched);
    } else if (Math.max(touched.lastByOthers, touched.lastByKubernetes) > open.last) {
      touched.changeRanges.push(changeRange);
      this.#extraRangeCount++;
    } else {
      open.last = changeRange.last;
    }
    if (this.#keys.size + this.#createdByOwners.size + this.#extraRangeCount <= MAX_KEYS)
      return touched;
    throw new ToolError('failed', `more than ${MAX_KEYS} keys have changed`, {
      hint: 'revert them in parts, by longer prefixes',
    });
  }

  /** Returns the chosen run that contains a revision, if there is one. */
  #runOf(revision: number): RevisionRun | undefined {
    const { runs } = this.#chosen;
    // Revisions mostly ascend from call to call. But within one batch of changes, the objects are
    // handled after the plain keys, so the index may also have to move back.
    while ((runs[this.#run - 1]?.last ?? 0) >= revision) this.#run--;
    while ((runs[this.#run]?.last ?? Infinity) < revision) this.#run++;
    const run = runs[this.#run];
    return run !== undefined && run.first <= revision ? run : undefined;
  }
}
