import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { isDirectoryLocked } from '../../../base/platform/locks/directory-lock.js';
import { isFileLocked } from '../../../base/platform/locks/kernel-locks.js';
import { decodeMember, type Member } from '../../../member/membership/member.js';
import { MAX_REPAIRS, REPAIRS, recentRepairs } from '../../../member/repair/damaged-file.js';
import { AlarmMember, AlarmType } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  type Database,
  DatabaseNotFoundError,
  databasePath,
  findBucket,
  readDatabase,
} from '../../offline/database/database.js';
import { damagePhrase } from '../../offline/database/verify-file.js';
import { type LogVerdict, verifyLog } from '../../offline/logs/verify-log.js';
import { isMemberFileError } from '../../offline/members/member-file-error.js';
import { outdatedPhrase } from '../../offline/members/outdated-database.js';
import type { AlarmKind, DirectoryFacts, MemberFacts } from '../facts.js';
import { hex } from './examined-server.js';
import { knownMembers } from './known-members.js';

type Progress = (done: number, total: number) => void;

/** Reads the data directory of a stopped member. Changes nothing. */
export async function examineDirectory(
  fs: Fs,
  path: string,
  onProgress?: Progress,
): Promise<DirectoryFacts> {
  const member = join(path, 'member');
  const file = await attempt(() => databasePath(fs, path));
  const snap = join(member, 'snap');
  const has = async (name: string) => (await fs.stat(join(snap, name))) !== undefined;
  // A repair that was interrupted leaves no database.
  const isInRepair = file instanceof Error && (await has(REPAIRS));
  const isOwn =
    typeof file === 'string' ? file.endsWith('.lmdb') : isInRepair || (await has('db.lmdb-lock'));
  const hasMember = (await fs.stat(member)) !== undefined;
  const isInUse =
    (hasMember && (await isDirectoryLocked(member))) ||
    (typeof file === 'string' && (await isFileLocked(file)));
  const base = {
    path,
    program: isOwn ? 'etcdkit' : 'etcd',
    isInUse,
    freeBytes: await fs.availableBytes?.(path),
  } as const;
  const nothing = {
    memberId: '',
    clusterId: '',
    self: undefined,
    members: [],
    isRemoved: false,
    alarms: [],
  };
  if (isInUse) return { ...base, ...nothing, damage: [] };

  const log = await attempt(() => verifyLog(fs, path, onProgress));
  const database = file instanceof Error ? file : await readState(fs, file, onProgress);
  const isDamaged =
    database instanceof Error && !(isOwn && !isInRepair && (await isRebuilt(fs, file, log)));
  const damage = [...logDamage(log), ...(isDamaged ? [database.message] : [])];
  if (log instanceof Error) return { ...base, ...nothing, damage };
  const { memberId, clusterId } = log.identity;
  const known = await attempt(() => knownMembers(fs, path));
  const state = database instanceof Error ? undefined : database;
  const logged = known instanceof Error ? undefined : known;
  const repairs = (await recentRepairs(fs, snap, Date.now())).length;
  const isFailing = state === undefined && repairs >= MAX_REPAIRS;
  if (isFailing)
    damage.push(
      `it was repaired ${repairs} times within a day: the disk or the memory is probably failing`,
    );
  const self = logged?.byId.get(memberId);
  return {
    ...base,
    memberId: hex(memberId),
    clusterId: clusterId === 0n ? '' : hex(clusterId),
    self: self && memberFacts(self),
    members: state?.members ?? logged?.current.map(memberFacts) ?? [],
    isRemoved: state?.removed.includes(hex(memberId)) ?? false,
    alarms: state?.alarms ?? [],
    damage,
    isRepairable: isOwn && state === undefined && logDamage(log).length === 0 && !isFailing,
  };
}

/** Whether the database is missing or empty, and a start would fill it from the log. */
async function isRebuilt(fs: Fs, file: string | Error, log: LogVerdict | Error): Promise<boolean> {
  if (log instanceof Error) return false;
  const isWhole = log.snapshots?.length === 0 && log.extent.firstIndex === 1;
  if (file instanceof Error) return isWhole && file.cause instanceof DatabaseNotFoundError;
  return isWhole && (await fs.stat(file))?.size === 0;
}

function logDamage(log: LogVerdict | Error): string[] {
  if (log instanceof Error) return [log.message];
  const { damage, problems } = log;
  if (damage === undefined) return [...problems];
  return [`the log is damaged in ${damage.file} at offset ${damage.offset}: ${damage.reason}`];
}

interface MemberState {
  readonly members: readonly MemberFacts[];
  /** Ids of the members that were removed from the cluster. */
  readonly removed: readonly string[];
  readonly alarms: readonly AlarmKind[];
}

/** Checks the whole database, and reads what it says about the cluster. */
async function readState(
  fs: Fs,
  file: string,
  onProgress: Progress | undefined,
): Promise<MemberState | Error> {
  return attempt(async () => {
    const damage = (await damagePhrase(fs, file, onProgress)) ?? (await outdatedPhrase(fs, file));
    if (damage !== undefined) return new Error(`the database ${file} ${damage}`);
    return readDatabase(fs, file, async (database) => ({
      members: (await rows(database, 'members')).map(([, value]) =>
        memberFacts(decodeMember(value.toString())),
      ),
      removed: (await rows(database, 'members_removed')).map(([key]) => key.toString('latin1')),
      alarms: (await rows(database, 'alarm')).flatMap(([key]) => alarmKind(key)),
    }));
  });
}

async function rows(database: Database, name: string): Promise<(readonly [Buffer, Buffer])[]> {
  const all: (readonly [Buffer, Buffer])[] = [];
  for await (const batch of (await findBucket(database, name))?.rows() ?? []) all.push(...batch);
  return all;
}

/** Decodes the kind of an alarm from a row key, which is where alarms are stored. */
function alarmKind(key: Buffer): AlarmKind[] {
  const { alarm } = AlarmMember.decode(key);
  if (alarm === AlarmType.NOSPACE) return ['NOSPACE'];
  return alarm === AlarmType.CORRUPT ? ['CORRUPT'] : [];
}

function memberFacts({ id, name, peerUrls, clientUrls, isLearner }: Member): MemberFacts {
  return { id: hex(id), name, peerUrls, clientUrls, isLearner };
}

/** Returns the result of `work`. An error about the member's files is returned, not thrown. */
async function attempt<T>(work: () => Promise<T>): Promise<T | Error> {
  try {
    return await work();
  } catch (error) {
    if (!isMemberFileError(error)) throw error;
    return new Error(errorMessage(error), { cause: error });
  }
}
