import { join } from 'node:path';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { CleanupStack } from '../../base/cleanup-stack.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { RecordedMismatch } from '../../storage/import-record.js';
import { type DatabaseFormat, snapshotDatabaseName } from '../../storage/snap/snapshot-file.js';
import { compareRevisions, haveDiverged, haveSameUsersAndLeases } from './compare-databases.js';
import { type DatabaseFile, isDamage, newestRow, openMemberDatabase } from './database-file.js';
import { type Judgement, judgeDatabase } from './judge-database.js';
import { readWalExcerpt, type WalExcerpt } from './wal-excerpt.js';

/*
 * A data directory has two databases if one program's files were copied over the other's, or if etcd
 * was started after etcdkit. This is the one place that decides between them, for the server and the
 * tools. It changes no file.
 */

/** Names of the database files: etcd's bbolt file and this server's LMDB file. */
export const FOREIGN_DATABASE = 'db';
export const OWN_DATABASE = 'db.lmdb';

/**
 * Name of etcd's database after the import. It is renamed because tools that open `db` would
 * mistake it for the current state.
 */
export const IMPORTED_DATABASE = 'imported-db';

export type DatabaseChoice =
  | {
      /** The program whose database belongs to the WAL. */
      readonly program: 'etcd' | 'etcdkit';
      /** A clause that names the other database, and says why it is not used. */
      readonly reason: string;
    }
  /** `reason` names both databases, and says why neither is used. */
  | { readonly program: undefined; readonly reason: string };

/** What an operator can do if no database is chosen. */
export const UNDECIDED_REMEDY = `If you have a complete copy of the data directory, move the present directory away and put the copy in its place. Otherwise compare the keys of the two files with "etcdkit snapshot diff", and move the one that you do not want out of the directory`;

export interface Directories {
  readonly snap: string;
  readonly wal: string;
}

type Mismatch = Pick<RecordedMismatch, 'reason' | 'hasDiverged'>;

interface Candidate {
  readonly program: 'etcd' | 'etcdkit';
  readonly file: DatabaseFile;
  readonly wal: WalExcerpt;
  readonly judgement: Judgement;
  /** Compares all rows with the WAL. That takes long, so it is done only where it decides. */
  findMismatch(): Promise<Mismatch | undefined>;
}

/**
 * Returns undefined unless the directory has both databases.
 * @throws ErrnoException
 */
export async function chooseDatabase(
  fs: Fs,
  directories: Directories,
): Promise<DatabaseChoice | undefined> {
  const ownPath = join(directories.snap, OWN_DATABASE);
  const etcdPath = join(directories.snap, FOREIGN_DATABASE);
  if (!(await fs.stat(etcdPath)) || !(await fs.stat(ownPath))) return undefined;
  const cleanups = new CleanupStack();
  const examine = async (path: string, format: DatabaseFormat): Promise<Candidate | Error> => {
    try {
      // The database is opened first, so that a running server cannot get it ahead of the excerpt.
      const file = await openMemberDatabase(fs, path, format);
      cleanups.add(() => file.close());
      const wal = await readWalExcerpt(fs, directories.wal, file.index);
      const program = format === 'lmdb' ? 'etcdkit' : 'etcd';
      const findMismatch = () => mismatchOf(fs, file, directories.wal);
      return { program, file, wal, judgement: await judgeDatabase(file, wal), findMismatch };
    } catch (error) {
      if (!isDamage(error)) throw error;
      return error;
    }
  };
  const undecided = (why: string): DatabaseChoice => ({
    program: undefined,
    reason: `cannot tell whether ${etcdPath} or ${ownPath} belongs to the WAL in ${directories.wal}: ${why}`,
  });
  try {
    const own = await examine(ownPath, 'lmdb');
    const etcd = await withReceivedSnapshot(fs, directories, await examine(etcdPath, 'bbolt'));
    const choice = await decide(own, etcd);
    return typeof choice === 'string' ? undecided(choice) : choice;
  } catch (error) {
    if (!isDamage(error)) throw error;
    return undecided(error.message);
  } finally {
    await cleanups.unwind();
  }
}

async function mismatchOf(fs: Fs, file: DatabaseFile, wal: string): Promise<Mismatch | undefined> {
  const { compareWithWal } = await import('./compare-with-wal.js');
  try {
    return (await compareWithWal(fs, file, wal)).mismatch;
  } catch (error) {
    if (!isDamage(error)) throw error;
    return { reason: error.message, hasDiverged: false };
  }
}

/** etcd may have crashed before it installed a leader's snapshot. The import then makes up for it. */
async function withReceivedSnapshot(
  fs: Fs,
  { snap }: Directories,
  etcd: Candidate | Error,
): Promise<Candidate | Error> {
  if (etcd instanceof Error || !isBehind(etcd)) return etcd;
  const index = etcd.wal.snapshotIndex;
  if ((await fs.stat(join(snap, snapshotDatabaseName(index)))) === undefined) return etcd;
  return { ...etcd, file: { ...etcd.file, index } };
}

/** Returns the choice, or the reason why there is none. */
async function decide(
  own: Candidate | Error,
  etcd: Candidate | Error,
): Promise<DatabaseChoice | string> {
  const [ownFault, etcdFault] = [faultOf(own), faultOf(etcd)];
  const both = `${etcdFault}, and ${ownFault}`;
  // This is what etcd leaves when it fails to start in a directory of etcdkit.
  if (!(etcd instanceof Error) && etcd.file.index === 0) {
    return { program: 'etcdkit', reason: `${etcd.file.path} has applied no entry` };
  }
  const foreignSegment = etcd instanceof Error ? undefined : etcd.wal.foreignSegment;
  if (foreignSegment !== undefined) {
    return `its file ${foreignSegment} does not continue the file before it, so they may be from different runs`;
  }
  if (etcd instanceof Error || etcdFault !== undefined) {
    // An own database that is only damaged or outdated can be repaired from the other members.
    if (ownFault !== undefined && (isContradicted(own) || isContradicted(etcd))) return both;
    return { program: 'etcdkit', reason: `${etcdFault}` };
  }
  if (own instanceof Error || ownFault !== undefined) {
    // etcd does not notice if it runs on a leftover database.
    const isProved = !(own instanceof Error) && own.judgement.kind === 'proved';
    if (isProved && (await hasLeftHistory(etcd, own))) {
      return `${etcd.file.path} has other changes than the WAL has made, and ${ownFault}`;
    }
    return { program: 'etcd', reason: `${ownFault}` };
  }
  return decideBetweenUsable(own, etcd);
}

/** Whether a database fails to continue an older one that is known to belong to the WAL. */
async function hasLeftHistory(newer: Candidate, proved: Candidate): Promise<boolean> {
  if (await haveDiverged(proved.file, newer.file)) return true;
  if ((await newer.findMismatch())?.hasDiverged !== true) return false;
  return (await proved.findMismatch()) === undefined;
}

/** Decides between two databases that the WAL does not rule out. */
async function decideBetweenUsable(
  own: Candidate,
  etcd: Candidate,
): Promise<DatabaseChoice | string> {
  const choose = (chosen: Candidate, why: string): DatabaseChoice => ({
    program: chosen.program,
    reason: `${(chosen === own ? etcd : own).file.path} ${why}`,
  });
  if (own.judgement.kind === 'proved') {
    return choose(own, `is not needed, because the WAL continues ${OWN_DATABASE}`);
  }
  // Both may have the same mismatch, as after an interrupted import. That decides nothing.
  const [ofOwn, ofEtcd] = [await own.findMismatch(), await etcd.findMismatch()];
  if (ofOwn && !ofEtcd) return choose(etcd, `does not match the WAL: ${ofOwn.reason}`);
  if (ofEtcd && !ofOwn) return choose(own, `does not match the WAL: ${ofEtcd.reason}`);
  const hasWholeWal = own.wal.lastIndex !== undefined;
  const [supported, alsoSupported] = [own, etcd].filter(
    (each) => each.judgement.kind !== 'unknown',
  );
  if (hasWholeWal && supported !== undefined && alsoSupported === undefined) {
    return choose(supported, 'does not end with a write that the WAL has');
  }
  if (!(await haveDiverged(own.file, etcd.file))) {
    const [older, newer] = own.file.index < etcd.file.index ? [own, etcd] : [etcd, own];
    if (await isContinuedBy(older, newer)) return choose(newer, 'has no newer data than the other');
  }
  return hasWholeWal
    ? 'they have different data, and the WAL fits both equally'
    : 'they have different data, and the WAL is missing or damaged';
}

/** Whether `newer` has the data of `older`, or ends with a write that the WAL has after that. */
async function isContinuedBy(older: Candidate, newer: Candidate): Promise<boolean> {
  const revisionOf = async ({ file }: Candidate) => (await newestRow(file))?.[0] ?? EMPTY_BYTES;
  const order = compareRevisions(await revisionOf(newer), await revisionOf(older));
  if (order === 0) return haveSameUsersAndLeases(older.file, newer.file);
  const { judgement } = newer;
  return order > 0 && judgement.kind === 'supported' && judgement.writer > older.file.index;
}

/** Says why a start cannot use a database; undefined if it can. */
function faultOf(candidate: Candidate | Error): string | undefined {
  if (candidate instanceof Error) return candidate.message;
  const { file, wal, judgement } = candidate;
  if (judgement.kind === 'contradicted') return `${file.path} ${judgement.reason}`;
  if (!isBehind(candidate)) return undefined;
  return `${file.path} ends at entry ${file.index}, before the WAL's snapshot at entry ${wal.snapshotIndex}`;
}

function isBehind({ file, wal }: Candidate): boolean {
  return file.index < wal.snapshotIndex;
}

function isContradicted(candidate: Candidate | Error): boolean {
  return !(candidate instanceof Error) && candidate.judgement.kind === 'contradicted';
}
