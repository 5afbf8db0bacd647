import { join } from 'node:path';
import { EMPTY_BYTES, type KeyText, keyText } from '../../base/bytes.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { boundsOf, isOneKey, overlap, type RangeBounds } from '../../base/range-bounds.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { encodeTombstone, valueBytesOf } from '../../protocol/proto/hot/key-value.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../storage/backend/lmdb.js';
import { SortedRows } from '../../storage/backend/sorted-rows.js';
import { encodeRevisionKey } from '../../storage/mvcc/revision-key.js';
import type { Write } from '../replay/outcomes/courses.js';
import type { LogOutcomes } from '../replay/outcomes/log-outcomes.js';
import type { Bounds } from '../replay/outcomes/outcome.js';
import { keysOf, type Put } from '../replay/outcomes/writes.js';
import { type KeySource, keyPages, type SourceRange } from './source.js';

/** Of more doubts than this, each further one widens the last to all keys. */
const MAX_DOUBTS = 100_000;
const EVERY_KEY: RangeBounds = { start: '', end: undefined };

/** Keys that may be wrong or missing at some revisions. */
export interface Doubt {
  readonly keys: RangeBounds;
  readonly from: number;
  /** The first revision at which they are right again. */
  until: number;
  /** The last revision whose changes are in doubt; undefined if only older values are missing. */
  readonly lastChange: number | undefined;
}

export interface LoggedRowsOptions {
  readonly fs: Fs;
  /** An empty directory for the database. */
  readonly directory: string;
  readonly outcomes: LogOutcomes;
  readonly scope: SourceRange;
  /** The member's database and its compacted revision. Later changes are left out. */
  readonly stored: { readonly source: KeySource; readonly revision: number } | undefined;
}

/**
 * Writes a database with the changes that a log has and the member's database has compacted. The
 * version and the create revision of a key that is older than the log are unknown, and set to 0.
 */
export async function writeLoggedRows(
  options: LoggedRowsOptions,
): Promise<{ readonly path: string; readonly doubts: readonly Doubt[] }> {
  const { fs, directory, outcomes, scope, stored } = options;
  const backend = await LmdbBackend.open({ fs, clock: nodeClock, directory, noSync: true });
  try {
    const rows = new LoggedRows(backend, boundsOf(scope), outcomes.beginsEmpty);
    const last = stored?.revision ?? Number.POSITIVE_INFINITY;
    const pages = stored ? keyPages(stored.source, { range: scope, revision: last }) : [];
    for await (const { keyValues } of pages) {
      for (const keyValue of keyValues) rows.keep(keyValue, outcomes.revisions.first.low);
      await backend.backpressure();
    }
    await outcomes.visitWrites({
      writes: (writes, { changesKeys }, revision) => {
        if (revision.low <= last) rows.take(writes, changesKeys === true, revision);
        return backend.backpressure();
      },
      gap: (before, after) => rows.gap({ low: before.low + 1, high: after.high }),
    });
    if (stored) rows.gap({ low: outcomes.revisions.last.low + 1, high: last });
    return { path: join(directory, LMDB_FILE_NAME), doubts: rows.doubts };
  } finally {
    await backend.close();
  }
}

/** A key as the log has left it. */
interface KeyState extends Pick<KeyValue, 'createRevision' | 'version' | 'lease'> {
  /** The key of its row; undefined if it is deleted. */
  readonly row: Buffer | undefined;
}

const DELETED: KeyState = { createRevision: 0, version: 0, lease: 0n, row: undefined };

class LoggedRows {
  readonly doubts: Doubt[] = [];
  readonly #backend: LmdbBackend;
  readonly #scope: RangeBounds;
  readonly #keys = new SortedRows<KeyState>();
  readonly #leased = new Map<bigint, Set<KeyText>>();
  /** The rows of the member's database that the log has made too. */
  readonly #kept = new Map<KeyText, KeyState & { readonly revision: number }>();
  /** Doubts about single keys, which the next write of the key ends. */
  readonly #open = new Map<KeyText, Doubt>();
  /** Whether a key that the log has not written does not exist. */
  #isComplete: boolean;
  /** The revision that created the last key that was kept, which may be the only one in the scope. */
  #existsSince = Number.POSITIVE_INFINITY;
  #rows = 0;

  constructor(backend: LmdbBackend, scope: RangeBounds, beginsEmpty: boolean) {
    this.#backend = backend;
    this.#scope = scope;
    this.#isComplete = beginsEmpty;
  }

  /** Adds a key that has not changed between its mod revision and the compaction. */
  keep(keyValue: KeyValue, firstRevision: number): void {
    const { key, modRevision: revision, createRevision, version, lease } = keyValue;
    const row = this.#add(revision, KeyValue.encode(keyValue).finish());
    this.#existsSince = createRevision;
    if (revision <= firstRevision) return;
    this.#kept.set(keyText(key), { revision, createRevision, version, lease, row });
  }

  gap(revisions: Bounds): void {
    if (revisions.low > revisions.high) return;
    this.#isComplete = false;
    this.#doubt(EVERY_KEY, revisions.low, Number.POSITIVE_INFINITY, revisions.high);
  }

  take(writes: readonly Write[], changesKeys: boolean, revision: Bounds): void {
    const { low, high } = revision;
    for (const write of writes) {
      const keys =
        write.kind === 'revoke' ? EVERY_KEY : keysOf(write.kind === 'put' ? write.put : write);
      if (!overlap(keys, this.#scope)) continue;
      if (!write.isCertain || high === Number.POSITIVE_INFINITY) {
        this.#isComplete = false;
        this.#doubt(keys, low, Number.POSITIVE_INFINITY, high);
        continue;
      }
      // The change is placed at the last revision that it can have.
      if (low < high) this.#doubt(keys, low, high, high);
      if (write.kind === 'put') this.#put(write.put, revision);
      else if (write.kind === 'revoke') this.#revoke(write, high);
      else this.#delete(keys, high, changesKeys && writes.length === 1);
    }
  }

  #put(request: Put, { low, high: revision }: Bounds): void {
    const key = keyText(request.key);
    const before = this.#stateBefore(key, revision);
    const kept = this.#kept.get(key);
    if (kept !== undefined && kept.revision >= low && kept.revision <= revision) {
      this.#set(key, kept, revision);
      return;
    }
    const old = before?.row && this.#backend.get('key', before.row);
    if (request.value === undefined && old === undefined) return;
    const value = request.value ?? valueBytesOf(old ?? EMPTY_BYTES);
    const lease = request.lease ?? before?.lease ?? 0n;
    const isNew = before !== undefined && before.row === undefined;
    const createRevision = isNew ? revision : (before?.createRevision ?? 0);
    const version = createRevision === 0 ? 0 : (before?.version ?? 0) + 1;
    const fields = { key: request.key, value, createRevision, version, lease };
    const row = this.#add(revision, KeyValue.encode({ ...fields, modRevision: revision }).finish());
    this.#set(key, { createRevision, version, lease, row }, revision);
  }

  /** @param isHit whether the deletion is known to have removed a key */
  #delete(range: RangeBounds, revision: number, isHit: boolean): void {
    const { start, end } = range;
    if (isOneKey(range)) {
      const before = this.#stateBefore(start, revision);
      if (before === undefined ? isHit : before.row !== undefined) this.#remove(start, revision);
      return;
    }
    if (this.#mayHaveOlderKeys(revision)) this.#doubt(range, 0, revision, undefined);
    const found: KeyText[] = [];
    for (const cursor = this.#keys.cursor(start); cursor.key !== undefined; cursor.advance()) {
      if (end !== undefined && cursor.key >= end) break;
      if (cursor.value?.row !== undefined) found.push(cursor.key);
    }
    for (const key of found) this.#remove(key, revision);
  }

  /** Whether the scope may have a key before a revision of which nothing is known. */
  #mayHaveOlderKeys(revision: number): boolean {
    if (this.#isComplete) return false;
    if (!isOneKey(this.#scope)) return true;
    return this.#keys.get(this.#scope.start) === undefined && this.#existsSince >= revision;
  }

  #revoke({ lease, isComplete }: Write & { kind: 'revoke' }, revision: number): void {
    if (!isComplete && this.#mayHaveOlderKeys(revision))
      this.#doubt(EVERY_KEY, 0, revision, undefined);
    for (const key of [...(this.#leased.get(lease) ?? [])].sort()) this.#remove(key, revision);
    this.#leased.delete(lease);
  }

  #remove(key: KeyText, revision: number): void {
    this.#add(revision, encodeTombstone(key), true);
    this.#set(key, DELETED, revision);
  }

  /** Returns undefined if the key may be older than the log. Its value before is then lost. */
  #stateBefore(key: KeyText, revision: number): KeyState | undefined {
    const state = this.#keys.get(key) ?? (this.#isComplete ? DELETED : undefined);
    const isCreated = this.#kept.get(key)?.createRevision === revision;
    if (state !== undefined || isCreated) return state ?? DELETED;
    this.#doubt({ start: key, end: `${key}\0` }, 0, revision, undefined);
    return undefined;
  }

  #set(key: KeyText, state: KeyState, revision: number): void {
    const before = this.#keys.set(key, state);
    if (before !== undefined) this.#leased.get(before.lease)?.delete(key);
    if (state.lease !== 0n) {
      this.#leased.set(state.lease, (this.#leased.get(state.lease) ?? new Set()).add(key));
    }
    const doubt = this.#open.get(key);
    if (doubt === undefined) return;
    doubt.until = revision;
    this.#open.delete(key);
  }

  #add(revision: number, value: Uint8Array, isTombstone = false): Buffer {
    const row = encodeRevisionKey(revision, this.#rows++, isTombstone);
    this.#backend.put('key', row, value);
    return row;
  }

  #doubt(keys: RangeBounds, from: number, until: number, lastChange: number | undefined): void {
    const isOpen = until === Number.POSITIVE_INFINITY && isOneKey(keys);
    const isFollowing = isOpen && this.#open.has(keys.start);
    const doubt = { keys, from, until: isFollowing ? from : until, lastChange };
    if (this.doubts.length < MAX_DOUBTS) {
      this.doubts.push(doubt);
      if (isOpen && !isFollowing) this.#open.set(keys.start, doubt);
      return;
    }
    const always = Number.POSITIVE_INFINITY;
    this.doubts[MAX_DOUBTS] = { keys: EVERY_KEY, from: 0, until: always, lastChange: always };
  }
}
