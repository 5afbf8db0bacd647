import { dirname } from 'node:path';
import { keyBytes } from '../../../base/bytes.js';
import { etcdkitLine } from '../../../base/command-variables.js';
import { counted } from '../../../base/counted.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { shownKey } from '../../../base/shown-key.js';
import { ownDatabaseConflict } from '../../../member/database-choice/own-database.js';
import {
  type LoggedRequest,
  loggedRequestOf,
  operationOf,
} from '../../../member/replay/outcomes/logged-request.js';
import { isUnusable } from '../../../member/replay/outcomes/stored-facts.js';
import { forEachWrite, keysOf } from '../../../protocol/proto/requests/writes.js';
import { DatabaseChangedError } from '../../../storage/offline/database.js';
import { endOf, lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import type { LogReader } from '../../../storage/offline/log-reader.js';
import { databasePath } from '../../files/database/database.js';
import { isMemberFileError } from '../../files/members/member-file-error.js';
import { outdatedPhrase } from '../../files/members/outdated-database.js';
import { recordedMismatch } from '../../files/members/recorded-mismatch.js';
import { MemberLog } from '../outcomes/member-log.js';
import type { writeLatest } from '../state/replayed-file.js';
import { changesState, type Lag } from './database-lag.js';

/*
 * Applies the changes that the database of a stopped or hung member lacks (`database-lag.ts`) from
 * its WAL to a temporary copy.
 */

interface CaughtUp {
  /** The database with all committed changes; undefined if the member's own is to be read. */
  readonly path?: string | undefined;
  /** Names the requests that are left out, because they may be uncommitted. */
  readonly leftOut: string | undefined;
}

/**
 * Writes the database of a member to `path`, with the later committed changes.
 * @param acceptsOutdated whether to go on from a database that is too old for a start, which is
 *   damage and no mere lag
 * @param matters whether the caller's answer depends on a request
 * @returns undefined if that fails
 */
export async function writeCaughtUp(
  fs: Fs,
  { dataDirectory }: Lag,
  walDirectory: string,
  path: string,
  acceptsOutdated: boolean,
  matters: (logged: LoggedRequest) => boolean,
): Promise<CaughtUp | undefined> {
  return orUnusable(async () => {
    const file = await databasePath(fs, dataDirectory, walDirectory);
    if ((await outdatedPhrase(fs, file)) !== undefined) {
      // The WAL mends a database that is too old, but not one from another run.
      const directories = { snap: dirname(file), wal: walDirectory };
      if (!acceptsOutdated || (await ownDatabaseConflict(fs, directories))) return undefined;
    }
    const { writeHistory } = await import('../state/replayed-file.js');
    return applyCommitted(fs, { dataDirectory, walDirectory, path }, writeHistory, matters);
  });
}

/**
 * Like {@link writeCaughtUp}, for a caller that takes the result for the member's own database. It
 * has the later compactions and changes of members too.
 */
export async function writeLatestState(
  fs: Fs,
  { dataDirectory }: Lag,
  path: string,
): Promise<{ readonly path?: string | undefined; readonly shortfalls: Shortfall[] } | undefined> {
  return orUnusable(async () => {
    if (await outdatedPhrase(fs, await databasePath(fs, dataDirectory))) return undefined;
    const { writeLatest } = await import('../state/replayed-file.js');
    const places = { dataDirectory, walDirectory: dataDirectory, path };
    const applied = await applyCommitted(fs, places, writeLatest);
    if (applied === undefined) return undefined;
    const shortfalls = applied.path ? await recordedMismatch(fs, dataDirectory) : [];
    if (applied.leftOut) shortfalls.push({ kind: 'unconfirmed', text: applied.leftOut });
    return { path: applied.path, shortfalls };
  });
}

/** Returns undefined if the member's files cannot be used. */
async function orUnusable<T>(work: () => Promise<T>): Promise<T | undefined> {
  try {
    return await work();
  } catch (error) {
    if (isMemberFileError(error) || isUnusable(error)) return undefined;
    if (error instanceof DatabaseChangedError) return undefined;
    throw error;
  }
}

async function applyCommitted(
  fs: Fs,
  { dataDirectory, walDirectory, path }: Record<'dataDirectory' | 'walDirectory' | 'path', string>,
  write: typeof writeLatest,
  matters = changesState,
): Promise<CaughtUp | undefined> {
  const log = await MemberLog.open(fs, walDirectory, { dataDirectory });
  try {
    const { reader, facts } = log;
    if (!facts || lastSoundIndex(reader.outline, facts.appliedIndex) < endOf(reader.outline))
      return undefined;
    const { committedIndex } = await import('../../../member/replay/outcomes/log-outcomes.js');
    const committed = await committedIndex(reader, facts);
    const pending = await uncommittedWarning(reader, committed, changesState);
    const leftOut = pending && (await uncommittedWarning(reader, committed, matters));
    // If nothing is left out, it is a `.snap` file that shows later changes, which the WAL has lost.
    if (committed <= facts.appliedIndex) return pending === undefined ? undefined : { leftOut };
    const isWritten = await write({ fs, path, base: { fs, path: facts.path } }, reader, facts);
    return isWritten ? { path, leftOut } : undefined;
  } finally {
    await log.close();
  }
}

/** Names the requests after the entry `committed` that matter to an answer, if there are any. */
export async function uncommittedWarning(
  reader: LogReader,
  committed: number,
  matters: (logged: LoggedRequest) => boolean,
): Promise<string | undefined> {
  let count = 0;
  let example = '';
  await reader.entries(
    (entry) => {
      const logged = loggedRequestOf(entry);
      if (!matters(logged)) return;
      count += 1;
      forEachWrite(operationOf(logged), (write) => {
        example ||= `, such as a write of ${shownKey(keyBytes(keysOf(write).start))},`;
      });
    },
    { from: committed + 1 },
  );
  if (count === 0) return undefined;
  const { dataDirectory, directory } = reader.files;
  const command = etcdkitLine([
    'dump-logs',
    dataDirectory ?? directory,
    '--last',
    `${reader.outline.lastIndex - committed}`,
  ]);
  return `${counted(count, 'request')} at the end of the WAL${example} may be uncommitted, and ${count === 1 ? 'is' : 'are'} left out. See "${command}".`;
}
