import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { isOneKey, isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import type { Write } from '../../../member/replay/outcomes/executions.js';
import type { LogOutcomes, WriteVisitor } from '../../../member/replay/outcomes/log-outcomes.js';
import type { Bounds, Outcome } from '../../../member/replay/outcomes/outcome.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import {
  encodeKeyValue,
  encodeTombstone,
  type KeyValueSummary,
  summaryOf,
} from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import {
  encodeRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
} from '../../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import { includes, type RevisionRanges, unionOf } from '../context/revision-ranges.js';
import { type RowSource, wholeRows } from './copy.js';

/**
 * The rebuilt rows are held in memory, so there are limits on the bytes of their values, on their
 * revisions, and on the deletions of ranges among them. Revisions beyond these limits stay lost.
 */
const MAX_BYTES = 64 * 1024 * 1024;
const MAX_REVISIONS = 50_000;
const MAX_RANGES = 100;

export interface LoggedRows extends RowSource {
  /** The keys whose version and creation revision no other row tells. */
  readonly estimatedKeys: readonly KeyText[];
}

export interface LoggedRowsOptions {
  /** The merged database, which has the rows before and after the wanted revisions. */
  readonly database: DatabaseView;
  readonly compacted: number;
  /** The outcomes of the log's requests. They must lead to the revisions of `database`. */
  readonly outcomes: LogOutcomes;
  readonly wanted: RevisionRanges;
}

/**
 * A write that was made for certain. The `value` of a put is undefined if the put's row must not be
 * rebuilt: the key was written again before the last compaction, which then removed that row.
 */
type Change =
  | { kind: 'put'; key: KeyText; lease: bigint; value: Buffer | undefined }
  | Exclude<Write, { kind: 'put' }>;

/**
 * Rebuilds lost or wrong rows from the requests in a purged log, which cannot be replayed because
 * the state before it is unknown.
 *
 * A row has more than its request says. If revision 7 is lost and the log shows that it was "put
 * /a", the log has the value, and the row of /a at revision 4 gives its version and creation
 * revision. Likewise, the earlier rows tell which keys a deletion of a range has removed.
 */
export async function loggedRows(options: LoggedRowsOptions): Promise<LoggedRows> {
  const { database, compacted } = options;
  const changes = await certainChanges(options);
  const maker = new RowMaker(changes, options);
  for await (const rows of changes.size > 0 ? wholeRows(database) : []) {
    for (const row of rows) maker.take(row);
  }
  const { rows, revisions, estimatedKeys } = maker.finish();
  return {
    name: 'the log',
    witness: 'log',
    rows: () => [rows],
    covered: unionOf(revisions.map((low) => ({ low, high: low }))),
    compacted,
    provedAfter: 0,
    provedBy: 'the log',
    hasHash: false,
    estimatedKeys,
  };
}

/**
 * Returns the writes of each wanted revision, where the log tells for certain which entry made it.
 */
async function certainChanges({ outcomes, wanted, compacted }: LoggedRowsOptions) {
  const collector = new ChangeCollector(wanted, compacted);
  await outcomes.visitWrites(collector);
  return collector.changes;
}

/**
 * Collects the writes of the wanted revisions while the log is read.
 *
 * A put from before the compaction needs care. If a later write replaced it before the compaction,
 * its row was removed, and must not come back. If that is not known, its revision is given up.
 */
class ChangeCollector implements WriteVisitor {
  readonly changes = new Map<number, Change[]>();
  readonly #wanted: RevisionRanges;
  readonly #compacted: number;
  /** The wanted puts up to the compaction that no later write has replaced so far. */
  readonly #kept = new Map<KeyText, { revision: number; put: Change & { kind: 'put' } }>();
  #bytes = 0;
  #ranges = 0;

  constructor(wanted: RevisionRanges, compacted: number) {
    this.#wanted = wanted;
    this.#compacted = compacted;
  }

  writes(writes: readonly Write[], { changesKeys }: Outcome, { low, high }: Bounds): void {
    if (this.#kept.size > 0 && low <= this.#compacted) {
      for (const write of writes) this.#replaceEarlier(write, high);
    }
    const isWanted = changesKeys === true && low === high && includes(this.#wanted, low);
    const isFull =
      this.#bytes > MAX_BYTES || this.#ranges > MAX_RANGES || this.changes.size >= MAX_REVISIONS;
    if (isWanted && !isFull) this.#add(writes, low);
  }

  /** Missing entries from before the compaction may have replaced any put. */
  gap(before: Bounds): void {
    if (before.low >= this.#compacted) return;
    for (const { revision } of this.#kept.values()) this.changes.delete(revision);
    this.#kept.clear();
  }

  #add(writes: readonly Write[], revision: number): void {
    const isCompacted = revision <= this.#compacted;
    const made = changesOf(writes, isCompacted);
    if (made === undefined) return;
    this.changes.set(revision, made);
    for (const change of made) {
      if (change.kind === 'delete' && !isOneKey(change.range)) this.#ranges += 1;
      if (change.kind !== 'put') continue;
      this.#bytes += change.value?.length ?? 0;
      if (isCompacted) this.#kept.set(change.key, { revision, put: change });
    }
  }

  /** @param latest the highest revision that the write can have made */
  #replaceEarlier(write: Write, latest: number): void {
    for (const key of this.#keysHitBy(write)) {
      const earlier = this.#kept.get(key);
      if (earlier === undefined) continue;
      if (write.isCertain && latest <= this.#compacted) earlier.put.value = undefined;
      else this.changes.delete(earlier.revision);
      this.#kept.delete(key);
    }
  }

  #keysHitBy(write: Write): KeyText[] {
    if (write.kind === 'put') return [keyText(write.put.key)];
    if (write.kind === 'delete' && isOneKey(write.range)) return [write.range.start];
    return [...this.#kept].flatMap(([key, { put }]) => (deletes(write, key, put.lease) ? key : []));
  }
}

/** Returns undefined if the writes of a request do not tell exactly which rows it made. */
function changesOf(writes: readonly Write[], isCompacted: boolean): Change[] | undefined {
  const changes: Change[] = [];
  for (const write of writes) {
    if (!write.isCertain) return undefined;
    if (write.kind !== 'put') {
      changes.push(write);
      continue;
    }
    const { key, value, lease } = write.put;
    // The rows of one revision are numbered by their sub-revisions, and a deletion takes one number
    // for each key that it removes. After a compaction nothing tells how many keys these were, so
    // the sub-revision of a put that follows a deletion in the same transaction is unknown.
    const isNumberLost = isCompacted && changes.some(({ kind }) => kind !== 'put');
    if (value === undefined || lease === undefined || isNumberLost) return undefined;
    changes.push({ kind: 'put', key: keyText(key), lease, value: Buffer.from(value) });
  }
  return changes;
}

function deletes(change: Exclude<Change, { kind: 'put' }>, key: KeyText, lease: bigint): boolean {
  return change.kind === 'revoke' ? lease === change.lease : isWithin(key, change.range);
}

/**
 * Makes the rows of the changes. It takes the rows of the database in their order, and tracks the
 * version, creation revision and lease of each key that a change touches.
 */
class RowMaker {
  readonly #options: LoggedRowsOptions;
  /**
   * The changes whose rows are not made yet, by revision: the newest first, so that `pop` gives the
   * next.
   */
  readonly #pending: [number, Change[]][];
  readonly #keys = new Set<KeyText>();
  readonly #leases = new Set<bigint>();
  readonly #ranges: RangeBounds[] = [];
  readonly #existing = new Map<KeyText, KeyValueSummary & { readonly revision: number }>();
  /**
   * The rebuilt puts of each key whose previous row is not known, so that their versions are
   * guesses. A later row of the key may correct them.
   */
  readonly #estimated = new Map<KeyText, KeyValue[]>();
  /** The rebuilt rows, each with its put, or with the key that it deletes. */
  readonly #made: [Buffer, KeyValue | KeyText][] = [];
  readonly #revisions: number[] = [];
  /** The last wanted revision so far that could not be rebuilt; 0 if there is none. */
  #lastLost = 0;

  constructor(changes: ReadonlyMap<number, Change[]>, options: LoggedRowsOptions) {
    this.#options = options;
    this.#pending = [...changes].reverse();
    for (const change of [...changes.values()].flat()) {
      if (change.kind === 'put') this.#keys.add(change.key);
      else if (change.kind === 'revoke') this.#leases.add(change.lease);
      else if (isOneKey(change.range)) this.#keys.add(change.range.start);
      else this.#ranges.push(change.range);
    }
  }

  take([rowKey, row]: Row): void {
    const revision = mainRevisionOf(rowKey);
    this.#makeUpTo(revision);
    const stored = summaryOf(row);
    const { key, lease } = stored;
    if (!isTombstoneKey(rowKey)) this.#correctVersions(stored, revision);
    // This revision was just rebuilt from the log, so its stored rows are not tracked.
    if (revision === this.#revisions.at(-1)) return;
    const isTracked =
      this.#keys.has(key) ||
      this.#leases.has(lease) ||
      this.#ranges.some((range) => isWithin(key, range));
    if (isTracked && !isTombstoneKey(rowKey)) this.#existing.set(key, { ...stored, revision });
    else this.#existing.delete(key);
    this.#estimated.delete(key);
  }

  finish() {
    this.#makeUpTo(Number.POSITIVE_INFINITY);
    const rows = this.#made.map(([rowKey, made]): Row => {
      return [rowKey, typeof made === 'string' ? encodeTombstone(made) : encodeKeyValue(made)];
    });
    return { rows, revisions: this.#revisions, estimatedKeys: [...this.#estimated.keys()] };
  }

  #makeUpTo(last: number): void {
    for (let next = this.#pending.at(-1); next && next[0] <= last; next = this.#pending.at(-1)) {
      this.#pending.pop();
      const [revision, changes] = next;
      this.#noteLossBefore(revision);
      let sub = 0;
      for (const change of changes) {
        if (change.kind === 'put') this.#put(change, revision, sub++);
        else for (const key of this.#deletedBy(change)) this.#delete(key, revision, sub++);
      }
      // The log says that this revision changed keys. If a deletion after the compaction finds
      // none, the rows of these keys are lost too, and the revision stays incomplete.
      if (sub > 0 || revision <= this.#options.compacted) this.#revisions.push(revision);
    }
  }

  #noteLossBefore(revision: number): void {
    const rebuilt = this.#revisions.at(-1) ?? 0;
    if (rebuilt === revision - 1) return;
    const range = this.#options.wanted.findLast(({ low }) => low < revision);
    const previous = Math.min(range?.high ?? 0, revision - 1);
    if (previous > rebuilt) this.#lastLost = previous;
  }

  #put({ key, value, lease }: Change & { kind: 'put' }, revision: number, sub: number): void {
    const before = this.#existing.get(key);
    const [createRevision, version] = [
      before?.createRevision ?? revision,
      (before?.version ?? 0) + 1,
    ];
    this.#existing.set(key, { key, createRevision, version, lease, revision });
    // A compacted or a lost row of this key may lie between the known one and this put.
    const isUnknown =
      revision <= this.#options.compacted || this.#lastLost > (before?.revision ?? 0);
    if (isUnknown && !this.#estimated.has(key)) this.#estimated.set(key, []);
    if (value === undefined) return;
    const made = {
      key: keyBytes(key),
      value,
      lease,
      createRevision,
      version,
      modRevision: revision,
    };
    this.#made.push([encodeRevisionKey(revision, sub), made]);
    this.#estimated.get(key)?.push(made);
  }

  #deletedBy(change: Exclude<Change, { kind: 'put' }>): KeyText[] {
    if (change.kind === 'delete' && isOneKey(change.range)) {
      return this.#existing.has(change.range.start) ? [change.range.start] : [];
    }
    const existing = [...this.#existing.values()];
    return existing.flatMap(({ key, lease }) => (deletes(change, key, lease) ? key : [])).sort();
  }

  #delete(key: KeyText, revision: number, sub: number): void {
    this.#made.push([encodeRevisionKey(revision, sub, true), key]);
    this.#existing.delete(key);
    this.#estimated.delete(key);
  }

  /**
   * Corrects the guessed versions of a key from a stored row. If that row has version 5, the
   * rebuilt put before it had version 4, and the same creation revision.
   * @param stored the row at `revision`: the key's next one, or the original of one just rebuilt
   */
  #correctVersions(stored: KeyValueSummary, revision: number): void {
    const { key, createRevision } = stored;
    const puts = this.#estimated.get(key) ?? [];
    const last = puts.at(-1);
    if (last === undefined || createRevision > last.modRevision) return;
    const missed = stored.version - (revision > last.modRevision ? 1 : 0) - last.version;
    for (const put of puts) Object.assign(put, { createRevision, version: put.version + missed });
    this.#existing.set(key, { ...stored, version: last.version, lease: last.lease, revision });
    this.#estimated.delete(key);
  }
}
