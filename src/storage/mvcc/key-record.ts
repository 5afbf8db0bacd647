import {
  type ChangeVisitor,
  DeletedRevision,
  KeyHistory,
  SingleRevision,
  type VisibleRevision,
} from './key-history.js';

/**
 * The revisions of one key in the index. To save memory, a key with only one revision is stored as
 * a {@link SingleRecord}, and as a {@link DeletedRevision} after its deletion. Another put converts
 * either form into a {@link KeyHistory}. A compaction may convert the history into a
 * {@link SingleRecord} again.
 */
export type KeyRecord = SingleRecord | DeletedRevision | KeyHistory;

/**
 * A key with only one revision. If that revision created the key and has sub revision 0, the record
 * can be a plain number: the main revision.
 */
export type SingleRecord = number | SingleRevision;

export function singleRecord(
  main: number,
  sub: number,
  created: number,
  version: number,
): SingleRecord {
  const isFirst = version === 1 && created === main && sub === 0;
  return isFirst ? main : new SingleRevision(main, sub, created, version);
}

function singleRevision(record: SingleRecord): SingleRevision {
  return typeof record === 'number' ? new SingleRevision(record, 0, record, 1) : record;
}

export function isSingle(record: KeyRecord): record is SingleRecord {
  return typeof record === 'number' || record instanceof SingleRevision;
}

/** Stores the revision visible at `atRevision` in `found`. Returns false if there is none. */
export function lookUp(record: KeyRecord, atRevision: number, found: VisibleRevision): boolean {
  if (typeof record === 'number') {
    if (record > atRevision) return false;
    found.main = record;
    found.sub = 0;
    found.created = record;
    found.version = 1;
    return true;
  }
  if (record instanceof KeyHistory) return record.lookUp(atRevision, found);
  let last = record;
  if (last instanceof DeletedRevision) {
    if (last.main <= atRevision) return false;
    last = last.last;
  }
  if (last.main > atRevision) return false;
  found.main = last.main;
  found.sub = last.sub;
  found.created = last.created;
  found.version = last.version;
  return true;
}

/** Whether the newest change of a key is a put, and visible at `atRevision`. */
export function isNewestVisible(record: KeyRecord, atRevision: number): boolean {
  if (record instanceof KeyHistory) return record.isLive && record.lastMain <= atRevision;
  return isSingle(record) && mainOf(record) <= atRevision;
}

/** Visits the changes of a key from revision `from` on, in no particular order. */
export function visitChanges(record: KeyRecord, from: number, visit: ChangeVisitor): void {
  if (record instanceof KeyHistory) {
    record.visitChanges(from, visit);
  } else if (typeof record === 'number') {
    if (record >= from) visit(record, 0, false);
  } else if (record.main >= from) {
    const isDeleted = record instanceof DeletedRevision;
    if (visit(record.main, record.sub, isDeleted) && isDeleted)
      visitChanges(record.last, from, visit);
  }
}

export function mainOf(record: SingleRecord): number {
  return typeof record === 'number' ? record : record.main;
}

export function historyOf(record: KeyRecord): KeyHistory {
  if (record instanceof KeyHistory) return record;
  return (isSingle(record) ? singleRevision(record) : record).toHistory();
}

export function weightOf(record: KeyRecord): number {
  if (record instanceof KeyHistory) return record.isLive ? 1 : 0;
  return isSingle(record) ? 1 : 0;
}

/** Adds a tombstone to the record of an existing key. Returns the updated record. */
export function tombstoned(record: KeyRecord, main: number, sub: number): KeyRecord {
  if (isSingle(record)) return new DeletedRevision(singleRevision(record), main, sub);
  if (record instanceof KeyHistory) record.tombstone(main, sub);
  return record;
}

/** The fields that the index needs from a row of the bucket `key`. */
export interface StoredRow {
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
  /**
   * create_revision and version of the stored KeyValue. They are used for the first row of a
   * generation, because earlier rows may have been compacted.
   */
  readonly created: number;
  readonly version: number;
}

/**
 * Adds a row to the record of its key while the index is rebuilt. The rows of a key must be added
 * in revision order.
 *
 * @param record undefined for the first row of a key
 * @returns the updated record, or `record` unchanged if the row is a tombstone of a key that is
 *   already deleted
 */
export function withStoredRow(record: KeyRecord | undefined, row: StoredRow): KeyRecord {
  const { main, sub, isTombstone, created, version } = row;
  if (record === undefined) {
    return isTombstone
      ? KeyHistory.ofTombstone(main, sub)
      : singleRecord(main, sub, created, version);
  }
  if (isTombstone) return weightOf(record) === 0 ? record : tombstoned(record, main, sub);
  const history = historyOf(record);
  const { isLive } = history;
  history.append(main, sub);
  if (isLive) return history;
  history.created = created;
  history.version = version;
  return history;
}
