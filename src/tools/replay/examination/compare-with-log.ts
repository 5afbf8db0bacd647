import { crc32c } from '../../../base/crc32c.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { shownKey } from '../../../base/shown-key.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { Database } from '../../files/database/database.js';
import { openKeyspace } from '../../files/database/keyspace.js';
import type { LogReader } from '../../logs/log-reader.js';
import { LogOutcomes } from '../outcomes/log-outcomes.js';
import { readStoredFacts } from '../outcomes/stored-facts.js';
import { asTransaction, requestIn, writesOf } from './entry-writes.js';
import { firstSoundIndex } from './log-coverage.js';

/*
 * etcd's database has no checksums, but its log has. The rows of a database are a subsequence of
 * the writes in the log, because a write may have been refused and a row may have been compacted.
 * This module matches them from the newest to the oldest, by hashes.
 */

/** Only the newest writes of a log are compared, between this many and twice as many. */
const MAX_WRITES = 100_000;
/** More consecutive rows than this that match no write are taken to be older than the log. */
const MAX_UNMATCHED_ROWS = 1000;
/** Maximum number of changes that wait for the change before them to be found. */
const MAX_AWAITED = 500_000;
const MAX_FAULTS = 10_000;
/** Stands for the content of a put that keeps the key's value or lease. */
const ANY_CONTENT = 0;

/** The revisions `from` to `to`, both included. */
export interface RevisionRange {
  readonly from: number;
  readonly to: number;
}

interface RowFault {
  readonly revision: number;
  /** The row and the key that it names; undefined if the fault is that a row is missing. */
  readonly row: { readonly rowKey: Buffer; readonly key: Buffer } | undefined;
  readonly reason: string;
}

export interface Comparison {
  /** Where the database contradicts the log. */
  readonly faults: readonly RowFault[];
  /** Describes a change that does not follow from the key's earlier changes. */
  readonly brokenHistory: string | undefined;
  /** The oldest revision that was found in the log; undefined if none was. */
  readonly firstRevision: number | undefined;
  /** The entry that wrote the newest of the rows that were found. */
  readonly lastIndex: number | undefined;
  /** Whether the log has puts that could have been found in the database. */
  readonly hasPuts: boolean;
  /**
   * Keys whose last change may have been in a wrong or missing row: maps {@link keyHash} to the first
   * entry that the database may lack for that key.
   */
  readonly lacking: ReadonlyMap<number, number>;
}

interface LoggedWrite {
  readonly index: number;
  readonly key: number;
  /** Hash of the value and the lease; undefined for a deletion. */
  readonly content: number | undefined;
}

export function keyHash(key: Uint8Array): number {
  return crc32c(key);
}

function contentHash(value: Buffer, lease: bigint): number {
  return crc32c(value, Number(BigInt.asUintN(32, lease ^ (lease >> 32n)))) || 1;
}

/**
 * Compares the keys of a database whose rows can all be decoded with the log that it was made from.
 * @param upTo the last entry that the database has
 * @param lost revisions of which rows are known to be missing
 * @throws DatabaseDamage, DatabaseRowError, ErrnoException
 */
export async function compareWithLog(
  fs: Fs,
  database: Database,
  log: LogReader | undefined,
  upTo: number,
  lost: readonly RevisionRange[] = [],
): Promise<Comparison> {
  const { writes, isWhole } = await loggedWrites(log, upTo);
  const { bucket, compactRevision } = await openKeyspace(database);
  const matcher = new Matcher(writes, compactRevision, lost);
  const history = new HistoryCheck(compactRevision);
  for await (const rows of bucket?.rows({ reverse: true, reuses: true }) ?? []) {
    for (const [rowKey, value] of rows) {
      // A restore that bumps the revision leaves a row with an empty value.
      if (value.length === 0) continue;
      const keyValue = KeyValue.decode(value);
      matcher.take(rowKey, keyValue);
      history.take(rowKey, keyValue);
    }
  }
  const isPartial = log !== undefined && !isWhole;
  matcher.finish(
    isWhole,
    isPartial ? await confirmed(fs, database.path, log, matcher.suspects()) : [],
  );
  const { faults, firstRevision, lastIndex, lacking } = matcher;
  const hasPuts = writes.some(({ content }) => content !== undefined);
  return { faults, brokenHistory: history.finish(), firstRevision, lastIndex, hasPuts, lacking };
}

/** Returns the suspect rows whose revision is known to be the work of a write that resembles them. */
async function confirmed(
  fs: Fs,
  path: string,
  log: LogReader,
  { rows, writes }: Suspects,
): Promise<UnmatchedRow[]> {
  if (rows.length === 0) return [];
  const facts = await readStoredFacts(fs, path);
  if (typeof facts === 'string') return [];
  const doubtedRevisions = new Set(rows.map(({ rowKey }) => mainRevisionOf(rowKey)));
  const outcomes = await LogOutcomes.find(fs, log, { ...facts, doubtedRevisions });
  const byRevision = new Map<number, LoggedWrite[]>();
  for (const write of writes) {
    const { revision } = outcomes.of({ index: write.index, status: 'committed', isVerified: true });
    if (revision === undefined || !doubtedRevisions.has(revision)) continue;
    const made = byRevision.get(revision);
    if (made === undefined) byRevision.set(revision, [write]);
    else made.push(write);
  }
  return rows.filter((row) => byRevision.get(mainRevisionOf(row.rowKey))?.some(resemblance(row)));
}

/** Returns the writes of the unbroken series of entries that ends with `upTo`. */
async function loggedWrites(
  log: LogReader | undefined,
  upTo: number,
): Promise<{ readonly writes: readonly LoggedWrite[]; readonly isWhole: boolean }> {
  const from = log && firstSoundIndex(log.outline, upTo);
  if (log === undefined || from === undefined) return { writes: [], isWhole: false };
  let writes: LoggedWrite[] = [];
  let isWhole = from === 1 && log.outline.beginsEmpty;
  let isFollower = false;
  await log.entries(
    (entry) => {
      const { index } = entry;
      const request = requestIn(entry);
      isFollower ||= request?.kind === 'follow';
      const transaction = request && asTransaction(request);
      for (const write of transaction === undefined ? [] : writesOf(transaction)) {
        const key = keyHash(write.value.key);
        if (write.$case === 'requestDeleteRange') {
          writes.push({ index, key, content: undefined });
          continue;
        }
        const { value, lease, ignoreValue, ignoreLease } = write.value;
        const content = ignoreValue || ignoreLease ? ANY_CONTENT : contentHash(value, lease);
        writes.push({ index, key, content });
      }
      if (writes.length < 2 * MAX_WRITES) return;
      writes = writes.slice(-MAX_WRITES);
      isWhole = false;
    },
    { from, to: upTo },
  );
  // The rows of a cluster that follows another were not made by puts.
  return isFollower ? { writes: [], isWhole: false } : { writes, isWhole };
}

interface UnmatchedRow {
  readonly rowKey: Buffer;
  readonly key: Buffer;
  readonly content: number;
}

/** Rows before the oldest match, each of which may be a damaged copy of one of the writes before it. */
interface Suspects {
  readonly rows: readonly UnmatchedRow[];
  readonly writes: readonly LoggedWrite[];
}

/**
 * Takes rows from the newest to the oldest. A row that matches no write is a fault if an older row
 * matches, and a write between the two resembles it. Otherwise it may be older than the log, since
 * the write that resembles it may have failed. Only that write's outcome can then prove a fault.
 */
class Matcher {
  readonly faults: RowFault[] = [];
  readonly lacking = new Map<number, number>();
  firstRevision: number | undefined;
  lastIndex: number | undefined;
  readonly #writes: readonly LoggedWrite[];
  readonly #compactRevision: number;
  readonly #lost: readonly RevisionRange[];
  /** The positions of the puts by key and content, ascending. */
  readonly #positions = new Map<number, number[]>();
  /** Keys that the log writes and of which no row was taken yet. */
  readonly #unseen = new Set<number>();
  /** The writes from this position on belong to rows that were taken. */
  #end: number;
  #unmatched: UnmatchedRow[] = [];
  /** A revision since the last match that has no row although it is not compacted. */
  #missing: number | undefined;
  #lastRevision: number | undefined;
  #isPastLog = false;

  constructor(
    writes: readonly LoggedWrite[],
    compactRevision: number,
    lost: readonly RevisionRange[],
  ) {
    this.#writes = writes;
    this.#compactRevision = compactRevision;
    this.#lost = lost;
    this.#end = writes.length;
    for (const [position, { key, content }] of writes.entries()) {
      this.#unseen.add(key);
      if (content === undefined) continue;
      const positions = this.#positions.get(pairOf(key, content));
      if (positions === undefined) this.#positions.set(pairOf(key, content), [position]);
      else positions.push(position);
    }
  }

  take(rowKey: Buffer, { key, value, lease }: KeyValue): void {
    if (this.#isPastLog) return;
    const revision = mainRevisionOf(rowKey);
    const before = (this.#lastRevision ?? 0) - 1;
    if (before > Math.max(revision, this.#compactRevision)) {
      this.#missing = Math.max(revision, this.#compactRevision) + 1;
    }
    this.#lastRevision = revision;
    const hash = keyHash(key);
    if (isTombstoneKey(rowKey)) {
      this.#unseen.delete(hash);
      return;
    }
    const content = contentHash(value, lease);
    const position = Math.max(this.#latest(hash, content), this.#latest(hash, ANY_CONTENT));
    if (position < 0) {
      this.#unmatched.push({ rowKey: Buffer.from(rowKey), key: Buffer.from(key), content });
      this.#isPastLog = this.#unmatched.length > MAX_UNMATCHED_ROWS;
      return;
    }
    this.#close(position + 1, revision, false);
    this.#unseen.delete(hash);
    this.#end = position;
    this.firstRevision = revision;
    this.lastIndex ??= this.#writes[position]?.index;
  }

  /** Call it after the last row. */
  suspects(): Suspects {
    const writes = this.#writes.slice(0, this.#end);
    return { rows: this.#unmatched.filter((row) => writes.some(resemblance(row))), writes };
  }

  /**
   * @param isWhole whether the log has every write that the database was made from
   * @param wrong suspects that are proven to be faults
   */
  finish(isWhole: boolean, wrong: readonly UnmatchedRow[]): void {
    if (isWhole) {
      this.#close(0, 0, true);
      return;
    }
    for (const row of this.#unmatched) {
      if (!wrong.includes(row)) this.#unseen.delete(keyHash(row.key));
    }
    const before = this.#writes.slice(0, this.#end);
    if (wrong.length > 0 || this.#isLostAfter(0)) this.#noteLacking(before);
    this.#noteWrongRows(wrong);
  }

  /** Returns the position of the last such put that no row has taken, or -1. */
  #latest(key: number, content: number): number {
    const positions = this.#positions.get(pairOf(key, content)) ?? [];
    while ((positions.at(-1) ?? -1) >= this.#end) positions.pop();
    return positions.at(-1) ?? -1;
  }

  /** Judges what lies between the last match and the row of `revision`. */
  #close(start: number, revision: number, isCertain: boolean): void {
    const [unmatched, missing] = [this.#unmatched, this.#missing];
    const isLost = this.#isLostAfter(revision);
    if (unmatched.length === 0 && missing === undefined && !isLost) return;
    this.#unmatched = [];
    this.#missing = undefined;
    const skipped = this.#writes.slice(start, this.#end);
    const isFault = isCertain || (skipped.length > 0 && allResemble(unmatched, skipped));
    if (!isFault) for (const { key } of unmatched) this.#unseen.delete(keyHash(key));
    if (isFault || isLost) this.#noteLacking(skipped);
    if (!isFault || this.faults.length >= MAX_FAULTS) return;
    this.#noteWrongRows(unmatched);
    if (missing === undefined) return;
    this.faults.push({
      revision: missing,
      row: undefined,
      reason: `revision ${missing} is missing`,
    });
  }

  #noteWrongRows(rows: readonly UnmatchedRow[]): void {
    for (const { rowKey, key } of rows) {
      const revision = mainRevisionOf(rowKey);
      const reason = `the key ${shownKey(key)} at revision ${revision} is not what the log says`;
      this.faults.push({ revision, row: { rowKey, key }, reason });
    }
  }

  #isLostAfter(revision: number): boolean {
    const upTo = this.firstRevision ?? Number.POSITIVE_INFINITY;
    return this.#lost.some(({ from, to }) => from <= upTo && to >= revision);
  }

  #noteLacking(writes: readonly LoggedWrite[]): void {
    for (const { key, index } of writes.toReversed()) {
      if (this.#unseen.has(key)) this.lacking.set(key, index);
    }
  }
}

/** Combines two hashes into a safe integer. */
function pairOf(key: number, content: number): number {
  return ((key ^ content) >>> 0) * 2 ** 21 + (key >>> 11);
}

/** Returns a test for puts with the same key or the same content as a row. */
function resemblance(row: UnmatchedRow): (write: LoggedWrite) => boolean {
  const hash = keyHash(row.key);
  return ({ key, content }) => content !== undefined && (key === hash || content === row.content);
}

/** Whether each row has a put of its own that resembles it. */
function allResemble(rows: readonly UnmatchedRow[], writes: readonly LoggedWrite[]): boolean {
  let end = writes.length;
  for (const row of rows) {
    const resembles = resemblance(row);
    do end--;
    while (end >= 0 && !resembles(writes[end] as LoggedWrite));
    if (end < 0) return false;
  }
  return true;
}

interface AwaitedChange {
  readonly revision: number;
  /** Undefined for a deletion, which may follow any put. */
  readonly next: Pick<KeyValue, 'version' | 'createRevision'> | undefined;
}

/**
 * Checks that each change since the last compaction follows from the key's change before it, which
 * a compaction keeps. Takes rows from the newest to the oldest.
 */
class HistoryCheck {
  readonly #compactRevision: number;
  readonly #awaited = new Map<string, AwaitedChange>();
  #broken: string | undefined;

  constructor(compactRevision: number) {
    this.#compactRevision = compactRevision;
  }

  take(rowKey: Buffer, { key, version, createRevision }: KeyValue): void {
    const text = key.toString('latin1');
    const revision = mainRevisionOf(rowKey);
    const isDeletion = isTombstoneKey(rowKey);
    const later = this.#awaited.get(text);
    if (later !== undefined) {
      this.#awaited.delete(text);
      const { next } = later;
      const follows = next?.version === version + 1 && next.createRevision === createRevision;
      if (next !== undefined && !follows) this.#report(text, later);
    }
    if (revision <= this.#compactRevision || this.#awaited.size >= MAX_AWAITED) return;
    if (isDeletion) this.#awaited.set(text, { revision, next: undefined });
    else if (version !== 1 || createRevision !== revision) {
      this.#awaited.set(text, { revision, next: { version, createRevision } });
    }
  }

  finish(): string | undefined {
    for (const [key, change] of this.#awaited) this.#report(key, change);
    return this.#broken;
  }

  #report(key: string, { revision }: AwaitedChange): void {
    const shown = () => shownKey(Buffer.from(key, 'latin1'));
    this.#broken ??= `the change of the key ${shown()} at revision ${revision} does not follow from its earlier changes`;
  }
}
