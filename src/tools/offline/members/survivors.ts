import { errorMessage } from '../../../base/errors.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { type Database, databasePath, findBucket, readDatabase } from '../database/database.js';
import { decodeRow } from '../database/decode-row.js';
import { damagePhrase } from '../database/verify-file.js';
import { type LogVerdict, verifyLog } from '../logs/verify-log.js';
import { isMemberFileError } from './member-file-error.js';
import { outdatedPhrase } from './outdated-database.js';

const CONSISTENT_INDEX = Buffer.from('consistent_index');

/** A stopped member, and how much data it would keep as the only member of a new cluster. */
export interface Survivor {
  readonly path: string;
  /** Ids in hexadecimal; empty if the log cannot be read. */
  readonly memberId: string;
  readonly clusterId: string;
  /** Empty if the member never learned its name. */
  readonly name: string;
  /**
   * Index of the last entry that is known to be committed. `--force-new-cluster` drops all later
   * entries.
   */
  readonly committedIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Whether etcd can also start from this directory. */
  readonly isEtcd: boolean;
  /** Why a server cannot start from this directory; undefined if no problem was found. */
  readonly problem: string | undefined;
}

interface DatabaseFacts {
  /** Whether the member was removed from the cluster. A removed member cannot start again. */
  readonly isRemoved: boolean;
  readonly consistentIndex: number;
  readonly name: string;
  readonly isEtcd: boolean;
}

/**
 * Checks a stopped member's log and database, and reads what they say about the member. Changes
 * nothing.
 * @param dataDirectory the directory of the member
 */
export async function examineSurvivor(
  fs: Fs,
  dataDirectory: string,
  onProgress?: (done: number, total: number) => void,
): Promise<Survivor> {
  const log = await reading(() => verifyLog(fs, dataDirectory, onProgress));
  if (typeof log === 'string') return unreadable(dataDirectory, log);
  const { memberId, clusterId } = log.identity;
  const member = memberId.toString(16);
  const database = await reading(() =>
    readDatabase(fs, dataDirectory, (opened) => databaseFacts(opened, member)),
  );
  const checked = await reading(async () => ({
    damage:
      (await damagePhrase(fs, dataDirectory, onProgress)) ??
      (await outdatedPhrase(fs, await databasePath(fs, dataDirectory))),
  }));
  const facts =
    typeof database === 'string'
      ? { consistentIndex: 0, name: '', isEtcd: false, isRemoved: false }
      : database;
  return {
    path: dataDirectory,
    memberId: member,
    // A log without metadata does not identify its member or cluster.
    clusterId: clusterId === 0n ? '' : clusterId.toString(16),
    name: facts.name,
    committedIndex: Math.max(log.hardState.commit, facts.consistentIndex),
    lastIndex: log.extent.lastIndex,
    lastTerm: log.extent.lastTerm,
    // etcd drops all entries after the commit index in the log, even if its database has them.
    isEtcd: facts.isEtcd && log.hardState.commit >= facts.consistentIndex,
    problem:
      logProblem(log, facts) ??
      (typeof database === 'string' ? database : undefined) ??
      (typeof checked === 'string'
        ? checked
        : checked.damage && `its database ${checked.damage}`) ??
      (facts.isRemoved ? 'it was removed from its cluster' : undefined),
  };
}

/**
 * Returns the member that would keep the most data: the one with the highest committed index. Ties
 * go to the most up-to-date log, as in a Raft election. Members that cannot start are ignored.
 */
export function bestSurvivor(survivors: readonly Survivor[]): Survivor | undefined {
  const [best] = survivors
    .filter(({ problem }) => problem === undefined)
    .toSorted(
      (a, b) =>
        b.committedIndex - a.committedIndex || b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex,
    );
  return best;
}

function logProblem(log: LogVerdict, { consistentIndex }: DatabaseFacts): string | undefined {
  const { damage, problems, hardState, extent } = log;
  if (damage !== undefined) {
    return `its log is damaged in ${damage.file} at offset ${damage.offset}: ${damage.reason}`;
  }
  const end = Math.max(hardState.commit, extent.lastIndex);
  if (end >= consistentIndex) return problems[0];
  return `its log ends at entry ${end}, but the database has all up to ${consistentIndex}: a part of the log is missing`;
}

async function databaseFacts(database: Database, memberId: string): Promise<DatabaseFacts> {
  const meta = await findBucket(database, 'meta');
  const value = await meta?.get(CONSISTENT_INDEX);
  const row =
    value === undefined ? undefined : decodeRow(database.path, 'meta', [CONSISTENT_INDEX, value]);
  const members = await findBucket(database, 'members');
  const id = Buffer.from(memberId);
  const member = memberIn((await members?.get(id))?.toString() ?? '{}');
  const removed = await findBucket(database, 'members_removed');
  return {
    isRemoved: (await removed?.get(id)) !== undefined,
    consistentIndex: row?.kind === 'number' ? Number(row.value) : 0,
    name: member.name,
    // etcd panics if the only member would be a learner.
    isEtcd: database.kind === 'bbolt' && !member.isLearner,
  };
}

/** Reads the JSON description of a member. */
function memberIn(text: string): { readonly name: string; readonly isLearner: boolean } {
  const member: unknown = JSON.parse(text);
  if (typeof member !== 'object' || member === null) return { name: '', isLearner: false };
  const name = 'name' in member && typeof member.name === 'string' ? member.name : '';
  return { name, isLearner: 'isLearner' in member && member.isLearner === true };
}

/** Returns the result of `read`, or the error message if the member's files cannot be read. */
async function reading<T extends object>(read: () => Promise<T>): Promise<T | string> {
  try {
    return await read();
  } catch (error) {
    if (!isMemberFileError(error)) throw error;
    return errorMessage(error);
  }
}

function unreadable(path: string, problem: string): Survivor {
  return {
    path,
    memberId: '',
    clusterId: '',
    name: '',
    committedIndex: 0,
    lastIndex: 0,
    lastTerm: 0,
    isEtcd: false,
    problem,
  };
}
