import { keyText } from '../../base/bytes.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { isJoined } from './abilities.js';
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

/** A change, and the state of the key before it. */
export interface KeyChange extends SourceChange {
  /** Undefined if the key did not exist, or if compaction has removed its earlier value. */
  readonly previous: KeyValue | undefined;
}

export interface HistoryRequest extends ChangesRequest {
  /** The first compacted revision whose puts are wanted, as far as their keys have kept them. */
  readonly keptFrom?: number | undefined;
  /** Whether the earlier values decide what is written, so that an unreadable backup is an error. */
  readonly needsPrevious?: boolean | undefined;
  /** A version of a key that the caller has read. It saves the search for it, which may take a backup. */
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
  for await (const puts of kept.from > kept.to
    ? []
    : lastPuts({ source, revision: compacted }, range, kept))
    yield puts.filter(isWanted).map((put) => ({ ...put, previous: undefined }));
  const last = new LastValues();
  for await (const changes of source.changes(request)) {
    const found: KeyChange[] = [];
    for (const change of changes) {
      if (!isWanted(change)) continue;
      const { isDelete, keyValue } = change;
      const { key, modRevision, version } = keyValue;
      const { knownVersion } = request;
      let previous =
        last.of(key) ?? (isReplacedBy(change, knownVersion) ? knownVersion : undefined);
      // Within a gap, a key may have been deleted and created again.
      const existed = isDelete || version !== 1 || change.gap !== undefined;
      if (!existed) previous = undefined;
      else if (previous === undefined && modRevision > Math.max(1, compacted)) {
        previous = isJoined(source)
          ? await source.before(change, request.needsPrevious)
          : await keyAt(source, key, modRevision - 1);
      }
      found.push({ ...change, previous });
      if (isDelete) last.delete(key);
      else last.set(keyValue);
    }
    yield found;
  }
}

function isReplacedBy(
  { isDelete, keyValue, gap }: SourceChange,
  old: KeyValue | undefined,
): boolean {
  if (old === undefined || isDelete || gap !== undefined || !old.key.equals(keyValue.key))
    return false;
  return old.createRevision === keyValue.createRevision && old.version + 1 === keyValue.version;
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
