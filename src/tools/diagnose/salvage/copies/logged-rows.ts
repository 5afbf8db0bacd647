import { type KeyText, keyBytes, keyText } from '../../../../base/bytes.js';
import { isOneKey, isWithin, type RangeBounds } from '../../../../base/range-bounds.js';
import type { KeyValue } from '../../../../protocol/proto/gen/mvccpb/kv.js';
import {
  encodeKeyValue,
  encodeTombstone,
  type KeyValueSummary,
  summaryOf,
} from '../../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../../storage/backend/backend.js';
import {
  encodeRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
} from '../../../../storage/mvcc/revision-key.js';
import type { Write } from '../../../replay/outcomes/courses.js';
import type { LogOutcomes } from '../../../replay/outcomes/log-outcomes.js';
import type { DatabaseView } from '../../../replay/state/replayed-file.js';
import { includes, type RevisionRanges, unionOf } from '../shared/revision-ranges.js';
import { type RowSource, wholeRows } from './copy.js';

/** The rows are made in memory. Revisions beyond these limits stay lost. */
const MAX_BYTES = 64 * 1024 * 1024;
const MAX_REVISIONS = 50_000;
const MAX_RANGES = 100;

export interface LoggedRows extends RowSource {
  /** The keys whose version and creation revision no other row tells. */
  readonly estimatedKeys: readonly KeyText[];
}

export interface LoggedRowsOptions {
  /** Has the rows around the wanted ones. */
  readonly database: DatabaseView;
  readonly compacted: number;
  /** Must fit the database. */
  readonly outcomes: LogOutcomes;
  readonly wanted: RevisionRanges;
}

/** A write that was made for certain. `value` is dropped if the compaction has removed its row. */
type Change =
  | { kind: 'put'; key: KeyText; lease: bigint; value: Buffer | undefined }
  | Exclude<Write, { kind: 'put' }>;

/**
 * Makes lost or wrong rows again from a log that has no earlier state to be replayed on. The log
 * has the values, and the rows around them tell the versions, and which keys a deletion removed.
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

/** Returns the changes of each wanted revision for which the log leaves no choice. */
async function certainChanges({ outcomes, wanted, compacted }: LoggedRowsOptions) {
  const changes = new Map<number, Change[]>();
  /** The wanted puts up to the compaction that no later write has replaced so far. */
  const kept = new Map<KeyText, { revision: number; put: Change & { kind: 'put' } }>();
  let [bytes, ranges] = [0, 0];
  const keptBefore = (write: Write): KeyText[] => {
    if (write.kind === 'put') return [keyText(write.put.key)];
    if (write.kind === 'delete' && isOneKey(write.range)) return [write.range.start];
    return [...kept].flatMap(([key, { put }]) => (deletes(write, key, put.lease) ? key : []));
  };
  await outcomes.visitWrites({
    writes: (writes, { changesKeys }, { low, high }) => {
      for (const write of kept.size > 0 && low <= compacted ? writes : []) {
        for (const key of keptBefore(write)) {
          const earlier = kept.get(key);
          if (earlier === undefined) continue;
          if (write.isCertain && high <= compacted) earlier.put.value = undefined;
          else changes.delete(earlier.revision);
          kept.delete(key);
        }
      }
      if (changesKeys !== true || low !== high || !includes(wanted, low)) return;
      if (bytes > MAX_BYTES || ranges > MAX_RANGES || changes.size >= MAX_REVISIONS) return;
      const made = changesOf(writes, low <= compacted);
      if (made === undefined) return;
      changes.set(low, made);
      for (const change of made) {
        if (change.kind === 'delete' && !isOneKey(change.range)) ranges += 1;
        if (change.kind !== 'put') continue;
        bytes += change.value?.length ?? 0;
        if (low <= compacted) kept.set(change.key, { revision: low, put: change });
      }
    },
    gap: (before) => {
      if (before.low >= compacted) return;
      for (const { revision } of kept.values()) changes.delete(revision);
      kept.clear();
    },
  });
  return changes;
}

/** Returns undefined if the writes do not tell their rows. */
function changesOf(writes: readonly Write[], isCompacted: boolean): Change[] | undefined {
  const changes: Change[] = [];
  for (const write of writes) {
    if (!write.isCertain) return undefined;
    if (write.kind !== 'put') {
      changes.push(write);
      continue;
    }
    const { key, value, lease } = write.put;
    // Rows are numbered within their revision, and a compaction hides how many were deletions.
    const isNumberLost = isCompacted && changes.some(({ kind }) => kind !== 'put');
    if (value === undefined || lease === undefined || isNumberLost) return undefined;
    changes.push({ kind: 'put', key: keyText(key), lease, value: Buffer.from(value) });
  }
  return changes;
}

function deletes(change: Exclude<Change, { kind: 'put' }>, key: KeyText, lease: bigint): boolean {
  return change.kind === 'revoke' ? lease === change.lease : isWithin(key, change.range);
}

/** Follows the keys that the changes touch through the rows of a database, in their order. */
class RowMaker {
  readonly #options: LoggedRowsOptions;
  /** The newest first, so that the next one can be popped. */
  readonly #pending: [number, Change[]][];
  readonly #keys = new Set<KeyText>();
  readonly #leases = new Set<bigint>();
  readonly #ranges: RangeBounds[] = [];
  readonly #existing = new Map<KeyText, KeyValueSummary>();
  /** The puts of each key that follow no known row. A later row may tell their versions. */
  readonly #estimated = new Map<KeyText, KeyValue[]>();
  readonly #made: [Buffer, KeyValue | KeyText][] = [];
  readonly #revisions: number[] = [];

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
    if (revision === this.#revisions.at(-1)) return;
    const isFollowed =
      this.#keys.has(key) ||
      this.#leases.has(lease) ||
      this.#ranges.some((range) => isWithin(key, range));
    if (isFollowed && !isTombstoneKey(rowKey)) this.#existing.set(key, stored);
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
      let sub = 0;
      for (const change of changes) {
        if (change.kind === 'put') this.#put(change, revision, sub++);
        else for (const key of this.#deletedBy(change)) this.#delete(key, revision, sub++);
      }
      // A later deletion that finds no key has met a state that lacks it.
      if (sub > 0 || revision <= this.#options.compacted) this.#revisions.push(revision);
    }
  }

  #put({ key, value, lease }: Change & { kind: 'put' }, revision: number, sub: number): void {
    const { compacted, wanted } = this.#options;
    const before = this.#existing.get(key);
    const [createRevision, version] = [
      before?.createRevision ?? revision,
      (before?.version ?? 0) + 1,
    ];
    this.#existing.set(key, { key, createRevision, version, lease });
    const isCompacted = revision <= compacted;
    const hasEarlierLoss = revision - (wanted[0]?.low ?? revision) > this.#revisions.length;
    const isUnknown = before === undefined && (isCompacted || hasEarlierLoss);
    if (isUnknown) this.#estimated.set(key, []);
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

  /** @param stored a row at `revision`: the next one of its key, or one that was just made again */
  #correctVersions(stored: KeyValueSummary, revision: number): void {
    const { key, createRevision } = stored;
    const puts = this.#estimated.get(key) ?? [];
    const last = puts.at(-1);
    if (last === undefined || createRevision > last.modRevision) return;
    const missed = stored.version - (revision > last.modRevision ? 1 : 0) - last.version;
    for (const put of puts) Object.assign(put, { createRevision, version: put.version + missed });
    this.#existing.set(key, { ...stored, version: last.version, lease: last.lease });
    this.#estimated.delete(key);
  }
}
