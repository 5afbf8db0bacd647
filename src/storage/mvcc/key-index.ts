import type { KeyText } from '../../base/bytes.js';
import type { Steps } from '../../base/steps.js';
import { DeletedRevision, KeyHistory, VisibleRevision } from './key-history.js';
import {
  historyOf,
  isNewestVisible,
  isSingle,
  type KeyRecord,
  lookUp,
  mainOf,
  type StoredRow,
  singleRecord,
  tombstoned,
  weightOf,
  withStoredRow,
} from './key-record.js';
import { KeyTree } from './key-tree.js';
import type { ClearedKeys, DeferredLeaf, TreeLeaf } from './key-tree-nodes.js';
import { packEntries } from './packed-entries.js';
import { MAX_CACHED_ROW_BYTES, RowCache } from './row-cache.js';

/** Thrown to abort a count that visits too many keys. */
const TOO_MANY_VISITED = Symbol('too many keys visited');

/** A key and the revision of it that a read sees. */
export interface IndexEntry {
  readonly key: KeyText;
  readonly main: number;
  readonly sub: number;
  /** create_revision of the key. */
  readonly created: number;
  readonly version: number;
}

/** Reads rows that are not in the row cache. */
export interface RowFetcher {
  /** Returns the encoded KeyValue of a revision that a lookup found. */
  fetch(revision: Readonly<Pick<IndexEntry, 'main' | 'sub'>>): Buffer;
}

/** The keys found by one step of a range read. */
export interface SelectedKeys {
  readonly entries: IndexEntry[];
  /** Where the next step starts, or undefined if the range is complete. */
  readonly next: KeyText | undefined;
}

/** The result of one step of a compaction. */
export interface CompactedKeys {
  /** Where the next step starts, or undefined after the last key. */
  readonly next: KeyText | undefined;
  /** Whether this step kept any revision at or below the compacted revision. */
  readonly anyRetained: boolean;
}

/**
 * All keys with their revisions, in byte order. If a key's newest row is cached, the row's position
 * in {@link rows} is stored as the key's note (see {@link KeyTree}).
 */
export class KeyIndex {
  readonly rows = new RowCache();
  readonly #tree = new KeyTree<KeyRecord>({
    weightOf,
    clear: tombstoned,
    dropNote: (position) => this.rows.outdate(position),
  });
  readonly #found = new VisibleRevision();

  /** Number of keys, including deleted ones that are not compacted yet. */
  get size(): number {
    return this.#tree.size;
  }

  /** Number of keys that exist at the newest revision. */
  get liveKeys(): number {
    return this.#tree.weight;
  }

  /**
   * Records a put. Returns the key's new version and create_revision; the object is reused by the
   * next call. The revision must be greater than all earlier revisions of the key.
   */
  put(key: KeyText, main: number, sub: number): Readonly<VisibleRevision> {
    const tree = this.#tree;
    const record = tree.seek(key);
    if (record === undefined) {
      tree.insertAtCursor(key, singleRecord(main, sub, main, 1), 1, main);
      return this.#report(main, sub, main, 1);
    }
    this.#outdateRowAtCursor();
    const history = this.#historyAtCursor(record);
    if (!history.isLive) {
      tree.addWeightAtCursor(1, main);
    }
    history.append(main, sub);
    return this.#report(main, sub, history.created, history.version);
  }

  /**
   * Makes one pass over the index and packs the leaves that were not used during recent passes. The
   * index may be read and written between two steps.
   */
  *packIdle(): Steps<void> {
    let next = this.#tree.packIdle('', packEntries);
    while (next !== undefined) {
      yield;
      next = this.#tree.packIdle(next, packEntries);
    }
  }

  /** Records a deletion. Returns false if the key does not exist. */
  tombstone(key: KeyText, main: number, sub: number): boolean {
    const record = this.#tree.seek(key);
    return record !== undefined && this.#tombstoneAtCursor(record, main, sub);
  }

  /**
   * Records the deletion of existing keys with start <= key < end (no upper bound if `end` is
   * undefined). Examines at most `limit` keys and numbers the deletions with sub revisions from
   * `sub` on. Calls `onDelete` before each deletion with the key's last revision; that object is
   * valid only during the call.
   *
   * @returns where to continue, or undefined at the end of the range
   */
  tombstoneChunk(
    start: KeyText,
    end: KeyText | undefined,
    main: number,
    sub: number,
    limit: number,
    onDelete: (key: KeyText, last: Readonly<VisibleRevision>) => void,
  ): KeyText | undefined {
    let visited = 0;
    let nextSub = sub;
    const found = new VisibleRevision();
    return this.visitRange(start, end, (key, record) => {
      if (lookUp(record, main, found)) {
        onDelete(key, found);
        this.#tombstoneAtCursor(record, main, nextSub++);
      }
      return ++visited < limit;
    });
  }

  /**
   * Like {@link tombstoneChunk}, but much faster for many keys, because the histories of most of
   * them are changed only when they are read. Examines at most 64 keys.
   */
  tombstoneSome(start: KeyText, end: KeyText | undefined, main: number, sub: number): ClearedKeys {
    return this.#tree.clearSome(start, end, main, sub);
  }

  /** Returns the history of the key at the cursor, converting `record` if necessary. */
  #historyAtCursor(record: KeyRecord): KeyHistory {
    if (record instanceof KeyHistory) return record;
    const history = historyOf(record);
    this.#tree.replaceAtCursor(history);
    return history;
  }

  #tombstoneAtCursor(record: KeyRecord, main: number, sub: number): boolean {
    if (weightOf(record) === 0) return false;
    this.#tree.replaceAtCursor(tombstoned(record, main, sub));
    this.#outdateRowAtCursor();
    this.#tree.addWeightAtCursor(-1, main);
    return true;
  }

  /** Called when the key at the cursor gets a new revision. */
  #outdateRowAtCursor(): void {
    const position = this.#tree.noteAtCursor;
    if (position === 0) return;
    this.rows.outdate(position);
    this.#tree.noteAtCursor = 0;
  }

  /**
   * Adds a stored row, when the index is rebuilt or rows are copied; see {@link withStoredRow}.
   * @returns false if the row is a tombstone of a key that is already deleted; the row is then
   *   ignored
   */
  restore(key: KeyText, row: StoredRow): boolean {
    const tree = this.#tree;
    const record = tree.seek(key);
    const weight = record === undefined ? 0 : weightOf(record);
    const restored = withStoredRow(record, row);
    if (record === undefined) {
      tree.insertAtCursor(key, restored, weightOf(restored), row.main);
      return true;
    }
    if (row.isTombstone && weight === 0) return false;
    tree.replaceAtCursor(restored);
    this.#outdateRowAtCursor();
    const change = weightOf(restored) - weight;
    if (change !== 0) tree.addWeightAtCursor(change, row.main);
    return true;
  }

  /**
   * Appends a leaf while the index is rebuilt from the backend. Its keys must sort after all
   * existing keys.
   */
  appendLeaf(leaf: DeferredLeaf<KeyRecord>): void {
    this.#tree.appendLeaf(leaf);
  }

  /**
   * Returns the revision of `key` visible at `atRevision`. The object is reused by the next call.
   */
  get(key: KeyText, atRevision: number): Readonly<VisibleRevision> | undefined {
    const record = this.#tree.seek(key);
    return record !== undefined && lookUp(record, atRevision, this.#found)
      ? this.#found
      : undefined;
  }

  /** Like {@link get}, but faster if the key follows that of the last lookup. */
  getNext(key: KeyText, atRevision: number): Readonly<VisibleRevision> | undefined {
    this.#tree.expect(key);
    return this.get(key, atRevision);
  }

  /**
   * Returns the newest row of a key: its position in {@link rows}, or the encoded KeyValue if the
   * row has no position. Returns undefined if that row is not visible at `atRevision`.
   * @param mayAdd whether to cache the row
   */
  newestRow(
    key: KeyText,
    atRevision: number,
    mayAdd: boolean,
    rows: RowFetcher,
  ): number | Buffer | undefined {
    const record = this.#tree.seek(key);
    if (record === undefined || !isNewestVisible(record, atRevision)) return undefined;
    const known = this.#tree.noteAtCursor;
    if (this.rows.holds(known)) return known;
    lookUp(record, atRevision, this.#found);
    const { large } = this.rows;
    const keyValue = large.get(this.#found) ?? rows.fetch(this.#found);
    if (mayAdd && keyValue.length > MAX_CACHED_ROW_BYTES) large.add(this.#found, keyValue);
    const position = mayAdd ? this.rows.add(keyValue) : 0;
    if (position === 0) return keyValue;
    this.#tree.noteAtCursor = position;
    return position;
  }

  /** See {@link KeyTree.scanLeaves}. */
  scanLeaves(
    start: KeyText,
    end: KeyText | undefined,
    visit: (leaf: TreeLeaf<KeyRecord>, from: number, to: number) => boolean,
  ): void {
    this.#tree.scanLeaves(start, end, visit);
  }

  /**
   * Returns the keys with start <= key < end that are visible at `atRevision`, in order. An
   * undefined `end` means no upper bound. Returns at most `limit` keys; 0 means no limit.
   */
  range(start: KeyText, end: KeyText | undefined, atRevision: number, limit: number): IndexEntry[] {
    return this.rangeChunk(start, end, atRevision, limit, Number.POSITIVE_INFINITY).entries;
  }

  /**
   * Like {@link range}, but examines at most `maxVisited` keys, whether they are visible or not.
   */
  rangeChunk(
    start: KeyText,
    end: KeyText | undefined,
    atRevision: number,
    limit: number,
    maxVisited: number,
  ): SelectedKeys {
    const entries: IndexEntry[] = [];
    const found = new VisibleRevision();
    let visited = 0;
    let next: KeyText | undefined;
    this.#tree.scan(start, end, (key, record) => {
      if (visited === maxVisited) {
        next = key;
        return false;
      }
      visited++;
      if (lookUp(record, atRevision, found)) {
        const { main, sub, created, version } = found;
        entries.push({ key, main, sub, created, version });
      }
      return entries.length !== limit || limit === 0;
    });
    return { entries, next };
  }

  /**
   * Returns how many keys {@link range} would find without a limit. It visits only the two ends of
   * the range and the parts of the tree in which keys were created or deleted after `atRevision`. A
   * count at the newest or a recent revision is therefore fast for any number of keys.
   */
  count(start: KeyText, end: KeyText | undefined, atRevision: number): number {
    if (end !== undefined && end <= start) return 0;
    const found = new VisibleRevision();
    return this.#tree.weightAt(start, end, atRevision, (record) =>
      lookUp(record, atRevision, found) ? 1 : 0,
    );
  }

  /**
   * Like {@link count}, but returns undefined if it would have to examine more than `maxVisited`
   * keys.
   */
  countWithin(
    start: KeyText,
    end: KeyText | undefined,
    atRevision: number,
    maxVisited: number,
  ): number | undefined {
    if (end !== undefined && end <= start) return 0;
    const found = new VisibleRevision();
    let visited = 0;
    try {
      return this.#tree.weightAt(start, end, atRevision, (record) => {
        if (visited === maxVisited) throw TOO_MANY_VISITED;
        visited++;
        return lookUp(record, atRevision, found) ? 1 : 0;
      });
    } catch (error) {
      if (error === TOO_MANY_VISITED) return undefined;
      throw error;
    }
  }

  /**
   * Visits the keys with start <= key < end until `visit` returns false. Returns where to continue,
   * or undefined after the last key.
   */
  visitRange(
    start: KeyText,
    end: KeyText | undefined,
    visit: (key: KeyText, record: KeyRecord) => boolean,
  ): KeyText | undefined {
    let next: KeyText | undefined;
    let wantsMore = true;
    this.#tree.scan(start, end, (key, record) => {
      if (wantsMore) wantsMore = visit(key, record);
      else next = key;
      return next === undefined;
    });
    return next;
  }

  /** Like {@link visitRange}, for `limit` keys from `start` on. The limit is at least 1. */
  visitChunk(
    start: KeyText,
    limit: number,
    visit: (key: KeyText, record: KeyRecord) => void,
  ): KeyText | undefined {
    let visited = 0;
    return this.visitRange(start, undefined, (key, record) => {
      visit(key, record);
      return ++visited < limit;
    });
  }

  /**
   * Compacts at most `limit` keys from `start` on. Between two steps the index may be written to,
   * and read at `atRevision` or above.
   */
  compactChunk(start: KeyText, atRevision: number, limit: number): CompactedKeys {
    let anyRetained = false;
    const shrunk: [KeyText, KeyRecord | undefined][] = [];
    const next = this.visitChunk(start, limit, (key, record) => {
      if (isSingle(record)) {
        anyRetained ||= mainOf(record) <= atRevision;
        return;
      }
      if (record instanceof DeletedRevision) {
        if (record.main < atRevision) {
          shrunk.push([key, undefined]);
          return;
        }
        anyRetained ||= record.last.main <= atRevision;
        if (record.main > atRevision) return;
        const history = record.toHistory();
        history.compact(atRevision);
        shrunk.push([key, history]);
        return;
      }
      anyRetained = record.compact(atRevision) || anyRetained;
      const { single } = record;
      if (record.isGone || single !== undefined) {
        shrunk.push([key, single]);
      }
    });
    for (const [key, single] of shrunk) {
      this.#tree.seek(key);
      if (single === undefined) {
        this.#tree.removeAtCursor();
      } else {
        this.#tree.replaceAtCursor(single);
      }
    }
    return { next, anyRetained };
  }

  /**
   * Whether the index contains this revision of the key. After a compaction this tells whether the
   * revision's row must be kept.
   */
  contains(key: KeyText, main: number, sub: number): boolean {
    const record = this.#tree.seek(key);
    if (record === undefined) return false;
    if (typeof record === 'number') return record === main && sub === 0;
    if (record instanceof KeyHistory) return record.contains(main, sub);
    if (record.main === main && record.sub === sub) return true;
    return (
      record instanceof DeletedRevision && record.last.main === main && record.last.sub === sub
    );
  }

  /** Returns the history of one key, for inspection. */
  historyOf(key: KeyText): KeyHistory | undefined {
    const record = this.#tree.seek(key);
    return record === undefined ? undefined : historyOf(record);
  }

  #report(main: number, sub: number, created: number, version: number): VisibleRevision {
    const found = this.#found;
    found.main = main;
    found.sub = sub;
    found.created = created;
    found.version = version;
    return found;
  }
}
