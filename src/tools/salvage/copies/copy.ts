import { provedByLogAfter } from '../../../member/replay/comparison/agreement.js';
import type { Row } from '../../../storage/backend/backend.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { type DatabaseView, findBucket } from '../../../storage/offline/database.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { openDatabase, withDatabase } from '../../files/database/database.js';
import { type ExaminedDatabase, hasDiverged } from '../../replay/examination/examine-database.js';
import { complementOf, type RevisionRanges } from '../context/revision-ranges.js';

/*
 * The two kinds of input of a salvage's merge. A `RowSource` is anything that has some rows of the
 * bucket `key`, such as the free pages of a file. A `Copy` is a source that is a whole state of the
 * cluster, with leases and users: a member's database, a backup, or a replay of the log.
 */

/** Anything that has rows of the bucket `key`. */
export interface RowSource {
  /** What the user calls it. */
  readonly name: string;
  /**
   * Who vouches for the rows. Sources that may share their damage, such as all files of one member,
   * have the same witness, and so count as one when copies of a row disagree.
   */
  readonly witness: string;
  /** Yields the rows in their order. A batch is valid until the next one is requested. */
  rows(): AsyncIterable<readonly Row[]> | Iterable<readonly Row[]>;
  /**
   * The revisions of which the source has every row, except for those that its compaction has
   * removed. If the source lacks a row of such a revision, that is evidence against the row.
   */
  readonly covered: RevisionRanges;
  /** Rows up to this revision may have been removed by a compaction. */
  readonly compacted: number;
  /**
   * Whether the source may still have rows that its compaction was to remove. The compaction may be
   * unfinished or unknown, or some pages may have been copied before it ran.
   */
  readonly mayHaveObsoleteRows?: boolean;
  /**
   * The log or checksums prove the rows after this revision. Infinite if they prove none, 1 if they
   * prove all keys, and 0 if they also prove the leases, users and roles.
   */
  readonly provedAfter: number;
  readonly provedBy: 'the log' | 'checksums';
  /** Whether a hash shows that it has not changed since it was saved. */
  readonly hasHash: boolean;
}

/** The last entry of the members' log whose effects a state has. */
export interface LogPosition {
  readonly index: number;
  /**
   * The term of that entry; 0 if unknown. etcd 3.4 stores no term. It also does not advance the
   * stored index for entries that change no key, so `index` may then be too low.
   */
  readonly term: number;
}

/** The whole state of the cluster at one time, or what is left of it. */
export interface Copy extends RowSource {
  readonly origin: 'member' | 'backup' | 'replay';
  /** The database of the copy, from which its leases, users and roles are read. */
  readonly view: DatabaseView;
  /**
   * - `sound`: no fault was found.
   * - `damaged`: parts cannot be read, or contradict the log.
   * - `end-lost`: damaged at its end, so that it may have had later revisions than those that can
   *   be read.
   * - `diverged`: its member has skipped or repeated entries.
   */
  readonly condition: 'sound' | 'damaged' | 'end-lost' | 'diverged';
  /** The last revision that it is known to have. */
  readonly revision: number;
  /**
   * The last log entry that the copy has. Undefined if the copy does not store its index, or if it
   * may be from before a restore, which numbers the entries anew.
   */
  readonly position: LogPosition | undefined;
  /** A small bucket with a row that is known to be wrong. */
  readonly faultyBucket?: string | undefined;
  /** The size of its rows in bytes; 0 if unknown. */
  readonly bytes: number;
}

/** The witness of all backups. */
export const BACKUP = 'backup';

/** Describes a database of which every page and row can be read. */
export async function wholeCopy(
  view: DatabaseView,
  examined: ExaminedDatabase,
  source: Pick<Copy, 'name' | 'witness' | 'origin'>,
): Promise<Copy> {
  const { fault, agreement, verdict } = examined;
  const { currentRevision, compactRevision } = await withDatabase(view.fs, view.path, openKeyspace);
  const buckets = verdict?.isSound === true ? verdict.checked.buckets : [];
  const [byChecksums, byLog] = [examined.checksumsProveAfter, provedByLogAfter(agreement)];
  const flaw = hasDiverged(examined) ? 'diverged' : 'damaged';
  return {
    ...source,
    view,
    rows: () => wholeRows(view),
    covered: complementOf([], currentRevision),
    compacted: Math.max(compactRevision, 0),
    provedAfter: fault === undefined ? Math.min(byChecksums, byLog) : Number.POSITIVE_INFINITY,
    provedBy: Number.isFinite(byChecksums) && byChecksums <= byLog ? 'checksums' : 'the log',
    hasHash: false,
    condition: fault === undefined ? 'sound' : flaw,
    revision: currentRevision,
    position: positionOf(examined),
    bytes: buckets.reduce((sum, { bytes }) => sum + bytes, 0),
  };
}

export function positionOf({ position }: ExaminedDatabase): LogPosition | undefined {
  return position?.appliedIndex ? { index: position.appliedIndex, term: position.term } : undefined;
}

export async function* wholeRows({ fs, path }: DatabaseView): AsyncGenerator<readonly Row[]> {
  const database = await openDatabase(fs, path);
  try {
    yield* (await findBucket(database, 'key'))?.rows({ reuses: true, blocks: true }) ?? [];
  } finally {
    await database.close();
  }
}

/** Returns 0 for a copy whose position is unknown. */
export function indexOf({ position }: Copy): number {
  return position?.index ?? 0;
}

/**
 * Returns a source with only the rows up to revision `last`. The new source covers no revisions and
 * proves nothing, so it can fill gaps, but it is no evidence against the rows of other sources.
 */
export function rowsOnly(source: RowSource, last: number): RowSource {
  const { name, witness, provedBy } = source;
  async function* rows(): AsyncGenerator<readonly Row[]> {
    for await (const batch of source.rows()) {
      const kept = batch.filter(([key]) => mainRevisionOf(key) <= last);
      yield kept;
      if (kept.length < batch.length) return;
    }
  }
  const provedAfter = Number.POSITIVE_INFINITY;
  return { name, witness, rows, covered: [], compacted: 0, provedAfter, provedBy, hasHash: false };
}
