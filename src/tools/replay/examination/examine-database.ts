import { errorMessage } from '../../../base/errors.js';
import { isErrno } from '../../../base/platform/errno.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { readImportRecord } from '../../../member/database-choice/own-database.js';
import { decodeMember, formatId, type Member } from '../../../member/membership/member.js';
import { type Agreement, agreementOf } from '../../../member/replay/comparison/agreement.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { AlarmMember, AlarmType } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { ImportRecord, RecordedMismatch } from '../../../storage/import-record.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import {
  type Database,
  isLmdbFile,
  type Row,
  readDatabaseFile,
  rowsOf,
} from '../../../storage/offline/database.js';
import { mayBeOfRestore } from '../../../storage/offline/log-coverage.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { MetaReader } from '../../../storage/offline/meta-reader.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';
import { hasHash } from '../../../storage/snap/hash-place.js';
import { withDatabase } from '../../files/database/database.js';
import { decodeRow } from '../../files/database/decode-row.js';
import { renamedBucketFault } from '../../files/database/renamed-bucket.js';
import {
  storageVersionOf,
  UnknownStorageVersionError,
} from '../../files/database/storage-version.js';
import type { AlarmName } from '../../files/database/stored-alarms.js';
import { checkFile, damageText, type FileCheck } from '../../files/database/verify-file.js';
import { isMemberFileError } from '../../files/members/member-file-error.js';

/*
 * Examines one database file, for `doctor`, `salvage` and all commands that verify: whether its pages
 * and rows can be read, which entries of the log it has, and whether it agrees with that log.
 * Damage is part of the result here, and is not thrown.
 */

/** Which entries a database has. */
interface DatabasePosition {
  readonly kind: Database['kind'];
  /** Index of the last entry whose effects the database has. */
  readonly appliedIndex: number;
  /** 0 if unknown: etcd 3.4 does not store it. */
  readonly term: number;
  /** Such as `3.7`; empty if unknown. */
  readonly storageVersion: string;
  /** Why no known release can use the storage version. */
  readonly versionError: UnknownStorageVersionError | undefined;
}

/** What a database says about its cluster. */
interface StoredCluster {
  readonly members: readonly Member[];
  /** Ids of the members that were removed, in hexadecimal. */
  readonly removed: readonly string[];
  readonly alarms: readonly AlarmName[];
}

export interface ExaminedDatabase {
  readonly path: string;
  /** The check of all pages and rows; undefined if it was not made, or nothing can be read. */
  readonly verdict: FileCheck | undefined;
  /** A phrase such as `is damaged: ...`; undefined if the file is sound. */
  readonly fault: string | undefined;
  /** These are undefined if their part of the file is damaged. */
  readonly position: DatabasePosition | undefined;
  readonly cluster: StoredCluster | undefined;
  /** Checksums prove the rows after this revision; see {@link ImportRecord}. Infinite for etcd. */
  readonly checksumsProveAfter: number;
  /** What a server found when it imported the database. The log may no longer show it. */
  readonly recordedMismatch: RecordedMismatch | undefined;
  /** The comparison with the log as it is now. */
  readonly agreement: Agreement | undefined;
}

const NOTHING_PROVED: ImportRecord = { provedAfter: Number.POSITIVE_INFINITY };

export type Progress = (done: number, total: number) => void;

/**
 * Checks every page and row of a database, and reads what it says about its member.
 * @throws DatabaseChangedError, ErrnoException
 */
export async function examineDatabase(
  fs: Fs,
  path: string,
  onProgress?: Progress,
): Promise<ExaminedDatabase> {
  const verdict = await attempt(() => checkFile(fs, path, onProgress));
  if (!(verdict instanceof Error)) return withCheck(fs, path, verdict);
  return { ...(await glanceAtDatabase(fs, path)), fault: `cannot be read: ${verdict.message}` };
}

/** Completes the examination of a file whose pages and rows have been checked. */
export async function withCheck(
  fs: Fs,
  path: string,
  verdict: FileCheck,
): Promise<ExaminedDatabase> {
  const glanced = await glanceAtDatabase(fs, path);
  if (!verdict.isSound) return { ...glanced, verdict, fault: damageText(verdict) };
  // All pages are readable, but a changed byte in a name makes a row or a bucket seem absent. That
  // shows as keys without an applied index, or as an unknown bucket in place of a known one.
  const { buckets, revision } = verdict.checked;
  if (revision > 1 && (await hasLostIndex(fs, glanced))) {
    const fault = 'is damaged: it has keys, but does not record which entries it has applied';
    return { ...glanced, verdict, fault, position: undefined };
  }
  const fault = renamedBucketFault(buckets.map(({ name }) => name));
  return { ...glanced, verdict, fault: fault ?? glanced.fault };
}

/**
 * Whether a database with keys lacks an applied index that it must have had. etcd 3.4 stores none
 * before its first key. If stored changes or a bump are added to such a snapshot, the new one has
 * keys, and at most the marks of a compaction in the bucket `meta`. A member's own file never has.
 */
async function hasLostIndex(fs: Fs, { path, position }: ExaminedDatabase): Promise<boolean> {
  if (position?.appliedIndex !== 0) return false;
  if (!(await hasHash(fs, path))) return true;
  const meta = await withDatabase(fs, path, (database) => rowsOf(database, 'meta'));
  return meta.some((row) => decodeRow(path, 'meta', row).kind !== 'revision');
}

/** Like {@link examineDatabase}, but reads only a few small buckets. */
export async function glanceAtDatabase(fs: Fs, path: string): Promise<ExaminedDatabase> {
  const read = <T>(work: (database: Database) => Promise<T>) =>
    attempt(() => readDatabaseFile(fs, path, work, { skipsHash: true }));
  const position = await read(positionOf);
  const cluster = await read(clusterOf);
  const imported = await attempt(() => importOf(fs, path));
  const failure = [position, cluster].find((each) => each instanceof Error);
  return {
    path,
    verdict: undefined,
    fault: failure && `is damaged: ${errorMessage(failure).replace(`${path}: `, '')}`,
    position: resultOf(position),
    cluster: resultOf(cluster),
    checksumsProveAfter: (resultOf(imported) ?? NOTHING_PROVED).provedAfter,
    recordedMismatch: resultOf(imported)?.mismatch,
    agreement: undefined,
  };
}

async function importOf(fs: Fs, path: string): Promise<ImportRecord> {
  if (!(await isLmdbFile(fs, path))) return NOTHING_PROVED;
  return (await readImportRecord(fs, path)) ?? { provedAfter: 0 };
}

/** Finds rows that are readable but wrong, with the help of the log. */
export async function withAgreement(
  fs: Fs,
  examined: ExaminedDatabase,
  log: EntryLog | undefined,
): Promise<ExaminedDatabase> {
  const { path, fault, position } = examined;
  if (fault !== undefined || position === undefined || position.versionError) return examined;
  const agreement = await agreementOf({ fs, path }, position, log);
  const found = agreement.fault && `is damaged: ${agreement.fault}`;
  return { ...examined, agreement, fault: found ?? recordedFault(examined) };
}

/**
 * Returns the verdict on a file as a phrase such as `is damaged: ...`, or undefined if it is sound.
 * The file of a later release is sound, although no known server starts on it.
 */
export function faultOf(database: ExaminedDatabase): string | undefined {
  const version = database.position?.versionError;
  const garbled =
    version?.isOfLaterRelease === false ? `is damaged: ${version.message}` : undefined;
  // A record holds even if the database is not compared with a log, as that of a running member.
  return database.fault ?? recordedFault(database) ?? garbled;
}

export function recordedFault({ recordedMismatch }: ExaminedDatabase): string | undefined {
  return recordedMismatch && `was damaged when etcdkit imported it: ${recordedMismatch.reason}`;
}

/** Whether a database has skipped or repeated entries, and does not just have wrong bytes. */
export function hasDiverged({ agreement, recordedMismatch }: ExaminedDatabase): boolean {
  return agreement?.hasDiverged === true || recordedMismatch?.hasDiverged === true;
}

/** Returns the last revision that neither the log nor a checksum confirms; 0 if there is none. */
export function uncheckedRevisionOf(database: ExaminedDatabase | undefined): number {
  if (database?.agreement === undefined) return 0;
  const last = Math.min(database.agreement.uncheckedRevision, database.checksumsProveAfter);
  // The first change has the revision 2.
  return last > 1 ? last : 0;
}

/**
 * Whether a database has none of the members of a log's cluster.
 * @param memberIds the members that the log and its `.snap` files name
 */
export function isOfOtherCluster(
  { position, cluster }: ExaminedDatabase,
  { outline }: EntryLog,
  memberIds: readonly bigint[],
): boolean {
  if (position === undefined || cluster === undefined) return false;
  const { members, removed } = cluster;
  const isRestored = mayBeOfRestore(outline, position.appliedIndex);
  if (isRestored || members.length === 0 || memberIds.length === 0) return false;
  const isKnown = (id: bigint) =>
    members.some((member) => member.id === id) || removed.includes(formatId(id));
  return ![...memberIds, outline.identity.memberId].some(isKnown);
}

/**
 * Returns the result of `work`. An error about the member's files is returned, not thrown. A lack
 * of rights or resources is still thrown, because it says nothing about the files, and must not
 * pass for damage.
 */
export async function attempt<T>(work: () => Promise<T>): Promise<T | Error> {
  try {
    return await work();
  } catch (error) {
    if (isErrno(error, 'EACCES', 'EPERM', 'ENOSPC', 'EDQUOT', 'EMFILE', 'ENOMEM')) throw error;
    if (isMemberFileError(error) || error instanceof DecodeError) return error as Error;
    throw error;
  }
}

/** Returns undefined for an error that {@link attempt} has returned. */
export function resultOf<T>(result: T | Error): T | undefined {
  return result instanceof Error ? undefined : result;
}

async function positionOf(database: Database): Promise<DatabasePosition> {
  // A scan also finds the damage that a search would pass by.
  const rows = await rowsOf(database, 'meta');
  const meta = new MetaReader(
    database.path,
    async (wanted) => rows.find(([key]) => key.equals(wanted))?.[1],
  );
  const place = {
    kind: database.kind,
    appliedIndex: (await meta.get(META.appliedIndex)) ?? 0,
    term: (await meta.get(META.term)) ?? 0,
  };
  try {
    const storageVersion = (await storageVersionOf(database)) ?? '';
    return { ...place, storageVersion, versionError: undefined };
  } catch (error) {
    if (!(error instanceof UnknownStorageVersionError)) throw error;
    return { ...place, storageVersion: '', versionError: error };
  }
}

async function clusterOf(database: Database): Promise<StoredCluster> {
  const raised = (await rowsOf(database, 'alarm')).map(([key]) => AlarmMember.decode(key).alarm);
  return {
    members: (await rowsOf(database, 'members')).map((row) => memberIn(database, row)),
    removed: (await rowsOf(database, 'members_removed')).map(([key]) => key.toString('latin1')),
    alarms: (['NOSPACE', 'CORRUPT'] as const).filter((name) => raised.includes(AlarmType[name])),
  };
}

function memberIn({ path }: Database, [key, value]: Row): Member {
  const member = decodeMember(value.toString());
  if (key.toString('latin1') === formatId(member.id)) return member;
  throw new DatabaseRowError(path, 'members', key, `its value contains ${formatId(member.id)}`);
}
