import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { boundsOf, isWithin } from '../../base/range-bounds.js';
import { ToolError } from '../../base/tool-error.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { matchesContent } from '../decoding/content-match.js';
import { type DecodeOptions, decodeValue } from '../decoding/decode-value.js';
import { textAt } from '../decoding/object-fields.js';
import { parseObjectKey } from '../decoding/object-key.js';
import { NAMESPACES_DIRECTORY, type Selection } from '../decoding/object-selector.js';
import { hasController, routineOfChange, routineOfKey } from '../decoding/routine-changes.js';
import { requireKnownKinds } from '../decoding/selection-matches.js';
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

/** Maximum number of keys that one plan takes back. Each takes about 200 bytes of memory. */
const MAX_KEYS = 1_000_000;
/** If backups have more revisions than this after the chosen ones, only their net result is read. */
const MAX_LATER_REVISIONS = 10_000;
/** Number of keys that are read at the same time. */
const CONCURRENT_READS = 32;

/** Consecutive revisions. Both ends are included. */
export interface RevisionRun {
  readonly first: number;
  readonly last: number;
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

/** A key with chosen changes. */
export interface TouchedKey {
  /** The revision whose content the key gets back. */
  readonly base: number;
  /** Its last chosen change. */
  last: number;
  /** The first change after `base` that is neither chosen nor routine; 0 if there is none. */
  foreign: number;
  /** Whether that change was made at `foreign` or before, which is all that is known. */
  isForeignNet?: boolean;
  /** The last such change. */
  lastForeign: number;
  /** False for an object as long as its changes are routine, or outside the selection. */
  isWanted: boolean;
  readonly isObject: boolean;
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
  readonly #keys = new Map<KeyText, TouchedKey>();
  /** For `onlyDeletions`: the last revision at which each object was created, or written by a user. */
  readonly #written = new Map<KeyText, number>();
  #firstDeletion = 0;
  #routineCount = 0;
  /** The first run that does not end before the change that is being read. */
  #run = 0;

  constructor(chosen: ChosenChanges) {
    this.#chosen = chosen;
  }

  async run(revisions: SourceRevisions): Promise<TouchedKeys> {
    const { source, runs, selection, decoding, signal } = this.#chosen;
    const { current } = revisions;
    const from = Math.min(runs[0]?.first ?? Infinity, current + 1);
    source.liftScope?.();
    const selected =
      selection && (await selectChanges(source, [from - 1, current], selection, decoding));
    if (selected) requireKnownKinds(selected);
    const selector = selected?.selector;
    const registry = selector?.prefix ?? (await this.#findRegistry());
    const bounds = boundsOf(this.#chosen.range);
    const isSelected = ({ keyValue: { key } }: SourceChange): boolean =>
      isWithin(keyText(key), bounds) && selector?.matches(key) !== false;
    // Only objects need their earlier values. All other changes are settled here.
    const needsValues = (change: SourceChange): boolean => {
      if (!isSelected(change)) return false;
      const { key, modRevision } = change.keyValue;
      const text = key.toString();
      const isChosen = this.#runOf(modRevision) !== undefined;
      if (registry !== undefined && routineOfKey(key, registry))
        this.#routineCount += Number(isChosen);
      else if (registry !== undefined && parseObjectKey(text, registry)) return true;
      else this.#see(change, { isObject: false, isRoutine: false, isWanted: true });
      return false;
    };
    const range = selector ? prefixRange(Buffer.from(selector.prefix)) : this.#chosen.range;
    const read = async (span: RevisionSpan): Promise<void> => {
      if (span.from > span.to) return;
      const request = { range, ...span, needsPrevious: true };
      for await (const changes of keyHistory(source, request, revisions, needsValues)) {
        signal?.throwIfAborted();
        for (const change of changes) this.#seeObject(change);
      }
    };
    const skipped = this.#skippedSpan(current);
    await read({ from, to: skipped ? skipped.from - 1 : current });
    if (skipped !== undefined) {
      for await (const change of this.#netChanges(skipped))
        if (needsValues(change)) this.#seeObject(change);
      await read({ from: skipped.to + 1, to: current });
    }
    for (const [key, { isWanted }] of this.#keys) if (!isWanted) this.#keys.delete(key);
    return { keys: this.#keys, registry, routineCount: this.#routineCount };
  }

  /** Returns the revisions between the chosen ones and the cluster's own, if they cost too much. */
  #skippedSpan(current: number): RevisionSpan | undefined {
    const { source, runs } = this.#chosen;
    const from = (runs.at(-1)?.last ?? current) + 1;
    const stored = source.parts?.(from, current).filter(({ isLive }) => !isLive) ?? [];
    const to = stored.at(-1)?.to ?? 0;
    return to - from >= MAX_LATER_REVISIONS || stored.some(({ isGap }) => isGap)
      ? { from, to }
      : undefined;
  }

  /** Yields what some revisions have done to the keys that were found so far. */
  async *#netChanges(gap: RevisionSpan): AsyncGenerator<KeyChange> {
    const { source, signal } = this.#chosen;
    const keys = [...this.#keys].filter(([, { isWanted }]) => isWanted);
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

  #seeObject(change: KeyChange): void {
    const { selection, decoding, onlyDeletions } = this.#chosen;
    const { isDelete, keyValue, previous } = change;
    const { key, modRevision } = keyValue;
    const current = isDelete ? undefined : keyValue;
    const objectOf = (side: KeyValue | undefined) =>
      side && decodeValue(key, side.value, { ...decoding, showSecrets: true });
    const sides = [objectOf(previous), objectOf(current)];
    const [before, after] = sides.map((side) => side?.object);
    const isOpen = !sides.some((side) => side?.storage === 'encrypted' || side?.damage);
    const isEnding = (object: typeof before) => !!textAt(object, 'metadata', 'deletionTimestamp');
    const isChosen = this.#runOf(modRevision) !== undefined;
    const isRoutine =
      (isOpen && routineOfChange(before, after) !== undefined) ||
      // An owner takes care of what it has created, and a deletion that has begun goes on.
      (before === undefined && hasController(after)) ||
      (!isChosen && isEnding(before) && (isDelete || isEnding(after)));
    const isMatch =
      isChosen &&
      (selection === undefined ||
        [previous, current].some((side) => matchesContent(selection, side, decoding)));
    if (isMatch && isRoutine && (isDelete || !onlyDeletions)) this.#routineCount++;
    if (onlyDeletions && !isDelete && (!isRoutine || previous === undefined) && !isEnding(after))
      this.#written.set(keyText(key), change.gap?.to ?? modRevision);
    const isObject = sides.some((side) => side !== undefined);
    this.#see(change, { isObject, isRoutine, isWanted: isMatch && !isRoutine });
  }

  #see(
    change: SourceChange,
    { isObject, isRoutine, isWanted }: Record<'isObject' | 'isRoutine' | 'isWanted', boolean>,
  ): void {
    const { isDelete, keyValue, gap } = change;
    const [key, revision] = [keyText(keyValue.key), keyValue.modRevision];
    const run = this.#runOf(revision);
    const known = this.#keys.get(key);
    // No state inside a gap can be read.
    const [before, last] = [revisionBefore(change), gap?.to ?? revision];
    const touched = { last, foreign: 0, lastForeign: 0, isWanted, isObject };
    if (run === undefined || (this.#chosen.onlyDeletions && !(isDelete && isWanted))) {
      if (known !== undefined && !isRoutine) {
        known.isForeignNet ??= gap !== undefined;
        known.foreign ||= revision;
        known.lastForeign = revision;
      }
    } else if (this.#chosen.onlyDeletions) {
      // Objects come from one state if possible, because each state is searched for dependents.
      if (isObject) this.#firstDeletion ||= before + 1;
      const shared = Math.max(this.#firstDeletion - 1, this.#written.get(key) ?? 0);
      this.#keys.set(key, { ...touched, base: isObject ? shared : before });
    } else if (known === undefined || (!known.isWanted && known.foreign > 0)) {
      this.#keys.set(key, { ...touched, base: run.first - 1 });
    } else {
      known.last = last;
      known.isWanted ||= isWanted;
    }
    if (this.#keys.size + this.#written.size <= MAX_KEYS) return;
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
