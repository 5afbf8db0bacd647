import { join } from 'node:path';
import { EMPTY_BYTES, type KeyText, keyText } from '../../base/bytes.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { boundsOf, isOneKey, overlap, type RangeBounds } from '../../base/range-bounds.js';
import type { Write } from '../../member/replay/outcomes/executions.js';
import type { LogOutcomes } from '../../member/replay/outcomes/log-outcomes.js';
import type { Bounds } from '../../member/replay/outcomes/outcome.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { encodeTombstone, valueBytesOf } from '../../protocol/proto/hot/key-value.js';
import { keysOf, type Put } from '../../protocol/proto/requests/writes.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../storage/backend/lmdb.js';
import { SortedRows } from '../../storage/backend/sorted-rows.js';
import { encodeRevisionKey } from '../../storage/mvcc/revision-key.js';
import { type KeySource, keyPages, type SourceRange } from './source.js';

/*
 * Rebuilds compacted history from a member's write-ahead log, for `log-source.ts`. A compaction
 * removes old values from the database, but the requests that wrote them may still be in the log.
 * This file turns those requests into the rows of a temporary database, which is then read like any
 * other.
 *
 * The log often lacks its beginning, and it has requests but not their results. Wherever the rows
 * may therefore be wrong or missing, an {@link Uncertainty} is recorded, so that the user is told.
 */

/** Beyond this number of uncertainties, a single last one covers all keys and all revisions. */
const MAX_UNCERTAINTIES = 100_000;
const EVERY_KEY: RangeBounds = { start: '', end: undefined };

/**
 * Says that some keys may be wrong or missing in the rebuilt states of a range of revisions. There
 * are two kinds:
 * - An older value is missing. If the log begins at revision 100 and first overwrites `/a` at 140,
 *   the value of `/a` before 140 is lost. `lastChange` is undefined.
 * - A change is uncertain: the log does not show whether a write took place, or at which revision.
 */
export interface Uncertainty {
  readonly keys: RangeBounds;
  /** The first revision at which the keys may be wrong. */
  readonly from: number;
  /** The first revision at which the keys are right again; infinite if there is none. */
  until: number;
  /**
   * The last revision that an uncertain change may have; undefined if an older value is missing.
   */
  readonly lastChange: number | undefined;
}

export interface LoggedRowsOptions {
  readonly fs: Fs;
  /** An empty directory for the database. */
  readonly directory: string;
  readonly outcomes: LogOutcomes;
  readonly scope: SourceRange;
  /**
   * The member's database, and the revision up to which it is compacted. Changes after that
   * revision are left out, because the database still has them.
   */
  readonly stored: { readonly source: KeySource; readonly revision: number } | undefined;
}

/**
 * Writes a database with the changes that a log has and the member's database has compacted. The
 * version and the create revision of a key that is older than the log are unknown, and set to 0.
 */
export async function writeLoggedRows(
  options: LoggedRowsOptions,
): Promise<{ readonly path: string; readonly uncertainties: readonly Uncertainty[] }> {
  const { fs, directory, outcomes, scope, stored } = options;
  const backend = await LmdbBackend.open({ fs, clock: nodeClock, directory, noSync: true });
  try {
    const rows = new LoggedRows(backend, boundsOf(scope), outcomes.beginsEmpty);
    const last = stored?.revision ?? Number.POSITIVE_INFINITY;
    // The keys that have survived the compaction come from the database, and the rest from the log.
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
    // The log may end before the revision at which the database's own history begins.
    if (stored) rows.gap({ low: outcomes.revisions.last.low + 1, high: last });
    return { path: join(directory, LMDB_FILE_NAME), uncertainties: rows.uncertainties };
  } finally {
    await backend.close();
  }
}

/** A key as the log has left it. */
interface KeyState extends Pick<KeyValue, 'createRevision' | 'version' | 'lease'> {
  /** The key of its row in the temporary database; undefined if the key is deleted. */
  readonly row: Buffer | undefined;
}

const DELETED: KeyState = { createRevision: 0, version: 0, lease: 0n, row: undefined };

/**
 * Applies the writes of a log in order, and adds a row to the database for each change of a key.
 */
class LoggedRows {
  readonly uncertainties: Uncertainty[] = [];
  readonly #backend: LmdbBackend;
  readonly #scope: RangeBounds;
  readonly #keys = new SortedRows<KeyState>();
  /** The keys that are attached to each lease. */
  readonly #leased = new Map<bigint, Set<KeyText>>();
  /**
   * The keys that have survived the compaction, if the log has the put that last wrote them. That
   * put must not add a second row.
   */
  readonly #survivors = new Map<KeyText, KeyState & { readonly revision: number }>();
  /** The uncertainties about single keys that last until the key is next written. */
  readonly #untilNextWrite = new Map<KeyText, Uncertainty>();
  /**
   * Whether every key that exists is in `#keys`. That holds if the log begins with the empty store,
   * and has shown every change since.
   */
  #knowsAllKeys: boolean;
  /**
   * If the scope is a single key that has survived the compaction: the revision at which it was
   * created. A deletion of a range after that revision cannot have removed the key. With a wider
   * scope, this field is not used.
   */
  #existsSince = Number.POSITIVE_INFINITY;
  #rowCount = 0;

  constructor(backend: LmdbBackend, scope: RangeBounds, beginsEmpty: boolean) {
    this.#backend = backend;
    this.#scope = scope;
    this.#knowsAllKeys = beginsEmpty;
  }

  /**
   * Adds a key from the member's database, as it was at the compacted revision.
   * @param firstRevision the revision of the store where the log begins
   */
  keep(keyValue: KeyValue, firstRevision: number): void {
    const { key, modRevision: revision, createRevision, version, lease } = keyValue;
    const row = this.#add(revision, KeyValue.encode(keyValue).finish());
    this.#existsSince = createRevision;
    if (revision <= firstRevision) return;
    this.#survivors.set(keyText(key), { revision, createRevision, version, lease, row });
  }

  /** Notes that the log lacks the entries of these revisions, which may have changed any key. */
  gap(revisions: Bounds): void {
    if (revisions.low > revisions.high) return;
    this.#knowsAllKeys = false;
    this.#addUncertainty(EVERY_KEY, revisions.low, Number.POSITIVE_INFINITY, revisions.high);
  }

  /**
   * Applies the writes of one request.
   * @param changesKeys whether the request is known to have changed at least one key
   * @param revision the lowest and the highest revision that the request can have made
   */
  take(writes: readonly Write[], changesKeys: boolean, revision: Bounds): void {
    const { low, high } = revision;
    for (const write of writes) {
      const keys =
        write.kind === 'revoke' ? EVERY_KEY : keysOf(write.kind === 'put' ? write.put : write);
      if (!overlap(keys, this.#scope)) continue;
      if (!write.isCertain || high === Number.POSITIVE_INFINITY) {
        this.#knowsAllKeys = false;
        this.#addUncertainty(keys, low, Number.POSITIVE_INFINITY, high);
        continue;
      }
      // The change is placed at the last revision that it can have.
      if (low < high) this.#addUncertainty(keys, low, high, high);
      if (write.kind === 'put') this.#put(write.put, revision);
      else if (write.kind === 'revoke') this.#revoke(write, high);
      else this.#delete(keys, high, changesKeys && writes.length === 1);
    }
  }

  #put(request: Put, { low, high: revision }: Bounds): void {
    const key = keyText(request.key);
    const before = this.#stateBefore(key, revision);
    const survivor = this.#survivors.get(key);
    if (survivor !== undefined && survivor.revision >= low && survivor.revision <= revision) {
      this.#set(key, survivor, revision);
      return;
    }
    // A put without a value keeps the old one (`--ignore-value`), which must then be known.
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

  /** @param hasRemovedKey whether the deletion is known to have removed a key */
  #delete(range: RangeBounds, revision: number, hasRemovedKey: boolean): void {
    const { start, end } = range;
    if (isOneKey(range)) {
      const before = this.#stateBefore(start, revision);
      if (before === undefined ? hasRemovedKey : before.row !== undefined)
        this.#remove(start, revision);
      return;
    }
    // The range may have had keys from before the log, whose names are lost.
    if (this.#mayHaveOlderKeys(revision)) this.#addUncertainty(range, 0, revision, undefined);
    const found: KeyText[] = [];
    for (const cursor = this.#keys.cursor(start); cursor.key !== undefined; cursor.advance()) {
      if (end !== undefined && cursor.key >= end) break;
      if (cursor.value?.row !== undefined) found.push(cursor.key);
    }
    for (const key of found) this.#remove(key, revision);
  }

  /** Whether the scope may have had keys before a revision that the log has never named. */
  #mayHaveOlderKeys(revision: number): boolean {
    if (this.#knowsAllKeys) return false;
    if (!isOneKey(this.#scope)) return true;
    return this.#keys.get(this.#scope.start) === undefined && this.#existsSince >= revision;
  }

  #revoke({ lease, isComplete }: Write & { kind: 'revoke' }, revision: number): void {
    if (!isComplete && this.#mayHaveOlderKeys(revision))
      this.#addUncertainty(EVERY_KEY, 0, revision, undefined);
    for (const key of [...(this.#leased.get(lease) ?? [])].sort()) this.#remove(key, revision);
    this.#leased.delete(lease);
  }

  #remove(key: KeyText, revision: number): void {
    this.#add(revision, encodeTombstone(key), true);
    this.#set(key, DELETED, revision);
  }

  /**
   * Returns the state of a key before it is written at a revision. If the key may be older than the
   * log, its earlier value is lost: an uncertainty is recorded, and the result is undefined.
   */
  #stateBefore(key: KeyText, revision: number): KeyState | undefined {
    const state = this.#keys.get(key) ?? (this.#knowsAllKeys ? DELETED : undefined);
    const isCreated = this.#survivors.get(key)?.createRevision === revision;
    if (state !== undefined || isCreated) return state ?? DELETED;
    this.#addUncertainty({ start: key, end: `${key}\0` }, 0, revision, undefined);
    return undefined;
  }

  #set(key: KeyText, state: KeyState, revision: number): void {
    const before = this.#keys.set(key, state);
    if (before !== undefined) this.#leased.get(before.lease)?.delete(key);
    if (state.lease !== 0n) {
      this.#leased.set(state.lease, (this.#leased.get(state.lease) ?? new Set()).add(key));
    }
    const uncertainty = this.#untilNextWrite.get(key);
    if (uncertainty === undefined) return;
    uncertainty.until = revision;
    this.#untilNextWrite.delete(key);
  }

  #add(revision: number, value: Uint8Array, isTombstone = false): Buffer {
    const row = encodeRevisionKey(revision, this.#rowCount++, isTombstone);
    this.#backend.put('key', row, value);
    return row;
  }

  #addUncertainty(
    keys: RangeBounds,
    from: number,
    until: number,
    lastChange: number | undefined,
  ): void {
    const endsAtNextWrite = until === Number.POSITIVE_INFINITY && isOneKey(keys);
    // An earlier uncertainty covers the key's states until its next write. The new one then covers
    // no state, and only records that there is another uncertain change.
    const isAlreadyUncertain = endsAtNextWrite && this.#untilNextWrite.has(keys.start);
    const uncertainty = { keys, from, until: isAlreadyUncertain ? from : until, lastChange };
    if (this.uncertainties.length < MAX_UNCERTAINTIES) {
      this.uncertainties.push(uncertainty);
      if (endsAtNextWrite && !isAlreadyUncertain) this.#untilNextWrite.set(keys.start, uncertainty);
      return;
    }
    const always = Number.POSITIVE_INFINITY;
    this.uncertainties[MAX_UNCERTAINTIES] = {
      keys: EVERY_KEY,
      from: 0,
      until: always,
      lastChange: always,
    };
  }
}
