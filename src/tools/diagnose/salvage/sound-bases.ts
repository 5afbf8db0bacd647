import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { ToolError } from '../../../base/tool-error.js';
import {
  FOREIGN_DATABASE,
  IMPORTED_DATABASE,
  OWN_DATABASE,
} from '../../../member/bootstrap/take-over.js';
import { DAMAGED_DATABASE } from '../../../member/repair/damaged-file.js';
import { BUCKETS, type RowBatch } from '../../../storage/backend/backend.js';
import { LMDB_FILE_NAME } from '../../../storage/backend/lmdb.js';
import { createLmdbDatabase } from '../../../storage/backend/lmdb-builder.js';
import {
  type Database,
  databasePath,
  findBucket,
  readDatabase,
} from '../../files/database/database.js';
import { pageProgress } from '../../files/database/file-hash.js';
import type { LogReader } from '../../logs/log-reader.js';
import {
  type ExaminedDatabase,
  examineDatabase,
  isOfOtherCluster,
  type Progress,
  withComparison,
} from '../../replay/examination/examine-database.js';
import { atLeastAt, type Examination } from '../../replay/examination/examine-member.js';
import { termAt } from '../../replay/examination/log-coverage.js';
import { receivedIndexOf } from '../../replay/examination/member-files.js';
import { commitViews } from './file-views.js';
import type { DatabaseView } from './sound-pages.js';

const DATABASE_NAMES = [OWN_DATABASE, FOREIGN_DATABASE, IMPORTED_DATABASE, DAMAGED_DATABASE];

/** A sound database from which the log can go on. */
export interface SoundBase extends DatabaseView {
  /** How the report calls it. */
  readonly name: string;
  /** The last entry that it has. */
  readonly index: number;
  readonly examined: ExaminedDatabase;
  /** Why a backup may not be an earlier state of this member. */
  readonly doubt?: string | undefined;
}

export interface Bases {
  /** The sound database with the most entries. */
  readonly sound: SoundBase | undefined;
  /** The member's database, if it is damaged. */
  readonly damaged: ExaminedDatabase | undefined;
  /** Says which files cannot be used, and why. */
  readonly unused: readonly string[];
}

export interface BaseSearch {
  readonly fs: Fs;
  readonly examination: Examination;
  readonly log: LogReader | undefined;
  readonly backup: { readonly path: string; readonly name: string } | undefined;
  readonly onProgress: Progress;
}

/**
 * Examines all databases of a member: its own, those that leaders have sent, the one that etcdkit
 * has imported, the last commits in a damaged file, and a backup.
 * @throws ToolError if the backup is damaged or is of another cluster
 */
export async function findBases(search: BaseSearch): Promise<Bases> {
  const { fs, examination, log, onProgress } = search;
  const { files, database: own, loggedIds } = examination;
  const sound: SoundBase[] = [];
  const damaged: ExaminedDatabase[] = [];
  const unused: string[] = [];
  const examine = async (view: Fs, path: string, index: number) =>
    withComparison(view, atLeastAt(await examineDatabase(view, path, onProgress), index), log);
  for (const name of files.snapNames ?? []) {
    const [path, received] = [join(files.snapDirectory, name), receivedIndexOf(name)];
    if (received === 0 && !DATABASE_NAMES.includes(name)) continue;
    if ((await fs.stat(path))?.size === 0) continue;
    const examined = path === own?.path ? own : await examine(fs, path, received);
    if (log !== undefined && isOfOtherCluster(examined, log, loggedIds)) {
      unused.push(`${path} belongs to another cluster than the log`);
    } else if (examined.fault === undefined) {
      sound.push(baseOf(fs, examined, path));
    } else {
      unused.push(`${path} ${examined.fault}`);
      if (examined.verdict === undefined) continue;
      damaged.push(examined);
      for (const view of await commitViews(fs, path)) {
        const commit = await examine(view, path, 0);
        if (commit.fault === undefined)
          sound.push(baseOf(view, commit, `a sound commit in ${path}`));
      }
    }
  }
  if (search.backup !== undefined) sound.push(await backupBase(search, search.backup));
  // A database without entries is what a failed start leaves in place of a lost one.
  const [best] = sound.filter(({ index }) => index > 0).toSorted((a, b) => b.index - a.index);
  return { sound: best, damaged: damaged.find((each) => each === own) ?? damaged[0], unused };
}

function baseOf(fs: Fs, examined: ExaminedDatabase, name: string): SoundBase {
  return { fs, path: examined.path, name, index: examined.position?.appliedIndex ?? 0, examined };
}

async function backupBase(
  { fs, examination, log, onProgress }: BaseSearch,
  { path, name }: NonNullable<BaseSearch['backup']>,
): Promise<SoundBase> {
  const refuse = (phrase: string) => new ToolError('invalid-input', `the backup ${name} ${phrase}`);
  const alone = await examineDatabase(fs, await databasePath(fs, path), onProgress);
  if (alone.fault !== undefined) throw refuse(alone.fault);
  const examined = await withComparison(fs, alone, log);
  const base = baseOf(fs, examined, `the backup ${name}`);
  if (log === undefined) return base;
  const { comparison, position } = examined;
  const isFound = comparison?.firstRevision !== undefined;
  const restore = log.outline.snapshots.find(({ index, term }) => index > 0 && term === 1);
  if (restore !== undefined && !isFound) {
    // A restore numbers the entries anew, so the backup's index says nothing.
    const doubt = `the member was restored from a snapshot, and nothing proves that it was ${name}`;
    return { ...base, index: restore.index, doubt };
  }
  const term = position?.term ?? 0;
  const isOfOtherLog = term > (termAt(log.outline, base.index) ?? term);
  if (isOfOtherLog || isOfOtherCluster(examined, log, examination.loggedIds)) {
    throw refuse('belongs to another cluster');
  }
  if (examined.fault !== undefined) throw refuse(`does not match the log: it ${examined.fault}`);
  if (isFound || comparison?.hasPuts !== true) return base;
  return { ...base, doubt: `none of the keys in ${name} was written by an entry of this log` };
}

/** Copies a sound database to a new database in `directory`. */
export async function copyBase(
  fs: Fs,
  base: DatabaseView,
  directory: string,
  onProgress: Progress,
): Promise<void> {
  await readDatabase(base.fs, base.path, (database) =>
    createLmdbDatabase(fs, join(directory, LMDB_FILE_NAME), batchesOf(database, onProgress)),
  );
}

async function* batchesOf(database: Database, onProgress: Progress): AsyncGenerator<RowBatch> {
  const visit = pageProgress(database, onProgress);
  for (const bucket of BUCKETS) {
    for await (const rows of (await findBucket(database, bucket))?.rows({ visit }) ?? []) {
      yield { bucket, rows };
    }
  }
}
