import type { Fs } from '../../../base/platform/files/fs.js';
import { snapDirectoryOf } from '../../../storage/offline/log-directory.js';
import { databasePath } from '../../files/database/database.js';
import { type VerifiedFile, withReadableParts } from '../../files/database/verify-file.js';
import { inspectLog, type LogVerdict } from '../../wal/verify-log.js';
import type { Progress } from './examine-database.js';
import { examineMember } from './examine-member.js';
import { caveatsOf, damagedAsWhole, verifyFile } from './file-verdict.js';
import { type Finding, isOfDatabase, problemsIn } from './finding.js';
import { memberFiles } from './member-files.js';

/*
 * The examinations behind `wal verify` and `db verify`, which ask about only one part of a member:
 * its log, or its database. If the part is in the data directory of a stopped member, the whole
 * member is examined, because only that shows whether log and database fit together.
 */

export interface PartVerdict<PartsVerdict> {
  readonly verdict: PartsVerdict;
  /** The problems of the member's other files. */
  readonly others: readonly Finding[];
}

async function isStoppedMember(fs: Fs, path: string): Promise<boolean> {
  if ((await fs.stat(path))?.isDirectory !== true) return false;
  if ((await fs.stat(snapDirectoryOf(path))) === undefined) return false;
  const { isInUse, hasWalDirectory } = await memberFiles(fs, { dataDirectory: path });
  return hasWalDirectory && !isInUse;
}

/**
 * @param path a data directory, a WAL directory, or a file of a log
 * @throws NoLogError, ErrnoException
 */
export async function examineLog(
  fs: Fs,
  path: string,
  onProgress?: Progress,
): Promise<PartVerdict<LogVerdict>> {
  if (!(await isStoppedMember(fs, path))) {
    return { verdict: await inspectLog(fs, path, onProgress), others: [] };
  }
  const { log, findings } = await examineMember(
    fs,
    { dataDirectory: path, isOfLog: true },
    onProgress,
  );
  if (log instanceof Error) throw log;
  const all = problemsIn(findings);
  const own = all.filter((finding) => !isOfDatabase(finding));
  const problems = own.filter(({ kind }) => kind !== 'log-damaged').map(({ text }) => text);
  const isTorn = findings.some(({ kind }) => kind === 'log-torn');
  const torn = isTorn ? { damage: undefined, torn: log.verdict.damage } : {};
  return {
    verdict: { ...log.verdict, ...torn, isSound: own.length === 0, problems },
    others: all.filter(isOfDatabase),
  };
}

/**
 * @param path a database file, a snapshot, or a directory with a database
 * @throws DatabaseNotFoundError, DatabaseChangedError, ErrnoException
 */
export async function examineDatabaseAt(
  fs: Fs,
  path: string,
  onProgress?: Progress,
): Promise<
  PartVerdict<VerifiedFile> & { readonly file: string; readonly caveats: readonly string[] }
> {
  const examination = (await isStoppedMember(fs, path))
    ? await examineMember(fs, { dataDirectory: path }, onProgress)
    : undefined;
  const { database, findings = [] } = examination ?? {};
  const all = problemsIn(findings);
  const others = all.filter((finding) => !isOfDatabase(finding));
  const file = database?.path ?? (await databasePath(fs, path));
  const verdict = await (database?.verdict
    ? withReadableParts(fs, file, database.verdict)
    : verifyFile(fs, file, onProgress));
  const misfit = all.find(isOfDatabase);
  // In a member's directory, the log makes up for what the file alone cannot show.
  const caveats = verdict.isSound && file === path ? await caveatsOf(fs, file) : [];
  if (!verdict.isSound || misfit === undefined) return { file, verdict, others, caveats };
  const reason = misfit.text.replace(`the database ${file} `, 'it ');
  return {
    file,
    verdict: await withReadableParts(fs, file, damagedAsWhole(reason)),
    others,
    caveats,
  };
}
