import type { CleanupStack } from '../../../base/cleanup-stack.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { committedIndex } from '../../../member/replay/outcomes/log-outcomes.js';
import { factsOf, type StoredFacts } from '../../../member/replay/outcomes/stored-facts.js';
import { findLog, type LogFiles } from '../../../storage/offline/find-log.js';
import { mayBeOfRestore } from '../../../storage/offline/log-coverage.js';
import { filesFrom } from '../../../storage/offline/wal-tail.js';
import { lastingLagOf } from '../../replay/examination/database-lag.js';
import { memberFiles } from '../../replay/examination/member-files.js';
import { MemberLog } from '../../replay/outcomes/member-log.js';
import { databaseIn, lagShortfall, logAt } from '../../sources/open-files.js';
import { ReadableDatabase } from '../../sources/readable-database.js';

export interface StateOptions {
  readonly fs: Fs;
  /** A database file, a data directory or a WAL directory. */
  readonly path: string;
  /** What the user calls `path`. */
  readonly name: string;
  readonly walDirectory: string | undefined;
  /** A private directory for temporary files. */
  readonly temporary: string;
  /** Gets what must be closed after the last read. */
  readonly cleanups: CleanupStack;
  readonly report: (shortfall: Shortfall) => void;
  readonly onNotice: (line: string) => void;
  readonly onProgress: ((done: number, total: number) => void) | undefined;
}

export interface StateWal {
  readonly files: LogFiles;
  /** Has only the files with the entries that the database lacks. */
  readonly log: MemberLog;
  readonly committed: number;
}

/** An open database, an open WAL, or both. */
export interface StateFiles extends StateOptions {
  readonly database: ReadableDatabase | undefined;
  readonly facts: StoredFacts | undefined;
  readonly wal: StateWal | undefined;
  readonly dataDirectory: string | undefined;
  readonly isInUse: boolean;
}

/** @throws ToolError, NoLogError, and the errors of `openDatabase` */
export async function openStateFiles(options: StateOptions): Promise<StateFiles> {
  const { fs, path, walDirectory, temporary, cleanups } = options;
  const files = await (walDirectory === undefined ? logAt(fs, path) : findLog(fs, walDirectory));
  if (files?.isWhole === false) {
    throw new ToolError('invalid-argument', `${walDirectory ?? path} is only one file of a WAL`, {
      hint: 'name the data directory',
    });
  }
  const dataDirectory = walDirectory === undefined ? files?.dataDirectory : path;
  const file =
    files === undefined
      ? path
      : dataDirectory && (await databaseIn(fs, dataDirectory, walDirectory));
  const database = file ? await ReadableDatabase.open(fs, file, temporary) : undefined;
  cleanups.add(() => database?.close());
  await database?.checkHash(new AbortController().signal);
  const facts = await database?.read(factsOf);
  const lag = files === undefined ? await lastingLagOf(fs, path) : undefined;
  const stale = lag && (await lagShortfall(options, lag));
  if (stale !== undefined) options.report(stale);
  const wal = files && (await openWal(options, files, dataDirectory, facts));
  const isInUse =
    dataDirectory !== undefined && (await memberFiles(fs, { dataDirectory, walDirectory })).isInUse;
  return { ...options, database, facts, wal, dataDirectory, isInUse };
}

async function openWal(
  { fs, path, cleanups, report, onProgress }: StateOptions,
  files: LogFiles,
  dataDirectory: string | undefined,
  facts: StoredFacts | undefined,
): Promise<StateWal> {
  const needed = await filesFrom(fs, files, facts?.appliedIndex ?? 0);
  const log = await MemberLog.open(fs, needed, { dataDirectory, onProgress });
  cleanups.add(() => log.close());
  const { outline } = log.reader;
  const { beginsEmpty, identity, lastIndex } = outline;
  if (facts === undefined && !beginsEmpty) {
    const start = 'the WAL does not begin with the first entry of its cluster';
    throw new ToolError('failed', `${path}: ${start}, and the database is missing`);
  }
  const listed = [...(log.facts?.members ?? []), ...(log.facts?.removedMembers ?? [])];
  const isUnlisted =
    listed.length > 0 && identity.memberId !== 0n && !listed.includes(identity.memberId);
  const isJustRestored = facts?.appliedIndex === lastIndex && mayBeOfRestore(outline, lastIndex);
  if (isUnlisted && !isJustRestored) {
    const text =
      'the database does not list the member that wrote the WAL. Unless that member had just joined or been restored, the database belongs to another cluster.';
    report({ kind: 'unconfirmed', text });
  }
  return { files, log, committed: await committedIndex(log.reader, facts) };
}
