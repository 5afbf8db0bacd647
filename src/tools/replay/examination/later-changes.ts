import { dirname, join, resolve } from 'node:path';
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
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { forEachWrite, keysOf } from '../../../protocol/proto/requests/writes.js';
import { findLog } from '../../../storage/offline/find-log.js';
import { endOf, lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import { snapDirectoryOf } from '../../../storage/offline/log-directory.js';
import { LogReader } from '../../../storage/offline/log-reader.js';
import { appliedIndexOf } from '../../files/database/applied-index.js';
import { databasePath } from '../../files/database/database.js';
import { isMemberFileError } from '../../files/members/member-file-error.js';
import { outdatedPhrase, snapshotIndexOf } from '../../files/members/outdated-database.js';
import { MemberLog } from '../outcomes/member-log.js';
import { attempt, resultOf } from './examine-database.js';
import { memberFiles } from './member-files.js';

/*
 * A server writes each change to its log at once, but to its database only later. So the database
 * of a member that has crashed lacks the last changes. Commands that read such a database use this
 * file to notice that, and then to warn the user or to apply the missing entries to a temporary
 * copy.
 */

/**
 * Kinds of entries that change no key, lease or user, so that a database may lack them without
 * harm.
 */
const PASSING: ReadonlySet<string> = new Set([
  'idle',
  'conf',
  'other',
  'authenticate',
  'alarm',
  'leaseCheckpoint',
  'clusterMemberAttrSet',
  'clusterVersionSet',
]);

export interface LaterChanges {
  readonly dataDirectory: string;
  readonly appliedIndex: number;
  readonly lastIndex: number;
}

interface LagOptions {
  readonly walDirectory?: string | undefined;
  /** What the user calls the path, such as the archive from which it was unpacked. */
  readonly name?: string | undefined;
  /** Whether the caller would read the WAL, so that `--wal-dir` helps. */
  readonly readsWal: boolean;
}

/**
 * Says why a stopped member's database may lack the last changes: its WAL has later ones, or is
 * missing. Returns undefined for a running member, whose database always lags a little, and for a
 * database that is in no data directory.
 * @param path a data directory, a database, or a log
 */
export async function lagOf(
  fs: Fs,
  path: string,
  { walDirectory, name, readsWal }: LagOptions,
): Promise<string | undefined> {
  try {
    const log = resultOf(await attempt(() => findLog(fs, path)));
    const place = log?.dataDirectory ?? path;
    const dataDirectory = dataDirectoryOf(await databasePath(fs, place, walDirectory));
    if (dataDirectory === undefined) return undefined;
    if ((await memberFiles(fs, { dataDirectory })).isInUse) return undefined;
    const isNamed = resolve(dataDirectory) === resolve(path);
    const shown = isNamed ? (name ?? path) : dataDirectory;
    const later = await laterChanges(fs, place, walDirectory);
    const hasWal = resultOf(await attempt(() => findLog(fs, walDirectory ?? dataDirectory)));
    const how = isNamed ? 'add that flag' : 'name that directory, and add that flag';
    const advice = readsWal && !hasWal ? ` If the member runs with --wal-dir, ${how}.` : '';
    if (later === undefined) {
      if (hasWal) return undefined;
      return `${shown} has no WAL that can be read, so the last changes may be missing.${advice}`;
    }
    const { appliedIndex, lastIndex } = later;
    const wal = walDirectory ? ` --wal-dir ${shellWord(walDirectory)}` : '';
    return `the database lacks later changes, so keys may be stale or missing here: it ends at entry ${appliedIndex}, and its member has entries up to ${lastIndex}. "etcdkit salvage ${shellWord(shown)}${wal} --to NEW.db" makes a snapshot with all of them.${advice}`;
  } catch (error) {
    // The caller reads the files, and reports those that it needs and cannot read.
    if (isMemberFileError(error)) return undefined;
    throw error;
  }
}

/** Returns the data directory if a database file is in its usual place there. */
function dataDirectoryOf(file: string): string | undefined {
  const snap = dirname(file);
  const dataDirectory = join(snap, '..', '..');
  return resolve(snapDirectoryOf(dataDirectory)) === resolve(snap) ? dataDirectory : undefined;
}

interface CaughtUp {
  /** The database with all committed changes; undefined if the member's own is to be read. */
  readonly path?: string | undefined;
  /** Names the requests that are left out, because they may be uncommitted. */
  readonly warning?: string | undefined;
}

/**
 * Writes the database of a stopped member to `path`, if its WAL has later committed changes.
 * @param acceptsOutdated whether to go on from a database that is too old for a start, which is
 *   damage and no mere lag
 * @returns undefined if that fails; {@link lagOf} then says what the database lacks
 */
export async function writeCaughtUp(
  fs: Fs,
  {
    dataDirectory,
    walDirectory,
  }: { readonly dataDirectory: string; readonly walDirectory: string },
  path: string,
  acceptsOutdated: boolean,
): Promise<CaughtUp | undefined> {
  try {
    if ((await memberFiles(fs, { dataDirectory })).isInUse) return {};
    const later = await laterChanges(fs, dataDirectory, walDirectory);
    if (later === undefined) return {};
    const outdated = await outdatedPhrase(fs, await databasePath(fs, dataDirectory, walDirectory));
    if (outdated !== undefined && !acceptsOutdated) return undefined;
    const log = await MemberLog.open(fs, walDirectory, { dataDirectory });
    const caughtUp = await applyCommitted(fs, log, path).finally(() => log.close());
    const names = await fs.readDirectory(snapDirectoryOf(dataDirectory));
    const isBehindSnapshot = names.some((name) => snapshotIndexOf(name) > later.appliedIndex);
    if (caughtUp === undefined || (outdated === undefined && !isBehindSnapshot)) return caughtUp;
    const advice = `Warning: the database ${outdated ?? 'is older than its last Raft snapshot'}. Its later changes are read from the WAL. "etcdkit salvage ${shellWord(dataDirectory)} --to NEW.db" makes a snapshot with all of them.`;
    return { ...caughtUp, warning: [advice, caughtUp.warning].filter(Boolean).join('\n') };
  } catch (error) {
    if (isMemberFileError(error) || isUnusable(error)) return undefined;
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
  const pending = await uncommittedWarning(reader, committed, ({ kind }) => !PASSING.has(kind));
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

/**
 * Finds out whether a database in a data directory lacks changes that its member has logged.
 * @param path a database, or a directory with one
 * @returns undefined if it lacks none, or is in no data directory
 * @throws DatabaseDamage, ErrnoException
 */
export async function laterChanges(
  fs: Fs,
  path: string,
  walDirectory?: string,
): Promise<LaterChanges | undefined> {
  const file = await databasePath(fs, path, walDirectory);
  const dataDirectory = dataDirectoryOf(file);
  if (dataDirectory === undefined) return undefined;
  const appliedIndex = Number(await appliedIndexOf(fs, file));
  // The `.snap` files tell of later entries even if the log is elsewhere or lost.
  let lastIndex = Math.max(0, ...(await fs.readDirectory(dirname(file))).map(snapshotIndexOf));
  let hasChanges = lastIndex > appliedIndex;
  const log = await attempt(() => LogReader.open(fs, walDirectory || dataDirectory));
  if (!(log instanceof Error)) {
    try {
      lastIndex = Math.max(lastIndex, endOf(log.outline));
      hasChanges ||= lastSoundIndex(log.outline, appliedIndex) < lastIndex;
      const note = (entry: EntryFields): void => {
        hasChanges ||= !PASSING.has(loggedRequestOf(entry).kind);
      };
      if (!hasChanges) await log.entries(note, { from: appliedIndex + 1 });
    } finally {
      await log.close();
    }
  }
  return hasChanges ? { dataDirectory, appliedIndex, lastIndex } : undefined;
}
