import { type KeyText, keyText } from '../../base/bytes.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { hasLog, isJoined, isUnsorted, partsIn } from './abilities.js';
import { revisionBefore, unlessUnknown } from './gaps.js';
import { lastPuts } from './net-changes.js';
import {
  type ChangesRequest,
  type KeyLookup,
  type KeySource,
  keysAt,
  PAGE_BYTES,
  type SourceChange,
  type SourceRevisions,
} from './source.js';

/**
 * Size limit of the cache of previous values, in bytes. A value that it lacks costs a request to a
 * cluster or a search of backups, and a log may not show it at all.
 */
const MAX_KEPT_BYTES = 32 * 1024 * 1024;
/** A database file has an index. The cache only spares building it for the history of a few keys. */
const MAX_KEPT_BYTES_OF_FILE = 2 * 1024 * 1024;
/** Estimated memory overhead of a cached value, in bytes. */
const KEPT_BYTES = 300;

/** A change, and the state of the key before it. */
export interface KeyChange extends SourceChange {
  /** Undefined if the key did not exist, or if compaction has removed its earlier value. */
  readonly previous: KeyValue | undefined;
}

/** There is no `filter`, because a version that it skips would be missing as a previous value. */
export interface HistoryRequest extends Omit<ChangesRequest, 'filter'> {
  /**
   * Set this to also get what is left of the compacted revisions from `keptFrom` on. Their changes
   * are gone, but the state at the compaction still has the last put of each key. Such a put is
   * yielded if its revision is `keptFrom` or later.
   */
  readonly keptFrom?: number | undefined;
  /**
   * Whether the caller writes the earlier values back, as `revert` does. A backup that has such a
   * value and cannot be read is then an error.
   */
  readonly needsPrevious?: boolean | undefined;
  /**
   * A version of a key that the caller has already read. If a change writes the very next version
   * of that key, this is its previous value, and no backup needs to be fetched to find it.
   */
  readonly knownVersion?: KeyValue | undefined;
}

/**
 * Yields the uncompacted changes of a range in revision order. Each change includes the value that
 * it replaced. Memory use is bounded regardless of the number of keys and the size of their values.
 * @param revisions the source's revisions, which tell how far back values can be read
 * @param isWanted is asked about every change, in order
 */
export async function* keyHistory(
  source: KeySource,
  request: HistoryRequest,
  { compacted }: SourceRevisions,
  isWanted: (change: SourceChange) => boolean = () => true,
): AsyncGenerator<KeyChange[]> {
  const { range, keptFrom = Infinity, to = compacted } = request;
  const kept = { from: keptFrom, to: Math.min(to, compacted) };
  if (kept.from <= kept.to) {
    for await (const puts of lastPuts({ source, revision: compacted }, range, kept))
      yield puts.filter(isWanted).map((put) => ({ ...put, previous: undefined }));
  }
  const last = new LastValues(
    (await isIndexed(source, compacted)) ? MAX_KEPT_BYTES_OF_FILE : MAX_KEPT_BYTES,
  );
  for await (const changes of source.changes(request)) {
    const found: KeyChange[] = [];
    const unknown: PreviousLookup[] = [];
    for (const change of changes) {
      if (!isWanted(change)) continue;
      const { key, modRevision } = change.keyValue;
      const cached = last.replace(change);
      const mayReplace = mayReplaceValue(change);
      const previous = mayReplace
        ? (cached ?? ifReplacedBy(change, request.knownVersion))
        : undefined;
      if (mayReplace && previous === undefined && modRevision > Math.max(1, compacted))
        unknown.push({ key, revision: revisionBefore(change), change, place: found.length });
      found.push({ ...change, previous });
    }
    yield* withPrevious(found, keysAt(previousValuesIn(source, request), unknown));
  }
}

/** Asks for the value that a change has replaced. */
interface PreviousLookup extends KeyLookup {
  readonly change: SourceChange;
  /** The position of the change in its batch. */
  readonly place: number;
}

/**
 * Completes a batch of changes with the values that are looked up. A deletion is tiny, and the value
 * that it has removed may be large, so the batch is yielded in parts.
 */
async function* withPrevious(
  changes: readonly KeyChange[],
  lookedUp: AsyncIterable<[PreviousLookup, KeyValue | undefined][]>,
): AsyncGenerator<KeyChange[]> {
  let [part, next, bytes]: [KeyChange[], number, number] = [[], 0, 0];
  for await (const values of lookedUp) {
    for (const [{ change, place }, previous] of values) {
      for (; next < place; next++) part.push(changes[next] as KeyChange);
      part.push({ ...change, previous });
      next++;
      bytes += previous?.value.length ?? 0;
    }
    if (bytes < PAGE_BYTES) continue;
    yield part;
    [part, bytes] = [[], 0];
  }
  yield part.concat(changes.slice(next));
}

/**
 * A joined history may not know a value, and `before` says what follows from that. It also spares a
 * running cluster the question whether a key is unchanged since a compacted revision.
 */
function previousValuesIn(
  source: KeySource,
  { needsPrevious }: HistoryRequest,
): Pick<KeySource, 'lookUp'> {
  if (!isJoined(source)) return source;
  return {
    async lookUp(lookups: readonly PreviousLookup[]) {
      const { change } = lookups[0] as PreviousLookup;
      const { modRevision } = change.keyValue;
      const isInBulk =
        source.kind !== 'cluster' || partsIn(source, modRevision, modRevision)[0]?.isLive;
      const values = isInBulk ? await unlessUnknown(source.lookUp(lookups)) : undefined;
      return values ?? [await source.before(change, needsPrevious)];
    },
  };
}

/** Whether one database file has all revisions after `compacted`. */
async function isIndexed(source: KeySource, compacted: number): Promise<boolean> {
  if (!hasLog(source)) return isUnsorted(source);
  return (await source.database?.revisions())?.compacted === compacted;
}

/**
 * Whether the key may have existed before a change. Version 1 creates a key, but the net change of
 * a gap may stand for a deletion and a new creation.
 */
function mayReplaceValue({ isDelete, keyValue, gap }: SourceChange): boolean {
  return isDelete || keyValue.version !== 1 || gap !== undefined;
}

/** Returns `old` if the change is the put of its very next version. */
function ifReplacedBy(
  { isDelete, keyValue, gap }: SourceChange,
  old: KeyValue | undefined,
): KeyValue | undefined {
  if (old === undefined || isDelete || gap !== undefined || !old.key.equals(keyValue.key))
    return undefined;
  const isNextVersion =
    old.createRevision === keyValue.createRevision && old.version + 1 === keyValue.version;
  return isNextVersion ? old : undefined;
}

/** The current values of the keys that were changed most recently. */
class LastValues {
  readonly #values = new Map<KeyText, KeyValue>();
  readonly #maxBytes: number;
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Notes a change, and returns the value that its key had. */
  replace({ isDelete, keyValue }: SourceChange): KeyValue | undefined {
    const text = keyText(keyValue.key);
    const replaced = this.#values.get(text);
    if (replaced !== undefined) this.#delete(text, replaced);
    if (isDelete) return replaced;
    this.#values.set(text, keyValue);
    this.#bytes += sizeOf(keyValue);
    if (this.#bytes > this.#maxBytes) this.#evict();
    return replaced;
  }

  /** Frees a quarter at once, because an iterator of a Map first steps over all deleted entries. */
  #evict(): void {
    for (const [text, oldest] of this.#values) {
      if (this.#bytes <= 0.75 * this.#maxBytes) return;
      this.#delete(text, oldest);
    }
  }

  #delete(text: KeyText, kept: KeyValue): void {
    this.#values.delete(text);
    this.#bytes -= sizeOf(kept);
  }
}

function sizeOf({ key, value }: KeyValue): number {
  return KEPT_BYTES + 2 * key.length + value.length;
}
