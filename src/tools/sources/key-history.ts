import { keyText } from '../../base/bytes.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { isJoined, partsIn } from './abilities.js';
import { lastPuts } from './net-changes.js';
import {
  type ChangesRequest,
  type KeySource,
  keyAt,
  type SourceChange,
  type SourceRevisions,
} from './source.js';

/** Size limit of the cache, in bytes. The cache supplies the previous value of a changed key. */
const MAX_KEPT_BYTES = 32 * 1024 * 1024;
/** Estimated memory overhead of a cached value, in bytes. */
const KEPT_BYTES = 300;
/**
 * A running cluster is asked for this many previous values at the same time, which costs it a fraction
 * of asking in turn. Backups are searched for one at a time, because each search prepares the next.
 */
const CONCURRENT_READS = 32;

/** A change, and the state of the key before it. */
export interface KeyChange extends SourceChange {
  /** Undefined if the key did not exist, or if compaction has removed its earlier value. */
  readonly previous: KeyValue | undefined;
}

export interface HistoryRequest extends ChangesRequest {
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
 * it replaced. Memory use is bounded regardless of the number of keys.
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
  const last = new LastValues();
  const readPrevious = (change: SourceChange): Promise<KeyValue | undefined> =>
    isJoined(source)
      ? source.before(change, request.needsPrevious)
      : keyAt(source, change.keyValue.key, change.keyValue.modRevision - 1);
  for await (const changes of source.changes(request)) {
    const found: { change: SourceChange; previous: KeyValue | undefined }[] = [];
    const unknown: typeof found = [];
    for (const change of changes) {
      if (!isWanted(change)) continue;
      const entry: (typeof found)[number] = { change, previous: undefined };
      if (mayReplaceValue(change)) {
        entry.previous = last.of(change.keyValue.key) ?? ifReplacedBy(change, request.knownVersion);
        const isStateBeforeKept = change.keyValue.modRevision > Math.max(1, compacted);
        if (entry.previous === undefined && isStateBeforeKept) unknown.push(entry);
      }
      found.push(entry);
      if (change.isDelete) last.delete(change.keyValue.key);
      else last.set(change.keyValue);
    }
    const step = isFromCluster(source, changes) ? CONCURRENT_READS : 1;
    for (let at = 0; at < unknown.length; at += step) {
      const reads = unknown.slice(at, at + step).map(async (entry) => {
        entry.previous = await readPrevious(entry.change);
      });
      await Promise.all(reads);
    }
    yield found.map(({ change, previous }) => ({ ...change, previous }));
  }
}

function isFromCluster(source: KeySource, changes: readonly SourceChange[]): boolean {
  const revision = changes[0]?.keyValue.modRevision ?? 0;
  return (
    source.kind === 'cluster' && partsIn(source, revision, revision).every(({ isLive }) => isLive)
  );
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
  readonly #values = new Map<string, KeyValue>();
  #bytes = 0;

  of(key: Buffer): KeyValue | undefined {
    return this.#values.get(keyText(key));
  }

  set(keyValue: KeyValue): void {
    this.delete(keyValue.key);
    this.#values.set(keyText(keyValue.key), keyValue);
    this.#bytes += sizeOf(keyValue);
    for (const oldest of this.#values.values()) {
      if (this.#bytes <= MAX_KEPT_BYTES) return;
      this.delete(oldest.key);
    }
  }

  delete(key: Buffer): void {
    const text = keyText(key);
    const kept = this.#values.get(text);
    if (kept === undefined) return;
    this.#values.delete(text);
    this.#bytes -= sizeOf(kept);
  }
}

function sizeOf({ key, value }: KeyValue): number {
  return KEPT_BYTES + 2 * key.length + value.length;
}
