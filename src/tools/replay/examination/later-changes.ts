import { keyBytes } from '../../../base/bytes.js';
import { counted } from '../../../base/counted.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownKey } from '../../../base/shown-key.js';
import {
  type LoggedRequest,
  loggedRequestOf,
  operationOf,
} from '../../../member/replay/outcomes/logged-request.js';
import { isUnusable } from '../../../member/replay/outcomes/stored-facts.js';
import { forEachWrite, keysOf } from '../../../protocol/proto/requests/writes.js';
import { DatabaseChangedError } from '../../../storage/offline/database.js';
import { endOf, lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import { snapDirectoryOf } from '../../../storage/offline/log-directory.js';
import type { LogReader } from '../../../storage/offline/log-reader.js';
import { databasePath } from '../../files/database/database.js';
import { isMemberFileError } from '../../files/members/member-file-error.js';
import { outdatedPhrase, snapshotIndexOf } from '../../files/members/outdated-database.js';
import { MemberLog } from '../outcomes/member-log.js';
import { changesState, type Lag } from './database-lag.js';

/*
 * Applies the changes that the database of a stopped or hung member lacks (`database-lag.ts`) from
 * its WAL to a temporary copy.
 */

interface CaughtUp {
  /** The database with all committed changes; undefined if the member's own is to be read. */
  readonly path?: string | undefined;
  /** Names the requests that are left out, because they may be uncommitted. */
  readonly warning?: string | undefined;
}

/**
 * Writes the database of a member to `path`, with the later committed changes.
 * @param acceptsOutdated whether to go on from a database that is too old for a start, which is
 *   damage and no mere lag
 * @returns undefined if that fails
 */
export async function writeCaughtUp(
  fs: Fs,
  { dataDirectory, appliedIndex }: Lag,
  walDirectory: string,
  path: string,
  acceptsOutdated: boolean,
): Promise<CaughtUp | undefined> {
  try {
    const outdated = await outdatedPhrase(fs, await databasePath(fs, dataDirectory, walDirectory));
    if (outdated !== undefined && !acceptsOutdated) return undefined;
    const log = await MemberLog.open(fs, walDirectory, { dataDirectory });
    const caughtUp = await applyCommitted(fs, log, path).finally(() => log.close());
    const names = await fs.readDirectory(snapDirectoryOf(dataDirectory));
    const isBehindSnapshot = names.some((name) => snapshotIndexOf(name) > appliedIndex);
    if (caughtUp === undefined || (outdated === undefined && !isBehindSnapshot)) return caughtUp;
    const advice = `Warning: the database ${outdated ?? 'is older than its last Raft snapshot'}. Its later changes are read from the WAL. "etcdkit salvage ${shellWord(dataDirectory)} --to NEW.db" makes a snapshot with all of them.`;
    return { ...caughtUp, warning: [advice, caughtUp.warning].filter(Boolean).join('\n') };
  } catch (error) {
    if (isMemberFileError(error) || isUnusable(error)) return undefined;
    if (error instanceof DatabaseChangedError) return undefined;
    throw error;
  }
}

async function applyCommitted(
  fs: Fs,
  { reader, facts }: MemberLog,
  path: string,
): Promise<CaughtUp | undefined> {
  if (!facts || lastSoundIndex(reader.outline, facts.appliedIndex) < endOf(reader.outline))
    return undefined;
  const { committedIndex } = await import('../../../member/replay/outcomes/log-outcomes.js');
  const { writeHistory } = await import('../state/replayed-file.js');
  const committed = await committedIndex(reader, facts);
  const pending = await uncommittedWarning(reader, committed, changesState);
  const warning = pending && `Warning: ${pending}`;
  // Without a warning, it is a `.snap` file that shows later changes, which the WAL has lost.
  if (committed <= facts.appliedIndex) return warning === undefined ? undefined : { warning };
  const isWritten = await writeHistory({ fs, path, base: { fs, path: facts.path } }, reader, facts);
  return isWritten ? { path, warning } : undefined;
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
  const command = `etcdkit dump-logs ${shellWord(dataDirectory ?? directory)} --last ${reader.outline.lastIndex - committed}`;
  return `${counted(count, 'request')} at the end of the WAL${example} may be uncommitted, and ${count === 1 ? 'is' : 'are'} left out. See "${command}".`;
}
