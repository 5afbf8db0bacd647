import { dirname, isAbsolute, join, relative, sep } from 'node:path';
import { type KeyText, keyBytes } from '../../base/bytes.js';
import { CleanupStack } from '../../base/cleanup-stack.js';
import { silentLogger } from '../../base/logger.js';
import { type OperationOptions, runStep } from '../../base/operation.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { realPathOf } from '../../base/platform/files/ownership.js';
import { missingDirectories } from '../../base/platform/files/paths.js';
import { temporaryDirectory } from '../../base/platform/files/temporary-directory.js';
import { publishFile } from '../../base/platform/files/whole-file.js';
import { acquireDirectoryLock } from '../../base/platform/locks/directory-lock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Shortfall } from '../../base/shortfall.js';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import { makeDurableDirectory } from '../../member/bootstrap/directories.js';
import { identities } from '../../member/bootstrap/new-member.js';
import { encodeMember, formatId, type Member } from '../../member/membership/member.js';
import { LogContents } from '../../member/replay/state/log-contents.js';
import { walDirectoryOf } from '../../storage/offline/log-directory.js';
import { mergeLogs } from '../../storage/offline/merged-log.js';
import { appendHash } from '../../storage/snap/snapshot-checksum.js';
import { type AlarmName, storedAlarms } from '../files/database/stored-alarms.js';
import { restoreError } from '../files/snapshot-restore/data-directories.js';
import { RestoreTarget } from '../files/snapshot-restore/restore-target.js';
import { safeRevisionBump } from '../files/snapshot-restore/revision-bump.js';
import {
  type RestoredCluster,
  restoreSnapshot,
} from '../files/snapshot-restore/snapshot-restore.js';
import { requireOneHistory } from '../replay/examination/compare-members.js';
import { type DirectoryPlace, directoryPlace } from '../replay/examination/directory-place.js';
import { type OpenMember, withMembers } from '../replay/examination/examine-member.js';
import { lastIndexOf } from '../replay/examination/judge-evidence.js';
import { clusterOf } from '../replay/examination/log-end.js';
import { faultOfPlace, type MemberPlace, memberFiles } from '../replay/examination/member-files.js';
import type { Loss } from './context/losses.js';
import type { GivenBackup } from './copies/backup-copies.js';
import { type SalvagedState, salvageState } from './salvaged-state.js';

/*
 * The operation behind `etcdkit salvage`. It checks the paths, opens the members' files, lets
 * `salvaged-state.ts` build the best database that they support in a scratch directory, and
 * restores that database as a new cluster of one member, or as a snapshot.
 */

/**
 * The ending of the directory that a salvage locks. It may be inside the target, which must be empty
 * for a restore, and a restore overlooks names that end with `.restore.tmp`.
 */
const SCRATCH_SUFFIX = '.salvage.restore.tmp';
/** The member of a result, if the files do not tell who wrote them. These are etcd's defaults. */
const DEFAULT_MEMBER = { name: 'default', peerUrls: ['http://localhost:2380'], clientUrls: [] };
const MAY_BE_RAISED =
  'If the member was ever restored with --bump-revision, the revision may now be lower than one that clients have seen: restart them.';

export type SalvageFormat = 'etcd' | 'etcdkit' | 'snapshot';

export interface SalvageOptions extends MemberPlace, OperationOptions {
  readonly fs: Fs;
  /** Further members of the same cluster. */
  readonly others?: readonly MemberPlace[];
  /** The member that the result is for. Default: the first whose files tell who wrote them. */
  readonly name?: string | undefined;
  /** The data directory or snapshot file to create. */
  readonly to: string;
  readonly format: SalvageFormat;
  readonly backup?: GivenBackup | undefined;
}

export interface SalvageReport
  extends Omit<SalvagedState, 'view' | 'losses' | 'notes' | 'estimatedKeys' | 'isRevisionKnown'> {
  /**
   * The last revision before the first lost change, or the last of all if none is lost. Up to this
   * revision the history is right, except for the keys that `grades` calls doubtful or lost.
   */
  readonly exactRevision: number;
  /** The revision at which the result starts. It is raised if changes may be lost. */
  readonly startRevision: number;
  /** Empty if no loss was found. */
  readonly losses: readonly Loss[];
  /** The damage that was found, also if other sources make up for it. */
  readonly faults: readonly string[];
  /** The only member of the result. */
  readonly member: Pick<Member, 'name' | 'peerUrls' | 'clientUrls'>;
  /** What the user must check about the member and the revision. */
  readonly notes: readonly string[];
  /**
   * The old data directory of `member`, and what is needed to put the result in its place.
   * Undefined if that directory was not among the given ones.
   */
  readonly home: (MemberPlace & DirectoryPlace) | undefined;
  /** The old cluster's other members; all its members if the files do not tell whose they are. */
  readonly peers: readonly Member[];
  /** The program that last ran on the damaged member's directory. */
  readonly program: 'etcd' | 'etcdkit';
  readonly alarms: readonly AlarmName[];
}

/**
 * Builds the newest state that the files of stopped members support, as a cluster of one or as a
 * snapshot. The result is complete or absent, and their files are only read.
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
  const places = [options, ...(options.others ?? [])];
  for (const place of places) await requireUsablePaths(options, place);
  const cleanups = new CleanupStack();
  try {
    const scratch = await scratchDirectory(options, cleanups);
    const { state, identity, ...found } = await runStep('salvaging', options, (onProgress) =>
      withMembers(fs, places, onProgress, async (members) => {
        await requireOneHistory(members, 'give an older copy with --backup');
        const applied = members.map(({ database }) => database?.position?.appliedIndex ?? 0);
        const log = mergeLogs(
          members.flatMap(({ reader }) => reader ?? []),
          Math.max(...applied),
        );
        const cluster = clusterOf(members);
        const identity = identityOf(members, cluster, options.name);
        const faults = faultsOf(members);
        let scratchFiles = 0;
        const scratchPath = () => join(scratch, `state-${scratchFiles++}`);
        const remains = {
          fs,
          members,
          cluster,
          log,
          faults,
          scratchPath,
          cleanups,
          signal,
          onProgress,
        };
        const state = await salvageState(remains, backup, options.to);
        // If writes are lost, the result must start above every revision that a client has seen.
        // `missed` estimates how far above the salvaged revision that can be. An entry makes at
        // most one revision, so the last index is a bound. But an earlier restore with
        // `--bump-revision` may have raised the revision by any number. Without a database, the
        // only sign of that is a higher revision in a client's condition or compaction (`named`).
        const named = Math.max((await LogContents.of(log)).namedRevision - state.revision, 0);
        const missed = named + Math.max(...members.map(lastIndexOf));
        const mayBeRaised = !log?.outline.beginsEmpty && named === 0 && !state.isRevisionKnown;
        return { state, identity, missed, mayBeRaised, faults };
      }),
    );
    const { view, losses, estimatedKeys, isRevisionKnown: _, ...told } = state;
    const { member, own, program, peers } = identity;
    const bump = losses.hasLostChanges ? safeRevisionBump(found.missed) : 0;
    const alarms = await storedAlarms(fs, view.path);
    const place = places.find(({ dataDirectory }) => dataDirectory === own?.files.dataDirectory);
    const home = own && place && { ...place, ...(await directoryPlace(fs, own.files)) };
    await writeResult(options, state, scratch, identity.cluster, bump);
    return {
      ...told,
      ...{ member, home, program, peers, alarms },
      exactRevision: Math.min(losses.exactRevision, state.revision),
      startRevision: state.revision + bump,
      losses: losses.all,
      faults: [...new Set(found.faults)],
      notes: [
        ...state.notes,
        ...identity.notes,
        ...(found.mayBeRaised ? [MAY_BE_RAISED] : []),
        ...estimateNotes(estimatedKeys),
      ],
    };
  } finally {
    await cleanups.unwind();
  }
}

/**
 * Returns the damage that the examination of the members has found. A damaged `.snap` file that no
 * start needs is left out, because it is not why the user runs a salvage.
 */
function faultsOf(members: readonly OpenMember[]): string[] {
  return members.flatMap(({ findings, files }) =>
    findings
      .filter(({ kind, effect }) => kind !== 'snapshot-file' || effect !== 'none')
      .map(({ text }) => {
        const namesMember = members.length === 1 || text.includes(files.dataDirectory);
        return namesMember ? text : `in ${files.dataDirectory}, ${text}`;
      }),
  );
}

function estimateNotes([first, ...others]: readonly KeyText[]): string[] {
  if (first === undefined) return [];
  const keys = shownKey(keyBytes(first)) + (others.length > 0 ? ` and ${others.length} more` : '');
  return [
    `The log has the value of ${keys}, but the version and the creation revision may be wrong.`,
  ];
}

async function requireUsablePaths(
  { fs, to, format }: SalvageOptions,
  place: MemberPlace,
): Promise<void> {
  const { dataDirectory } = place;
  const fault = await faultOfPlace(fs, place);
  if (fault !== undefined) throw new ToolError('invalid-argument', fault);
  const { isInUse, walDirectory } = await memberFiles(fs, place);
  if (isInUse) {
    const hint = 'stop it, or save its state with `etcdkit snapshot save`';
    throw new ToolError('failed', `a server is using ${dataDirectory}`, { hint });
  }
  for (const source of [dataDirectory, walDirectory]) {
    const below = relative(await realPathOf(source), await realPathOf(to));
    if (below === '..' || below.startsWith(`..${sep}`) || isAbsolute(below)) continue;
    throw new ToolError(
      'invalid-argument',
      `--to must be outside ${source}, which is never changed`,
    );
  }
  if (format !== 'snapshot') await RestoreTarget.check(fs, to, walDirectoryOf(to));
  else if ((await fs.stat(to)) !== undefined) throw new ToolError('failed', `${to} exists`);
}

/**
 * Makes a scratch directory on the same disk as the result, and keeps out a second salvage.
 * If the target exists, it may be a mounted volume, so the scratch directory goes inside it.
 */
async function scratchDirectory({ fs, to }: SalvageOptions, cleanups: CleanupStack) {
  const exists = (await fs.stat(to)) !== undefined;
  const root = exists ? join(to, SCRATCH_SUFFIX) : `${join(to, '.')}${SCRATCH_SUFFIX}`;
  const top = (await missingDirectories(fs, dirname(root))).at(-1);
  if (top) cleanups.add(async () => fs.giveToOwner?.(dirname(top), [top], true));
  // The parents that this creates will also hold the result.
  await makeDurableDirectory(fs, root);
  const lock = await acquireDirectoryLock(root);
  cleanups.add(() => fs.removeTree(root));
  cleanups.add(() => lock.release());
  const scratch = await temporaryDirectory('.etcdkit-salvage-', { parent: dirname(root) });
  cleanups.add(() => scratch.remove());
  return scratch.path;
}

/**
 * Chooses the name, peer URLs and ids of the only member of the result. A member that was alone in
 * its cluster keeps its ids. Any other gets new ones, so that members of the old cluster do not
 * take it for their peer.
 * @param sources the members whose directories were given
 * @param members all members of the old cluster
 * @param wanted the name that the user has asked for
 */
function identityOf(
  sources: readonly OpenMember[],
  members: readonly Member[],
  wanted: string | undefined,
) {
  const told = sources.flatMap(({ self }) => (self?.peerUrls.length ? self : []));
  const self = wanted ? [...told, ...members].find(({ name }) => name === wanted) : told[0];
  const names = members.map(({ name }) => name).join(', ');
  if (wanted && self === undefined && members.length > 0) {
    throw new ToolError('invalid-argument', `the cluster has no member ${wanted}, only ${names}`);
  }
  const member = self ?? members[0] ?? { ...DEFAULT_MEMBER, name: wanted || DEFAULT_MEMBER.name };
  const { name, peerUrls } = member;
  const remedy =
    members.length > 0
      ? `For another one of ${names}, salvage again with --name`
      : 'Before others join, change it with "etcdkit member update ID --peer-urls=URL"';
  const note = `The files do not show which member wrote them. The result is ${name} with the peer URL ${peerUrls.join()}, which no flag of the server changes. ${remedy}.`;
  const own = sources.find((each) => each.self === self) ?? sources.find((each) => !each.self);
  const ids = sources.flatMap(({ reader }) => reader?.outline.identity ?? []);
  const { memberId = 0n, clusterId = 0n } = ids.find((each) => each.clusterId !== 0n) ?? {};
  const context = self && Buffer.from(encodeMember({ ...self, clientUrls: [] }));
  const cluster: RestoredCluster =
    context && members.length === 1 && members[0]?.id === memberId
      ? { memberId, clusterId, peers: [{ id: memberId, peerUrls, context }] }
      : identities({
          name,
          peerUrls: new Map([[name, peerUrls]]),
          token: `salvaged-${formatId(clusterId)}`,
        });
  const peers = members.filter(({ id }) => id !== self?.id);
  const program = (own ?? sources[0])?.files.program ?? 'etcd';
  return { member, own, program, cluster, peers, notes: self === undefined ? [note] : [] };
}

/** Restores the salvaged database to the target, with its revision raised by `bump`. */
async function writeResult(
  options: SalvageOptions,
  { view: { path }, losses, grades, confirmers, uncheckedRevision }: SalvagedState,
  scratch: string,
  cluster: RestoredCluster,
  bump: number,
): Promise<void> {
  const { fs, to, format, signal } = options;
  const dataDirectory = format === 'snapshot' ? join(scratch, 'restored') : to;
  const isProved =
    losses.all.length === 0 &&
    grades.unchecked.length === 0 &&
    uncheckedRevision === 0 &&
    confirmers.authentication !== undefined &&
    confirmers.leases !== undefined;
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
      importRecord: isProved ? { provedAfter: 0 } : undefined,
      isDisposable: true,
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

/** The report names each loss, and there may be thousands, so one shortfall stands for all. */
export function salvageShortfalls({ losses }: Pick<SalvageReport, 'losses'>): Shortfall[] {
  const [first] = losses;
  if (first === undefined) return [];
  const more = losses.length === 1 ? '' : `; the report has ${losses.length - 1} more`;
  return [{ kind: 'lost-data', text: `${first.text}${more}` }];
}
