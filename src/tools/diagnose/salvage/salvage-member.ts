import { dirname, isAbsolute, join, relative, sep } from 'node:path';
import { CleanupStack } from '../../../base/cleanup-stack.js';
import { humanizeBytes } from '../../../base/go-format.js';
import { silentLogger } from '../../../base/logger.js';
import { type OperationOptions, runStep } from '../../../base/operation.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { missingDirectories } from '../../../base/platform/files/paths.js';
import { publishFile } from '../../../base/platform/files/whole-file.js';
import { acquireDirectoryLock } from '../../../base/platform/locks/directory-lock.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import { identities } from '../../../member/bootstrap/new-member.js';
import { encodeMember, formatId, type Member } from '../../../member/membership/member.js';
import { appendHash } from '../../../storage/snap/snapshot-checksum.js';
import { restoreError } from '../../backup/restore/data-directories.js';
import { safeRevisionBump } from '../../backup/revision-bump.js';
import { type AlarmName, storedAlarms } from '../../files/database/stored-alarms.js';
import { RestoreTarget } from '../../files/snapshot-restore/restore-target.js';
import {
  type RestoredCluster,
  restoreSnapshot,
} from '../../files/snapshot-restore/snapshot-restore.js';
import { walDirectoryOf } from '../../logs/log-directory.js';
import { type Examination, withExamination } from '../../replay/examination/examine-member.js';
import { type MemberPlace, memberFiles } from '../../replay/examination/member-files.js';
import type { Loss } from './losses.js';
import { buildNewestState, type NewestState } from './newest-state.js';
import { type Bases, findBases } from './sound-bases.js';

/** A restore takes a directory for empty although it has one with this ending. */
const SCRATCH_SUFFIX = '.salvage.restore.tmp';
/** The member of a result, if the files do not tell who wrote them. These are etcd's defaults. */
const DEFAULT_MEMBER = { name: 'default', peerUrls: ['http://localhost:2380'], clientUrls: [] };

export type SalvageFormat = 'etcd' | 'etcdkit' | 'snapshot';

export interface SalvageOptions extends MemberPlace, OperationOptions {
  readonly fs: Fs;
  /** The data directory or snapshot file to create. */
  readonly to: string;
  readonly format: SalvageFormat;
  /** An older snapshot or database of the same cluster, and what the user calls it. */
  readonly backup?: { readonly path: string; readonly name: string } | undefined;
}

export interface SalvageReport extends Omit<NewestState, 'path' | 'losses'> {
  /** Every key whose last change is at or before this revision is right, unless it is uncertain. */
  readonly exactRevision: number;
  /** The revision at which the result starts. It is raised if changes may be lost. */
  readonly startRevision: number;
  /** Empty if the result is exact. */
  readonly losses: readonly Loss[];
  /** Sorted. */
  readonly uncertainKeys: readonly Buffer[];
  readonly unused: readonly string[];
  /** The only member of the result. */
  readonly member: Pick<Member, 'name' | 'peerUrls' | 'clientUrls'>;
  /** The other members of the old cluster; all of them if the files do not tell which one this is. */
  readonly peers: readonly Member[];
  /** The program that last used the source. */
  readonly program: 'etcd' | 'etcdkit';
  readonly alarms: readonly AlarmName[];
}

/**
 * Builds the newest state that the files of a stopped member support, as a cluster of one or as a
 * snapshot. The result is complete or absent, and the member's files are only read.
 * @throws ToolError
 */
export async function salvageMember(options: SalvageOptions): Promise<SalvageReport> {
  try {
    return await salvage(options);
  } catch (error) {
    throw restoreError(error);
  }
}

async function salvage(options: SalvageOptions): Promise<SalvageReport> {
  const { fs, signal, backup } = options;
  await requireUsablePaths(options);
  const cleanups = new CleanupStack();
  try {
    const scratch = await scratchDirectory(options, cleanups);
    const { examination, unused, state } = await runStep('salvaging', options, (onProgress) =>
      withExamination(fs, options, onProgress, async (examination, log) => {
        const shared = { fs, examination, log, onProgress };
        const bases = await findBases({ ...shared, backup });
        await requireSpace(options, scratch, bases);
        const state = await buildNewestState({ ...shared, bases, scratch, signal });
        return { examination, unused: bases.unused, state };
      }),
    );
    const { path, losses, revision, keys, used, uncheckedRevision } = state;
    const { self, members, files } = examination;
    const bump = losses.hasLostChanges ? safeRevisionBump(lastIndexOf(examination), 0) : 0;
    const member = self === undefined || self.peerUrls.length === 0 ? DEFAULT_MEMBER : self;
    await writeResult(options, path, scratch, clusterOf(examination, member), bump);
    return {
      revision,
      keys,
      used,
      uncheckedRevision,
      exactRevision: Math.min(losses.exactRevision, revision),
      startRevision: revision + bump,
      losses: losses.all,
      uncertainKeys: [...losses.uncertainKeys].sort().map((key) => Buffer.from(key, 'latin1')),
      unused,
      member,
      peers: members.filter(({ id }) => id !== self?.id),
      program: files.program,
      alarms: await storedAlarms(fs, path),
    };
  } finally {
    await cleanups.unwind();
  }
}

/** No entry makes more than one revision, so this bounds the revisions that known entries made. */
function lastIndexOf({ log, database }: Examination): number {
  return log instanceof Error ? (database?.position?.appliedIndex ?? 0) : log.outline.lastIndex;
}

async function requireUsablePaths(options: SalvageOptions): Promise<void> {
  const { fs, dataDirectory, to, format } = options;
  if ((await fs.stat(join(dataDirectory, 'member')))?.isDirectory !== true) {
    const message = `${dataDirectory} is not the data directory of a member: it has no directory "member"`;
    throw new ToolError('invalid-argument', message);
  }
  const { isInUse, walDirectory, hasOwnWalDirectory, hasWalDirectory } = await memberFiles(
    fs,
    options,
  );
  if (hasOwnWalDirectory && !hasWalDirectory) {
    throw new ToolError('invalid-argument', `--wal-dir ${walDirectory}: no such directory`);
  }
  if (isInUse) {
    const hint = 'stop it, or save its state with `etcdkit snapshot save`';
    throw new ToolError('failed', `a server is using ${dataDirectory}`, { hint });
  }
  for (const source of [dataDirectory, walDirectory]) {
    const below = relative(source, to);
    if (below === '..' || below.startsWith(`..${sep}`) || isAbsolute(below)) continue;
    throw new ToolError(
      'invalid-argument',
      `--to must be outside ${source}, which is never changed`,
    );
  }
  if (format !== 'snapshot') await RestoreTarget.check(fs, to, walDirectoryOf(to));
  else if ((await fs.stat(to)) !== undefined) throw new ToolError('failed', `${to} exists`);
}

/** Refuses a disk that cannot even hold the rows twice: once to work on, and once in the result. */
async function requireSpace({ fs, to }: SalvageOptions, scratch: string, { sound }: Bases) {
  const { verdict } = sound?.examined ?? {};
  const buckets = verdict?.isSound === true ? verdict.checked.buckets : [];
  const needed = 2 * buckets.reduce((sum, { bytes }) => sum + bytes, 0);
  const free = (await fs.availableBytes?.(scratch)) ?? needed;
  if (free >= needed) return;
  const sizes = `${humanizeBytes(free)} are free, and at least ${humanizeBytes(needed)} are needed`;
  throw new ToolError('failed', `the disk of ${to} is too full: ${sizes}`);
}

/** Makes a directory on the disk of the result. An empty target may be a mounted volume. */
async function scratchDirectory({ fs, to }: SalvageOptions, cleanups: CleanupStack) {
  const exists = (await fs.stat(to)) !== undefined;
  const root = exists ? join(to, SCRATCH_SUFFIX) : `${join(to, '.')}${SCRATCH_SUFFIX}`;
  const top = (await missingDirectories(fs, dirname(root))).at(-1);
  if (top) cleanups.add(async () => fs.giveToOwner?.(dirname(top), [top], true));
  await fs.makeDirectory(root, { recursive: true, mode: 0o700 });
  const lock = await acquireDirectoryLock(root);
  cleanups.add(() => fs.removeTree(root));
  cleanups.add(() => lock.release());
  const scratch = join(root, 'work');
  // A run that was killed has left its files.
  await fs.removeTree(scratch);
  await fs.makeDirectory(scratch, { mode: 0o700 });
  return scratch;
}

/**
 * A member that was alone keeps its ids. Any other gets new ones, so that members of the old cluster
 * do not take it for their peer.
 */
function clusterOf(
  { log, self, members }: Examination,
  { name, peerUrls }: SalvageReport['member'],
): RestoredCluster {
  const { memberId = 0n, clusterId = 0n } = log instanceof Error ? {} : log.outline.identity;
  if (self !== undefined && members.length === 1 && members[0]?.id === memberId) {
    const context = Buffer.from(encodeMember({ ...self, clientUrls: [] }));
    return { memberId, clusterId, peers: [{ id: memberId, peerUrls, context }] };
  }
  const token = `salvaged-${formatId(clusterId)}`;
  return identities({ name, peerUrls: new Map([[name, peerUrls]]), token });
}

async function writeResult(
  options: SalvageOptions,
  path: string,
  scratch: string,
  cluster: RestoredCluster,
  bump: number,
): Promise<void> {
  const { fs, to, format, signal } = options;
  const dataDirectory = format === 'snapshot' ? join(scratch, 'restored') : to;
  await runStep(`writing ${to}`, options, (onProgress) =>
    restoreSnapshot({
      fs,
      clock: nodeClock,
      logger: silentLogger,
      path,
      dataDirectory,
      walDirectory: walDirectoryOf(dataDirectory),
      cluster,
      format: format === 'etcdkit' ? 'etcdkit' : 'etcd',
      skipsHashCheck: true,
      bumpRevision: BigInt(bump),
      initialMemoryMapBytes: 0n,
      takeDirectory: acquireDirectoryLock,
      onProgress,
      signal,
    }),
  );
  if (format !== 'snapshot') return;
  const database = join(dataDirectory, 'member', 'snap', 'db');
  await appendHash(fs, database);
  await publishFile(fs, database, to, { isNew: true });
}
