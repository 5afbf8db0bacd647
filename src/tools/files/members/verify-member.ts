import { join } from 'node:path';
import { silentLogger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { InternalRaftRequest } from '../../../protocol/proto/gen/etcdserverpb/raft_internal.js';
import { fieldOf } from '../../../protocol/proto/message-table.js';
import { BinaryWriter } from '../../../protocol/proto/wire/writer.js';
import { findBucket } from '../../../storage/offline/database.js';
import { readRecords } from '../../../storage/wal/record-reader.js';
import {
  decodeHardState,
  decodeLogEntry,
  decodeSnapshotRecord,
  EMPTY_HARD_STATE,
  type HardState,
  RecordType,
} from '../../../storage/wal/record-types.js';
import { listSegments } from '../../../storage/wal/segments.js';
import type { WalError } from '../../../storage/wal/wal-error.js';
import { databasePath, readDatabase } from '../database/database.js';
import { decodeRow } from '../database/decode-row.js';
import { storageVersionOf, UnknownStorageVersionError } from '../database/storage-version.js';

/*
 * Compares how far a member's log and its database have got, with the checks and the messages of
 * etcd's own verification. `migrate` also reads from the log which etcd release it needs.
 */

const DOWNGRADE_TEST = fieldOf('etcdserverpb.InternalRaftRequest', 'downgrade_version_test');
const DOWNGRADE_TEST_TAG = new BinaryWriter().uint32(DOWNGRADE_TEST.tag).finish();
/**
 * A DowngradeVersionTest is a request that only etcd's tests write. It states the release that is
 * needed to read the log, which `migrate` must respect. At most this many of them are remembered.
 */
const MAX_DEMANDS = 1000;

/** Facts from the log of a member. */
export interface LogFacts {
  readonly hardState: HardState;
  /** Index of the newest snapshot that the log records as committed. */
  readonly snapshotIndex: number;
  /** Index of the last entry or snapshot. */
  readonly lastIndex: number;
  /**
   * The etcd version needed to read the log after `snapshotIndex`, such as `3.6.0`. etcd 3.5 can
   * read every entry except one kind that only etcd's own tests write.
   */
  readonly neededVersion: string;
  /** Set if the log ends within a record, as after a power failure. A server repairs such a log. */
  readonly torn: WalError | undefined;
}

/** Facts from a member's database that must agree with its log. */
interface BackendFacts {
  readonly consistentIndex: number;
  /** 0 if unknown: etcd 3.4 does not store it. */
  readonly term: number;
  /** The storage version, such as `3.7`; empty if unknown. */
  readonly storageVersion: string;
}

export interface MemberVerdict {
  readonly log: LogFacts;
  readonly backend: BackendFacts;
  /** Empty if log and database are consistent. */
  readonly problems: readonly string[];
}

/**
 * Reads the whole log of a member without keeping entries.
 * @throws WalError, ErrnoException
 */
export async function readLogFacts(fs: Fs, directory: string): Promise<LogFacts> {
  const segments = await listSegments(fs, directory, silentLogger);
  const snapshots: number[] = [];
  const demands: { index: number; version: string }[] = [];
  let hardState = EMPTY_HARD_STATE;
  let lastIndex = 0;
  const { torn } = await readRecords(fs, directory, segments, (record) => {
    if (record.type === RecordType.State) hardState = decodeHardState(record.data);
    else if (record.type === RecordType.Entry) {
      const { index, data } = decodeLogEntry(record.data);
      lastIndex = index;
      const version = demandedVersion(data);
      if (version !== undefined && demands.length < MAX_DEMANDS) demands.push({ index, version });
    } else if (record.type === RecordType.Snapshot) {
      const { index } = decodeSnapshotRecord(record.data);
      snapshots.push(index);
      lastIndex = Math.max(lastIndex, index);
    }
  });
  const committed = snapshots.filter((index) => index <= hardState.commit);
  const snapshotIndex = committed.reduce((left, right) => Math.max(left, right), 0);
  const needed = demands.filter(({ index }) => index > snapshotIndex).map(({ version }) => version);
  const neededVersion = ['3.5.0', ...needed].sort().at(-1) ?? '';
  return { hardState, snapshotIndex, lastIndex, neededVersion, torn };
}

/** Returns the version in a DowngradeVersionTest request; undefined for all other entries. */
function demandedVersion(data: Buffer): string | undefined {
  // The three bytes of the tag are rare in other entries, so most entries need not be decoded.
  if (!data.includes(DOWNGRADE_TEST_TAG)) return undefined;
  try {
    return InternalRaftRequest.decode(data).downgradeVersionTest?.ver;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/**
 * Checks that the log and the database of a data directory are consistent, like etcd's own
 * verification (etcd: server/verify/verify.go). Writes nothing and takes no lock, so the member
 * must be stopped.
 * @param walDirectory if empty, the WAL directory inside the data directory is used
 * @throws WalError, DatabaseDamage, DatabaseRowError, DatabaseNotFoundError, ErrnoException
 */
export async function verifyMember(
  fs: Fs,
  dataDirectory: string,
  walDirectory: string,
): Promise<MemberVerdict> {
  const wal = walDirectory === '' ? join(dataDirectory, 'member', 'wal') : walDirectory;
  const log = await readLogFacts(fs, wal);
  const problems: string[] = [];
  const path = await databasePath(fs, dataDirectory, wal);
  const backend = await readDatabase(fs, path, async (database): Promise<BackendFacts> => {
    const meta = await findBucket(database, 'meta');
    const read = async (name: string): Promise<number> => {
      const key = Buffer.from(name);
      const value = await meta?.get(key);
      if (value === undefined) return 0;
      const row = decodeRow(database.path, 'meta', [key, value]);
      return row.kind === 'number' ? Number(row.value) : 0;
    };
    let storageVersion = '';
    try {
      storageVersion = (await storageVersionOf(database)) ?? '';
    } catch (error) {
      if (!(error instanceof UnknownStorageVersionError)) throw error;
      problems.push(error.message);
    }
    return {
      consistentIndex: await read('consistent_index'),
      term: await read('term'),
      storageVersion,
    };
  });
  return { log, backend, problems: [...problems, ...contradictions(log, backend)] };
}

/**
 * Compares log and database. The commit index is written without a sync, so after a crash it may be
 * lower than the index in the database. The index in the database is therefore an error only if it
 * is also beyond the last entry of the log.
 */
function contradictions(log: LogFacts, backend: BackendFacts): string[] {
  const { consistentIndex, term } = backend;
  const { hardState, snapshotIndex, lastIndex } = log;
  const problems: string[] = [];
  if (consistentIndex > Math.max(hardState.commit, lastIndex)) {
    problems.push(
      `backend.ConsistentIndex (${consistentIndex}) must be <= WAL.HardState.commit (${hardState.commit})`,
    );
  }
  if (consistentIndex < snapshotIndex) {
    problems.push(
      `backend.ConsistentIndex (${consistentIndex}) must be >= last snapshot index (${snapshotIndex})`,
    );
  }
  if (term > hardState.term) {
    problems.push(`backend.Term (${term}) must be <= WAL.HardState.term (${hardState.term})`);
  }
  return problems;
}
