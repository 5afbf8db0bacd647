import { join } from 'node:path';
import { CleanupStack } from '../../base/cleanup-stack.js';
import { etcdkitLine } from '../../base/command-variables.js';
import { errorMessage } from '../../base/errors.js';
import { LogTooShortError } from '../../raft/errors.js';
import { EMPTY_CONF_STATE, EntryType, NONE, type Snapshot } from '../../raft/types.js';
import { damageIn } from '../../storage/backend/backend.js';
import { saveSnapshotDatabase } from '../../storage/snap/snapshot-database.js';
import { Snapshotter } from '../../storage/snap/snapshotter.js';
import { removeSnapshotDatabasesBefore } from '../../storage/wal/purge.js';
import { WalError } from '../../storage/wal/wal-error.js';
import { MemberRemovedError } from '../member-removed-error.js';
import { decodeMember, type Member } from '../membership/member.js';
import {
  DAMAGED_DATABASE,
  finishRepair,
  forgetInterruptedRepair,
  listDamage,
  MAX_REPAIRS,
  REPAIRS,
  recentRepairs,
  setAside,
} from '../repair/damaged-file.js';
import { LostEntriesError } from '../repair/lost-entries-error.js';
import { type Rejoining, recordLoss } from '../repair/recovery-record.js';
import { StateFetch, type StateFetchParts } from '../repair/state-fetch.js';
import { createNode } from './create-member.js';
import { DataDirectoryError } from './directories.js';
import { logOptions } from './log-source.js';
import { loggedMembership } from './logged-membership.js';
import { NewDatabase } from './new-database.js';
import { type ExistingLog, readLog } from './open-log.js';
import type { OpenMemberOptions } from './open-member-options.js';
import { salvageAdvice } from './recover-log.js';
import { DatabaseBehindError } from './restore-state.js';
import { pastOf } from './take-over.js';

/** Whether a start failed because the database is damaged or has lost commits. */
export function needsRepair(error: unknown): boolean {
  return error instanceof DatabaseBehindError || damageIn(error) !== undefined;
}

/**
 * Replaces the database of a member with the state of another member. The term and the vote
 * stay. So does the log, unless the state is from beyond its end.
 *
 * After a crash, the next start finds either the damaged database or one that is behind the log,
 * and begins again.
 *
 * @param cause an error for which {@link needsRepair} is true
 * @throws DataDirectoryError if there is no other member, or if there were too many repairs
 */
export async function repairDatabase(
  options: OpenMemberOptions,
  cause: unknown,
  rejoining: Rejoining | undefined,
): Promise<void> {
  // Such a log may not list the members yet, and holds nothing that is not fetched again anyway.
  if (rejoining !== undefined) throw new LostEntriesError(errorMessage(cause), { cause });
  const { fs, clock, logger, directories } = options;
  const { snap } = directories;
  const log = await readLog(logOptions(options));
  const peers = options.forceNewCluster === true ? [] : await peersOf(options, log, cause);
  if (peers.length === 0) throw await unrepairable(options, cause);
  const error = errorMessage(cause);
  await forgetInterruptedRepair(fs, snap);
  if ((await recentRepairs(fs, snap, clock.wallMillis())).length >= MAX_REPAIRS) {
    throw new DataDirectoryError(
      `${error}; the database was repaired ${MAX_REPAIRS} times in 24 hours, so the disk or the memory is probably failing. Replace the member, or remove ${join(snap, REPAIRS)} to allow another repair`,
      { cause },
    );
  }
  logger.error('the database is damaged; fetching the state from another member', { error });
  options.onRepair?.('database');
  const database = new NewDatabase(options, log.identity, () =>
    setAside(fs, snap, clock.wallMillis(), !(cause instanceof DatabaseBehindError)),
  );
  const cleanups = new CleanupStack();
  cleanups.add(() => database.close());
  try {
    const storage = log.storage(EMPTY_CONF_STATE);
    const wal = await log.resume();
    cleanups.add(() => wal.close());
    const snapshot = await newFetch(options, log, { peers, storage, wal }, database).run();
    if (snapshot !== undefined) {
      await logSnapshot(options, { storage, wal }, snapshot);
      await database.install(snapshot);
    }
  } catch (error) {
    throw error instanceof LogTooShortError ? await recordLoss(options, error, []) : error;
  } finally {
    await cleanups.unwind();
  }
  await finishRepair(fs, snap);
  await removeSnapshotDatabasesBefore(fs, snap, Number.MAX_SAFE_INTEGER);
  logger.warn('repaired the database', { 'damaged-file': join(snap, DAMAGED_DATABASE) });
}

/**
 * Continues the log from a snapshot whose last entry it lacks, as Raft does with a leader's snapshot.
 * A database that is ahead of the log thus always means that the log has lost entries.
 */
async function logSnapshot(
  { fs, clock, logger, directories }: OpenMemberOptions,
  { storage, wal }: Pick<StateFetchParts, 'storage' | 'wal'>,
  snapshot: Snapshot,
): Promise<void> {
  const { index, term, confState } = snapshot;
  if (storage.term(index) === term) return;
  const saved = storage.initialState().hardState;
  const ballot = saved !== undefined && saved.term >= term ? saved : { term, vote: NONE };
  await new Snapshotter(fs, directories.snap, { clock, logger }).save(snapshot);
  await wal.saveSnapshot({ index, term, confState });
  await wal.save({ ...ballot, commit: index }, []);
  await wal.sync();
}

function newFetch(
  options: OpenMemberOptions,
  log: ExistingLog,
  { peers, storage, wal }: Pick<StateFetchParts, 'peers' | 'storage' | 'wal'>,
  database: NewDatabase,
): StateFetch {
  const { fs, clock, directories, settings } = options;
  return new StateFetch({
    ...options,
    ...settings,
    identity: log.identity,
    peers,
    node: createNode(options, log.identity.memberId, storage),
    storage,
    wal,
    neededIndex: log.start.index,
    apply: (entries) => database.apply(entries),
    saveDatabase: async (index, blocks) => {
      await saveSnapshotDatabase({ fs, clock, directory: directories.snap }, index, blocks);
    },
    removedError: () => new MemberRemovedError(),
  });
}

/**
 * Returns the other members, from the `.snap` file and the log.
 * @throws LostEntriesError if an old part of the log, which a start does not need, is damaged too
 */
async function peersOf(
  options: OpenMemberOptions,
  log: ExistingLog,
  cause: unknown,
): Promise<Member[]> {
  const past = await pastOf(options, log).catch((error: unknown) => {
    if (!(error instanceof WalError)) throw error;
    throw new LostEntriesError(`${errorMessage(cause)}; ${error.message}`, { cause: error });
  });
  if (past === undefined) return [];
  const changes = past.entries.filter(({ type }) => type !== EntryType.Normal);
  const commit = log.storage(EMPTY_CONF_STATE).initialState().hardState?.commit ?? 0;
  const peers = new Map<bigint, Member>();
  // The changes after the saved commit index may or may not be committed.
  for (const upTo of [commit, log.lastIndex]) {
    for (const [, row] of loggedMembership(log.identity, past.store, changes, upTo).members) {
      const { isPromote: _, ...member } = decodeMember(row.toString());
      peers.set(member.id, member);
    }
  }
  peers.delete(log.identity.memberId);
  return [...peers.values()];
}

async function unrepairable(options: OpenMemberOptions, cause: unknown): Promise<unknown> {
  const { fs, directories } = options;
  const first = errorMessage(cause);
  const advice = `There is no other member to repair the database from. To save what is left, ${salvageAdvice(options)}. Or restore a backup into a new directory with "etcdkit backup restore" or "etcdkit snapshot restore"`;
  if (cause instanceof DatabaseBehindError) {
    return new DatabaseBehindError(`${first}: it was lost, or replaced by an older one. ${advice}`);
  }
  const more = (await listDamage(fs, directories.snap)).filter((fault) => !first.includes(fault));
  return new DataDirectoryError(
    `${[first, ...more].join('; ')}. ${advice}; "${etcdkitLine(['db', 'verify', directories.data])}" shows what is still readable`,
    { cause },
  );
}
