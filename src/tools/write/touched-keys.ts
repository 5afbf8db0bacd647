import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { boundsOf, isWithin } from '../../base/range-bounds.js';
import { ToolError } from '../../base/tool-error.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { matchesContent } from '../decoding/content-match.js';
import { type DecodeOptions, decodeValue } from '../decoding/decode-value.js';
import { parseObjectKey } from '../decoding/object-key.js';
import { NAMESPACES_DIRECTORY, type Selection } from '../decoding/object-selector.js';
import {
  AUTOSCALING,
  deletionPhase,
  OWNED_OBJECTS,
  routineOfChange,
  routineOfKey,
  STATUS_UPDATES,
} from '../decoding/routine-changes.js';
import { requireKnownKinds } from '../decoding/selection-matches.js';
import { Autoscalers } from '../read/autoscalers.js';
import { partsIn } from '../sources/abilities.js';
import { revisionBefore } from '../sources/gaps.js';
import { type KeyChange, keyHistory } from '../sources/key-history.js';
import { findRegistryPrefix, selectChanges } from '../sources/selected-objects.js';
import {
  deletionOf,
  type KeySource,
  keyAt,
  prefixRange,
  type RevisionSpan,
  type SourceChange,
  type SourceRange,
  type SourceRevisions,
} from '../sources/source.js';

/** Maximum number of keys that one plan takes back. Each takes about 300 bytes of memory. */
const MAX_KEYS = 1_000_000;
/** If backups have more revisions than this after the chosen ones, only their net result is read. */
const MAX_LATER_REVISIONS = 10_000;
/** Number of states from which on deleted objects share one, although unseen changes lie between. */
const MAX_EXACT_STATES = 50;
/** Number of keys that are read at the same time. */
const CONCURRENT_READS = 32;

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
  /** Has the history. */
  readonly source: KeySource;
  /** In order, apart from each other, and above the compacted revision. */
  readonly runs: readonly RevisionRun[];
  readonly range: SourceRange;
  /** Further limits the keys to these Kubernetes objects. */
  readonly selection?: Selection | undefined;
  /** Whether only the last deletion of each key is chosen. Default: false. */
  readonly onlyDeletions?: boolean | undefined;
  readonly decoding: DecodeOptions;
  readonly signal?: AbortSignal | undefined;
}

/** Chosen changes of a key with nothing between them that has to stay. */
interface Stretch {
  /** A revision at which the key had the content from before them. */
  readonly base: number;
  last: number;
}

/** A key with chosen changes. */
export interface TouchedKey {
  /** In order. Another one begins after each change that stays. */
  readonly stretches: [Stretch, ...Stretch[]];
  /** The first change after the first chosen one that is neither chosen nor routine; 0 if there is none. */
  foreign: number;
  /** Whether that change was made at `foreign` or before, which is all that is known. */
  isForeignNet?: boolean;
  /** The last such change. */
  lastForeign: number;
  /** The last change by Kubernetes, such as a scaling, that is more than a status; 0 if there is none. */
  lastOwn: number;
  readonly isObject: boolean;
  /** The state in which to look for what the object needs and owns. */
  state: number;
  /** For an object with a chosen deletion: the last revision before that began. */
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

/** Returns the beginning of a key below which there are namespaces, if there is one. */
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

/** A user who may only read some keys gets them back as they were. */
function unlessDenied<T>(reading: Promise<T>): Promise<T | undefined> {
  return reading.catch((error: unknown) => {
    if (!isEtcdError(error, 'PermissionDenied')) throw error;
    return undefined;
  });
}

class Search {
  readonly #chosen: ChosenChanges;
  readonly #autoscalers: Autoscalers;
  readonly #keys = new Map<KeyText, TouchedKey>();
  /** The objects that their owners have created in the chosen revisions, with the revision before. */
  readonly #owned = new Map<KeyText, number>();
  /** The objects whose deletion has begun with a chosen change, and is not over. */
  readonly #ending = new Set<KeyText>();
  /** The state before the latest deletions, as long as nothing else has been written since. */
  #sharedState: number | undefined;
  #stateCount = 0;
  #lastSeen = 0;
  /** Whether some objects of the selected namespaces are not read. */
  #isNarrow = false;
  #stretchCount = 0;
  #routineCount = 0;
  /** The first run that does not end before the change that is being read. */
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
    // Only objects need their earlier values. All other changes are settled here.
    const needsValues = (change: SourceChange): boolean => {
      if (!isSelected(change.keyValue.key)) return false;
      const { key, modRevision } = change.keyValue;
      const text = key.toString();
      const isChosen = this.#runOf(modRevision) !== undefined;
      if (registry !== undefined && routineOfKey(key, registry))
        this.#routineCount += Number(isChosen);
      else if (registry !== undefined && parseObjectKey(text, registry)) return true;
      else this.#seeKey(change);
      return false;
    };
    const range = selector ? prefixRange(Buffer.from(selector.prefix)) : this.#chosen.range;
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

  /** Returns the revisions between the chosen ones and the cluster's own, if they cost too much. */
  #skippedSpan(current: number): RevisionSpan | undefined {
    const { source, runs } = this.#chosen;
    const from = (runs.at(-1)?.last ?? current) + 1;
    const stored = partsIn(source, from, current).filter(({ isLive }) => !isLive);
    const to = stored.at(-1)?.to ?? 0;
    return to - from >= MAX_LATER_REVISIONS || stored.some(({ isGap }) => isGap)
      ? { from, to }
      : undefined;
  }

  /** Yields what some revisions have done to the keys that were found so far. */
  async *#netChanges(gap: RevisionSpan): AsyncGenerator<KeyChange> {
    const { source, signal } = this.#chosen;
    const keys = [...this.#keys];
    for (let at = 0; at < keys.length; at += CONCURRENT_READS) {
      signal?.throwIfAborted();
      const reads = keys.slice(at, at + CONCURRENT_READS).map(async ([text]) => {
        const key = keyBytes(text);
        const keyValue = await keyAt(source, key, gap.to);
        if (keyValue !== undefined && keyValue.modRevision < gap.from) return [];
        const previous = await keyAt(source, key, gap.from - 1);
        const change = keyValue
          ? { isDelete: false, keyValue }
          : previous && deletionOf(key, gap.to);
        return change ? [{ ...change, previous, gap }] : [];
      });
      yield* (await Promise.all(reads)).flat();
    }
  }

  async #findRegistry(): Promise<string | undefined> {
    const { source, range } = this.#chosen;
    const above = await registryAbove(source, range.key.toString());
    const found = above ?? (await unlessDenied(findRegistryPrefix([{ source }], undefined)));
    return found !== undefined && (await isRegistry(source, found)) ? found : undefined;
  }

  #seeKey(change: SourceChange): void {
    const run = this.#runOf(change.keyValue.modRevision);
    if (run === undefined || (this.#chosen.onlyDeletions && !change.isDelete))
      return void this.#note(change, 'foreign');
    // Keys that share a revision are read together.
    const base = this.#chosen.onlyDeletions ? revisionBefore(change) : run.first - 1;
    this.#choose(change, base, false);
  }

  async #seeObject(change: KeyChange): Promise<void> {
    const { selection, decoding, onlyDeletions } = this.#chosen;
    const { isDelete, keyValue, previous } = change;
    const key = keyText(keyValue.key);
    const versions = [previous, isDelete ? undefined : keyValue];
    const sides = versions.map(
      (side) => side && decodeValue(side.key, side.value, { ...decoding, showSecrets: true }),
    );
    if (sides.every((side) => side === undefined) && !this.#keys.get(key)?.isObject) {
      if (selection?.content === undefined) this.#seeKey(change);
      return;
    }
    const [before, after] = sides.map((side) => side?.object);
    const isOpen = !sides.some((side) => side?.storage === 'encrypted' || side?.damage);
    let routine = isOpen ? routineOfChange(before, after) : undefined;
    if (!routine && (await this.#autoscalers.haveMade(change, before, after)))
      routine = AUTOSCALING;
    const phase = isDelete || after !== undefined ? deletionPhase(before, after) : undefined;
    const run = this.#runOf(keyValue.modRevision);
    const isSelected =
      run !== undefined &&
      (selection === undefined ||
        (this.#keys.has(key) && !onlyDeletions) ||
        versions.some((side) => matchesContent(selection, side, decoding)));
    const isWrite = phase === undefined && (routine === undefined || routine === OWNED_OBJECTS);
    const state = this.#stateAt(change, isWrite, isSelected && !routine && phase !== undefined);

    if (routine !== undefined) {
      if (isSelected && (isDelete || !onlyDeletions)) this.#routineCount++;
      if (isSelected && routine === OWNED_OBJECTS && !onlyDeletions)
        this.#owned.set(key, revisionBefore(change));
      if (routine !== STATUS_UPDATES) this.#note(change, 'own');
      return;
    }
    // The steps of a deletion belong to the change that began it, whoever makes them.
    const isStep = phase === 'continues';
    const isChosen = onlyDeletions
      ? isSelected && isDelete
      : isSelected || (isStep && this.#ending.has(key));
    if (isChosen) {
      const base = (!this.#keys.has(key) && this.#owned.get(key)) || revisionBefore(change);
      const touched = this.#choose(change, base, true, (run?.first ?? base + 1) - 1);
      if (phase !== undefined && touched.beforeDeletion === undefined) {
        touched.beforeDeletion = revisionBefore(change);
        touched.state = state;
      }
    } else {
      this.#note(change, isStep ? 'own' : 'foreign');
    }
    if (isDelete) this.#ending.delete(key);
    else if (isChosen && phase !== undefined) this.#ending.add(key);
    else if (phase === 'begins') this.#ending.delete(key);
  }

  /**
   * Returns a state from just before a deletion. Each state is searched for what the deleted objects
   * owned, so deletions share one for as long as nothing has been written between them.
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

  /** Notes a change that stays: that of another writer, or Kubernetes' own. */
  #note({ keyValue, gap }: SourceChange, role: 'foreign' | 'own'): void {
    const known = this.#keys.get(keyText(keyValue.key));
    if (known === undefined) return;
    if (role === 'own') {
      known.lastOwn = keyValue.modRevision;
      return;
    }
    known.isForeignNet ??= gap !== undefined;
    known.foreign ||= keyValue.modRevision;
    known.lastForeign = keyValue.modRevision;
  }

  /** Notes a change to take back. */
  #choose(
    { keyValue, gap }: SourceChange,
    base: number,
    isObject: boolean,
    state = base,
  ): TouchedKey {
    const key = keyText(keyValue.key);
    // No state inside a gap can be read.
    const stretch = { base, last: gap?.to ?? keyValue.modRevision };
    let touched = this.#chosen.onlyDeletions ? undefined : this.#keys.get(key);
    const open = touched?.stretches.at(-1);
    if (touched === undefined || open === undefined) {
      touched = { stretches: [stretch], foreign: 0, lastForeign: 0, lastOwn: 0, isObject, state };
      this.#keys.set(key, touched);
    } else if (Math.max(touched.lastForeign, touched.lastOwn) > open.last) {
      touched.stretches.push(stretch);
      this.#stretchCount++;
    } else {
      open.last = stretch.last;
    }
    if (this.#keys.size + this.#owned.size + this.#stretchCount <= MAX_KEYS) return touched;
    throw new ToolError('failed', `more than ${MAX_KEYS} keys have changed`, {
      hint: 'take them back in parts, by longer prefixes',
    });
  }

  #runOf(revision: number): RevisionRun | undefined {
    const { runs } = this.#chosen;
    // The objects of a batch are read after its other keys, so this may have to step back.
    while ((runs[this.#run - 1]?.last ?? 0) >= revision) this.#run--;
    while ((runs[this.#run]?.last ?? Infinity) < revision) this.#run++;
    const run = runs[this.#run];
    return run !== undefined && run.first <= revision ? run : undefined;
  }
}
