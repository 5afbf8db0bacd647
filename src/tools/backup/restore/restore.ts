import { resolve } from 'node:path';
import { etcdkitLine } from '../../../base/command-variables.js';
import { isErrno } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { RestoreWords } from '../../../base/recovery-target.js';
import { requireNoShortfall, type Shortfall } from '../../../base/shortfall.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import { type AlarmName, alarmWarnings, storedAlarms } from '../../files/database/stored-alarms.js';
import { recordedMismatch } from '../../files/members/recorded-mismatch.js';
import {
  type DirectoryOptions,
  type MemberTarget,
  restoreCluster,
  restoreError,
  restoreMember,
} from '../../files/snapshot-restore/data-directories.js';
import { unpackingPrefix } from '../../files/snapshot-restore/restore-target.js';
import { snapshotFileOf } from '../../files/snapshot-restore/snapshot-file.js';
import { lagOf, lagText } from '../../replay/examination/database-lag.js';
import { doubtText } from '../doubt.js';
import { endsWithBump, hasKubernetesData } from '../kubernetes-data.js';
import { v2Warning } from '../manifest.js';
import { fitQuota } from './fit-quota.js';
import { KnownMembers, requireCurrentMembers } from './known-members.js';
import { kubernetesBump, needsBump } from './kubernetes-bump.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';

/** The snapshot or database to restore. */
export interface RestoreInput extends Pick<DirectoryOptions, 'path' | 'isDisposable'> {
  /** What the user calls it, if `path` is a temporary copy. */
  readonly name?: string | undefined;
  /** Set if the file was unpacked from a backup. */
  readonly backup: RecoveredSnapshot | undefined;
}

export interface OneMember extends MemberTarget {
  readonly kind: 'member';
  /**
   * Set if the peer URLs and the cluster are only defaults. Those that the snapshot records then
   * replace them; see {@link KnownMembers.choose}.
   */
  readonly fromSnapshot: { readonly isNamed: boolean; readonly words: RestoreWords } | undefined;
}

interface AllMembers {
  readonly kind: 'all-members';
  /** Gets a data directory for each member. */
  readonly parent: string;
  /** Default: the members that the snapshot records. */
  readonly initialCluster: string | undefined;
}

/** The input must be a temporary file, because it is changed in place. */
export interface SnapshotDestination {
  readonly kind: 'snapshot';
  write(chunks: AsyncIterable<Uint8Array>): Promise<void>;
}

export type RestoreDestination = OneMember | AllMembers | SnapshotDestination;

export interface RestoreOptions
  extends Omit<DirectoryOptions, 'path' | 'isDisposable' | 'signal' | 'verify'> {
  /** Whether the log and the database of a new directory are compared afterwards. */
  readonly verifies?: boolean | undefined;
  /**
   * Runs the step that creates data directories, and gives it an abort signal. Only that step has
   * to undo its work, so during the others the caller may end the process at once.
   */
  readonly abortable: <T>(step: (signal: AbortSignal) => Promise<T>) => Promise<T>;
  /**
   * When the restore chooses a bump itself, if `bumpRevision` is 0. `as-etcd` never does, but warns
   * of Kubernetes' data. `never` is for a user who has asked for no bump.
   */
  readonly bumps: 'always' | 'for-kubernetes' | 'as-etcd' | 'never';
  /** Whether a state is restored although it may have had other users than its full backup. */
  readonly allowsOtherUsers?: boolean | undefined;
  readonly decryptionKeys?: (() => Promise<DecryptionKeys>) | undefined;
  readonly onNotice: (text: string) => void;
}

export interface RestoredData {
  readonly members: readonly MemberTarget[];
  /** The alarms that the restored cluster starts with. */
  readonly alarms: readonly AlarmName[];
  readonly bumpRevision: bigint;
  /** What the restored data lacks, or why it may be wrong. */
  readonly shortfalls: readonly Shortfall[];
}

/**
 * Restores a snapshot to data directories or to a new snapshot file, and warns of anything in the
 * restored data that needs attention before a cluster starts on it.
 * @throws ToolError, ErrnoException
 */
export async function restore(
  input: RestoreInput,
  destination: RestoreDestination,
  given: RestoreOptions,
): Promise<RestoredData> {
  const { path, backup, isDisposable } = input;
  // Whoever turns authentication off has given up the state's users.
  if (!given.allowsOtherUsers && !given.disablesAuth)
    requireNoShortfall(backup?.usersShortfalls ?? [], 'nothing was restored');
  const target =
    destination.kind === 'member' ? await withRecordedMembers(input, destination) : undefined;
  const bumpRevision = await bumpOf(input, target?.member, given);
  const verify = async (member: MemberTarget): Promise<void> => {
    const { verifyDirectory } = await import('./verify-directory.js');
    await verifyDirectory(member, given.logger);
  };
  const options = { ...given, bumpRevision, verify: given.verifies ? verify : undefined };
  const result = { bumpRevision, shortfalls: shortfallsOf(backup) };
  if (backup !== undefined) await prepareBackup(backup, options);

  if (destination.kind === 'snapshot') {
    await destination.write(await snapshotFileOf(path, options));
    return { ...result, members: [], alarms: await warnOfAlarms(path, options) };
  }

  const members =
    destination.kind === 'member'
      ? await createMember(input, target?.member ?? destination, options)
      : await createAllMembers(input, destination, options);
  if (options.disablesAuth) {
    options.onNotice(
      'Warning: authentication is off in the restored data, so every client that can connect may read and write all keys. Once the cluster is running, run "etcdkit user passwd root" and "etcdkit auth enable".',
    );
  }
  // A disposable snapshot may have been moved, so the checks read the new directory.
  const restored = members[0]?.directory ?? path;
  const alarms = await warnOfAlarms(restored, options);
  if (target?.notice !== undefined) options.onNotice(target.notice);
  if (options.bumps === 'as-etcd') await warnOfMissingBump(restored, options);
  if (isDisposable) return { ...result, members, alarms };
  await warnOfLaterChanges(input, options);
  const hint = 'the restored data has the same damage; "etcdkit salvage" repairs what it can';
  const damage = (await recordedMismatch(nodeFs, path, input.name)).map((at) => ({ ...at, hint }));
  return { members, alarms, bumpRevision, shortfalls: [...result.shortfalls, ...damage] };
}

async function bumpOf(
  { path, backup }: RestoreInput,
  member: MemberTarget | undefined,
  { bumps, bumpRevision, decryptionKeys }: RestoreOptions,
): Promise<bigint> {
  if (bumpRevision > 0n) return bumpRevision;
  if (bumps !== 'always' && !(bumps === 'for-kubernetes' && (await needsBump(path)))) return 0n;
  const hasOthers = member?.initialCluster
    .split(',')
    .some((at) => !at.startsWith(`${member.name}=`));
  return kubernetesBump(backup, hasOthers ? member?.peerUrls : undefined, decryptionKeys);
}

/** These do not stop the restore: no other backup of this state may exist. */
function shortfallsOf(backup: RecoveredSnapshot | undefined): Shortfall[] {
  const manifest = backup?.manifest;
  if (manifest === undefined) return [];
  const found: Shortfall[] = [];
  if (manifest.doubt !== undefined)
    found.push({ kind: 'doubtful-data', text: doubtText(manifest) });
  const omitted = v2Warning(manifest);
  if (omitted !== undefined) found.push({ kind: 'left-out', text: omitted });
  return found;
}

/**
 * The changes that were added to a full backup can make it too large for the cluster's quota, in
 * which case earlier revisions are dropped. They cover only keys, so users and roles may be stale.
 */
async function prepareBackup(
  backup: RecoveredSnapshot,
  { onNotice }: RestoreOptions,
): Promise<void> {
  const notice = await fitQuota(nodeFs, backup);
  if (notice !== undefined) onNotice(notice);
  for (const { text } of backup.usersShortfalls) onNotice(`Warning: ${text}, so check them.`);
}

async function createMember(
  { path, isDisposable }: RestoreInput,
  member: MemberTarget,
  options: RestoreOptions,
): Promise<readonly MemberTarget[]> {
  await options.abortable((signal) =>
    restoreMember(member, { ...options, path, isDisposable, signal }),
  );
  return [member];
}

async function createAllMembers(
  { path, backup }: RestoreInput,
  { parent, initialCluster }: AllMembers,
  options: RestoreOptions,
): Promise<readonly MemberTarget[]> {
  if (initialCluster === undefined) await requireCurrentMembers(backup);
  return options.abortable((signal) =>
    restoreCluster(parent, initialCluster, { ...options, path, signal }),
  );
}

/** Applies {@link OneMember.fromSnapshot}. The notice is for after the restore. */
async function withRecordedMembers(
  { path, backup }: RestoreInput,
  member: OneMember,
): Promise<{ readonly member: MemberTarget; readonly notice?: string | undefined }> {
  if (member.fromSnapshot === undefined) return { member };
  const { isNamed, words } = member.fromSnapshot;
  const known = await KnownMembers.of(path).catch((error: unknown) => {
    // The restore reports a missing file next, in etcd's words.
    if (!isErrno(error, 'ENOENT')) throw restoreError(error);
  });
  const recorded = known?.choose(isNamed ? member.name : undefined, words, backup);
  if (!known || recorded === undefined) return { member };
  await requireCurrentMembers(backup, recorded, isNamed);
  return { member: { ...member, ...recorded }, notice: known.othersNotice(recorded.name, backup) };
}

async function warnOfAlarms(
  path: string,
  { onNotice }: RestoreOptions,
): Promise<readonly AlarmName[]> {
  const alarms = await storedAlarms(nodeFs, path);
  if (alarms.length > 0) onNotice(alarmWarnings(alarms).trimEnd());
  return alarms;
}

async function warnOfMissingBump(path: string, options: RestoreOptions): Promise<void> {
  if ((await endsWithBump(nodeFs, path)) || !(await hasKubernetesData(nodeFs, path))) return;
  options.onNotice(
    `Warning: this is Kubernetes data, and its revision was not bumped, so controllers and kubelets may keep stale caches. For a live cluster, restore with --bump-revision=1000000000 --mark-compacted.`,
  );
}

/** A database that is taken from a member's data directory may lag behind the WAL there. */
async function warnOfLaterChanges(
  { path, name }: RestoreInput,
  { onNotice }: RestoreOptions,
): Promise<void> {
  const lag = await lagOf(nodeFs, path);
  if (lag === undefined) return;
  const { appliedIndex, lastIndex } = lag;
  const isNamed = resolve(lag.dataDirectory) === resolve(path);
  const directory = isNamed ? (name ?? path) : lag.dataDirectory;
  onNotice(
    lastIndex === undefined
      ? `Warning: ${lagText(lag, { path, name, readsWal: false })}`
      : `Warning: the restored database lacks later changes: it ends at entry ${appliedIndex}, and its member has entries up to ${lastIndex}. To get those too, run "${etcdkitLine(['salvage', directory, '--to', 'NEW_DATA_DIR'])}" instead.`,
  );
}

/**
 * Returns the start of the path of a temporary directory into which a compressed or encrypted
 * snapshot should be unpacked. It is on the file system of the new data directory, so that
 * the restore can move the snapshot there instead of copying it. Returns undefined if the
 * snapshot cannot be moved, because it has to be converted to etcdkit's format.
 */
export async function keptPrefixFor(
  directory: string,
  { format }: RestoreOptions,
): Promise<string | undefined> {
  return format === 'etcd' ? unpackingPrefix(nodeFs, directory) : undefined;
}
