import { dirname, join, resolve } from 'node:path';
import { etcdkitLine } from '../../../base/command-variables.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { modifiedMillisOf } from '../../../base/platform/files/places.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import {
  type LoggedRequest,
  loggedRequestOf,
} from '../../../member/replay/outcomes/logged-request.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { DatabaseChangedError, rowsOf } from '../../../storage/offline/database.js';
import { findLog, NoLogError } from '../../../storage/offline/find-log.js';
import { endOf, lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import { snapDirectoryOf } from '../../../storage/offline/log-directory.js';
import { LogReader } from '../../../storage/offline/log-reader.js';
import { openMeta } from '../../../storage/offline/meta-reader.js';
import { filesFrom } from '../../../storage/offline/wal-tail.js';
import { appliedIndexOf } from '../../files/database/applied-index.js';
import { databasePath, withDatabase } from '../../files/database/database.js';
import { isMemberFileError } from '../../files/members/member-file-error.js';
import { snapshotIndexOf } from '../../files/members/outdated-database.js';
import { memberFiles } from './member-files.js';

/*
 * A server writes each change to its WAL at once, but to its database only later. So the database
 * of a member that has crashed lacks the last changes, and only a whole WAL can show that it does
 * not. This file finds that out, and says it. `later-changes.ts` applies the missing entries.
 */

/** A member that works writes its changes to its database within this time. */
const MAX_USUAL_LAG_MILLIS = 1000;

/** Kinds of entries that change no key, lease or user, so that a database may lack them. */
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

export function changesState({ kind }: LoggedRequest): boolean {
  return !PASSING.has(kind);
}

/** Why a WAL cannot bring its database up to date. */
type WalFault =
  | { readonly kind: 'missing' | 'foreign' }
  | { readonly kind: 'unreadable'; readonly reason: string }
  /** It has no sound entry after `index`. If it is `short`, that is before the database's last. */
  | { readonly kind: 'short' | 'damaged'; readonly index: number };

/** A database lacks changes of its member, or may. */
export interface Lag {
  readonly dataDirectory: string;
  readonly appliedIndex: number;
  /** The member's last entry, if the database is known to lack changes. */
  readonly lastIndex: number | undefined;
  readonly fault: WalFault | undefined;
  /** Set if the member runs. Tells whether it has written to its database since it was examined. */
  readonly hasGoneOn?: () => Promise<boolean>;
}

/**
 * @param path a database, or a directory with one
 * @returns undefined if the database has all changes, or is in no data directory
 * @throws DatabaseDamage, ErrnoException
 */
export async function lagOf(fs: Fs, path: string, walDirectory?: string): Promise<Lag | undefined> {
  const file = await databasePath(fs, path, walDirectory);
  const dataDirectory = dataDirectoryOf(file);
  if (dataDirectory === undefined) return undefined;
  const appliedIndex = await appliedIndexOf(fs, file);
  const examined = await orFault(async () => {
    const files = await findLog(fs, walDirectory || dataDirectory);
    const log = await LogReader.open(fs, await filesFrom(fs, files, appliedIndex));
    return examineLog(fs, log, file, appliedIndex).finally(() => log.close());
  });
  const { fault, end } =
    examined instanceof Error ? { fault: faultOf(examined), end: 0 } : examined;
  // The `.snap` files tell of later entries even if the WAL is elsewhere or lost.
  const last = Math.max(end, ...(await fs.readDirectory(dirname(file))).map(snapshotIndexOf));
  const lastIndex = last > appliedIndex ? last : undefined;
  return (fault ?? lastIndex) === undefined
    ? undefined
    : { dataDirectory, appliedIndex, lastIndex, fault };
}

/**
 * Like {@link lagOf}, but undefined for a member that works, whose database always lags a little.
 * One that runs and has not written to its database for a while is idle, or it hangs. Then the
 * database lacks acknowledged changes for as long as that lasts.
 */
export async function lastingLagOf(
  fs: Fs,
  path: string,
  walDirectory?: string,
): Promise<Lag | undefined> {
  try {
    const file = await databasePath(fs, path, walDirectory);
    const dataDirectory = dataDirectoryOf(file);
    if (dataDirectory === undefined) return undefined;
    if (!(await isRunning(fs, dataDirectory))) return await lagOf(fs, file, walDirectory);
    const written = await modifiedMillisOf(file);
    if (Math.abs(nodeClock.wallMillis() - (written ?? 0)) < MAX_USUAL_LAG_MILLIS) return undefined;
    const lag = await lagOf(fs, file, walDirectory);
    // If its WAL lies elsewhere, nothing tells a hung member from an idle one, so the doubt stays.
    if (lag === undefined) return undefined;
    return { ...lag, hasGoneOn: async () => (await modifiedMillisOf(file)) !== written };
  } catch (error) {
    // The caller opens the database too, and reports why it cannot be read.
    if (isMemberFileError(error) || error instanceof DatabaseChangedError) return undefined;
    throw error;
  }
}

/** A member counts as stopped if this user may not look at its lock. */
async function isRunning(fs: Fs, dataDirectory: string): Promise<boolean> {
  const files = await orFault(() => memberFiles(fs, { dataDirectory }));
  return !(files instanceof Error) && files.isInUse;
}

/** Returns the data directory if a database file is in its usual place there. */
function dataDirectoryOf(file: string): string | undefined {
  const snap = dirname(file);
  const dataDirectory = join(snap, '..', '..');
  return resolve(snapDirectoryOf(dataDirectory)) === resolve(snap) ? dataDirectory : undefined;
}

/** Returns a fault of the member's files in place of the result, even a missing permission. */
function orFault<T>(work: () => Promise<T>): Promise<T | Error> {
  return work().catch((error: unknown) => {
    if (isMemberFileError(error)) return error as Error;
    throw error;
  });
}

function faultOf(error: Error): WalFault {
  return error instanceof NoLogError
    ? { kind: 'missing' }
    : { kind: 'unreadable', reason: error.message };
}

/** `end` is the last entry of the log, or 0 if none after `appliedIndex` matters. */
async function examineLog(
  fs: Fs,
  log: LogReader,
  database: string,
  appliedIndex: number,
): Promise<{ readonly fault?: WalFault; readonly end: number }> {
  const { outline } = log;
  const { memberId } = outline.identity;
  let [hasChanges, isJoining] = [false, false];
  // Whoever reads the database reports its damage.
  const isKnown = (await orFault(() => mayHaveMember(fs, database, memberId))) !== false;
  const [end, sound] = [endOf(outline), lastSoundIndex(outline, appliedIndex)];
  await log.entries(
    (entry) => {
      if (hasChanges && isKnown) return;
      const logged = loggedRequestOf(entry);
      hasChanges ||= changesState(logged);
      isJoining ||= logged.kind === 'conf' && logged.request.nodeId === memberId;
    },
    { from: appliedIndex + 1 },
  );
  if (!isKnown && !isJoining) return { fault: { kind: 'foreign' }, end: 0 };
  if (end < appliedIndex) return { fault: { kind: 'short', index: end }, end: 0 };
  if (sound < end) return { fault: { kind: 'damaged', index: sound }, end };
  return { end: hasChanges ? end : 0 };
}

/** Whether a database lists a member, or does not tell. */
function mayHaveMember(fs: Fs, path: string, id: bigint): Promise<boolean> {
  return withDatabase(fs, path, async (database) => {
    // etcd 3.4, which stores no term, does not keep the list in its database up to date.
    const hasTerm = await (await openMeta(database)).bytes(META.term);
    const members = await rowsOf(database, 'members');
    if (id === 0n || hasTerm === undefined || members.length === 0) return true;
    const all = [...members, ...(await rowsOf(database, 'members_removed'))];
    return all.some(([key]) => key.toString() === id.toString(16));
  });
}

interface LagWords {
  /** The path that the user has named, and what the user calls it if it is a temporary copy. */
  readonly path: string;
  readonly name?: string | undefined;
  readonly walDirectory?: string | undefined;
  /** Whether the command would read the WAL, so that `--wal-dir` helps. */
  readonly readsWal: boolean;
}

/** Says what a database may lack, and how to get it. */
export function lagText(lag: Lag, { path, name, walDirectory, readsWal }: LagWords): string {
  const { dataDirectory, appliedIndex, lastIndex, fault } = lag;
  const isNamed = resolve(dataDirectory) === resolve(path);
  const shown = isNamed ? (name ?? path) : dataDirectory;
  const how = isNamed ? 'add that flag' : 'name that directory, and add that flag';
  const advice =
    readsWal && fault?.kind === 'missing' ? ` If the member runs with --wal-dir, ${how}.` : '';
  const why = fault && faultText(fault, shown);
  if (lastIndex === undefined) return `${why}, so the last changes may be missing.${advice}`;
  const wal = walDirectory ? ['--wal-dir', walDirectory] : [];
  const salvage = `"${etcdkitLine(['salvage', shown, ...wal, '--to', 'NEW.db'])}" makes a snapshot with`;
  const remedy = why ? `${why}; ${salvage} all that is left` : `${salvage} all of them`;
  return `the database lacks later changes, so keys may be stale or missing here: it ends at entry ${appliedIndex}, and its member has entries up to ${lastIndex}. ${remedy}.${advice}`;
}

function faultText(fault: WalFault, directory: string): string {
  switch (fault.kind) {
    case 'missing':
      return `${directory} has no WAL that can be read`;
    case 'unreadable':
      return `${directory} has no WAL that can be read (${fault.reason})`;
    case 'foreign':
      return `${directory} is read without the WAL, whose member its database does not list`;
    case 'short':
      return `${directory} has a WAL that ends at entry ${fault.index}, before its database`;
    case 'damaged':
      return `${directory} has a WAL that is damaged or incomplete after entry ${fault.index}`;
  }
}
