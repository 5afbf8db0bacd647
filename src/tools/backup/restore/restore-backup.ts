import { resolve } from 'node:path';
import { goErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { isPresent } from '../../../base/platform/files/path-kinds.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { shellWord } from '../../../base/shell-word.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { hasMember } from '../../files/snapshot-restore/restore-target.js';
import { type AtRestKeys, untriedKeyNotes } from '../../nodes/at-rest-keys.js';
import { expiryText } from '../../nodes/certificate-dates.js';
import { type Readiness, readinessOf } from '../../nodes/readiness.js';
import { closingSteps } from './closing-steps.js';
import { sameStateFlags } from './known-members.js';
import { requireLostQuorum } from './living-cluster.js';
import { controlPlaneHere, type NodeRequest, planNode } from './node-plan.js';
import {
  type FinishedRestore,
  filesCommand,
  podSteps,
  renewalSteps,
  type StepOptions,
} from './node-steps.js';
import { type PodMember, podMemberIn, requireSameName } from './pod-member.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';
import { keptPrefixFor, type RestoredData, type RestoreOptions, restore } from './restore.js';
import { restoreFiles } from './restore-files.js';
import type { FilesOfNode } from './stored-files.js';

const API_SERVER_FILE = /\/(pki\/sa\.key|kube-apiserver\.yaml)$/;

export interface RestoreRequest extends NodeRequest, StepOptions {
  /** Whether the revision is bumped even if the data does not look like that of Kubernetes. */
  readonly isForKubernetes: boolean;
  /** Whether a node is restored even if its peers have a quorum. */
  readonly replacesCluster: boolean;
}

/**
 * Unpacks the chosen state, at `keptPrefix` if that is given, and runs `work` with it. The caller
 * supplies this, because pipes and temporary files are the job of `sources/`, a higher layer.
 */
export type WithBackup<Source = { readonly name: string; readonly isDisposable: boolean }> = <T>(
  keptPrefix: string | undefined,
  work: (backup: RecoveredSnapshot, source: Source) => Promise<T>,
) => Promise<T>;

export interface RestoredBackup extends RestoredData {
  readonly kind: 'restored';
  /** The revision of the keys; undefined if the snapshot has no manifest. */
  readonly revision: number | undefined;
  /** The flags that choose the same state again, unless the user has named a backup. */
  readonly stateFlags: string | undefined;
  readonly node: RestoredNode | undefined;
}

export type RestoreResult = RestoredBackup | { readonly kind: 'kept'; readonly directory: string };

/** What a restore has done for a node beyond its data. */
export interface RestoredNode {
  /** The files that were written, below `root`. */
  readonly files: (FilesOfNode & { readonly root: string }) | undefined;
  readonly atRest: AtRestKeys;
  /** What is left to do, if the member was taken from a static pod. */
  readonly steps: readonly string[] | undefined;
  /** What is left to do after those, or after the steps of any other restore. */
  readonly lastSteps: readonly string[];
  /** Undefined if the files that the node will have are not known. */
  readonly readiness: Readiness | undefined;
  /** Set if the node is known to lack something. */
  readonly shortfall: Shortfall | undefined;
}

/**
 * Restores a backup: plans the node, writes the data, and then puts the included files back.
 * @throws ToolError, and the errors that `backupError` translates
 */
export async function restoreBackup(
  withBackup: WithBackup,
  request: RestoreRequest,
  options: RestoreOptions,
): Promise<RestoreResult> {
  const { explicit, staticPods, thisNode } = request;
  const isKept = async (directory: string): Promise<boolean> =>
    request.keepsMember && hasMember(nodeFs, directory);
  const localMember = staticPods ? await podMemberIn(thisNode, staticPods) : undefined;
  if (localMember !== undefined) requireSameName(localMember, explicit);
  const directory = knownDirectory(request, localMember);
  if (directory !== undefined && (await isKept(directory))) return { kind: 'kept', directory };

  const keptPrefix = directory && (await keptPrefixFor(directory, options));
  return withBackup(keptPrefix, async (backup, { name: location, isDisposable }) => {
    const plan = await planNode(backup, request, localMember);
    const destination = plan?.pod?.destination ?? request.destination;
    // The directory may have become known only now, from a manifest in the backup.
    if (destination?.kind === 'member' && (await isKept(destination.directory)))
      return { kind: 'kept', directory: destination.directory };
    if (plan?.pod !== undefined) {
      // This comes first, because the advice for an old member is to stop it and move its data away.
      const doubt = request.replacesCluster
        ? undefined
        : await requireLostQuorum(plan.pod, backup, plan.files?.tree, options.bumpRevision);
      await requireNoOldMember(plan.pod.destination.directory);
      if (doubt !== undefined) request.onWarning(doubt);
    }

    const token = explicit.token ?? (plan?.pod?.member.token || options.token);
    const bumps = request.isForKubernetes ? 'always' : options.bumps;
    const { decryptionKeys } = request;
    const input = { path: backup.path, backup, isDisposable };
    const data: RestoredData = destination
      ? await restore(input, destination, { ...options, token, bumps, decryptionKeys })
      : { members: [], alarms: [], bumpRevision: options.bumpRevision, shortfalls: [] };
    const { bumpRevision } = data;
    const finished = plan && { ...request, ...plan, backup, location, bumpRevision };
    const node = finished && (await restoreNode(finished, request.filesRoot));
    const shortfalls = data.shortfalls.concat(node?.shortfall ?? []);
    const state = { revision: backup.revision, stateFlags: sameStateFlags(backup) };
    return { kind: 'restored', ...data, ...state, shortfalls, node };
  });
}

/** @throws ToolError with the steps for a static pod, which restarts if it is only killed */
async function requireNoOldMember(directory: string): Promise<void> {
  if (!(await hasMember(nodeFs, directory))) return;
  const hint =
    'to replace it, move the manifests out of their directory, wait until etcd has stopped, and move the old data away\nif a restore was interrupted after the data, repeat it with --files-to / in place of --with-files';
  throw new ToolError('failed', `${shellWord(directory)} already has a member`, { hint });
}

/** Returns the data directory of a single member, unless only the backup can tell which it is. */
function knownDirectory(request: NodeRequest, local: PodMember | undefined): string | undefined {
  const { destination, staticPods, explicit } = request;
  if (staticPods !== undefined) return explicit.directory ?? local?.directory;
  return destination?.kind === 'member' ? destination.directory : undefined;
}

/** Writes the included files below `root`, if they are wanted, and works out what is left to do. */
async function restoreNode(finished: FinishedRestore, root?: string): Promise<RestoredNode> {
  const { pod, atRest, onWarning } = finished;
  const files = finished.files && root !== undefined ? { ...finished.files, root } : undefined;
  if (files !== undefined) {
    const warnings = await restoreFiles(files, files.root).catch((cause: unknown) => {
      const hint = `correct that, and restore the remaining files with:\n  ${filesCommand(finished, files.archive.node, files.root)}`;
      throw new ToolError('io', shownText(goErrorText(cause)), { cause, hint });
    });
    for (const warning of warnings) onWarning(warning);
  }
  for (const note of untriedKeyNotes(atRest)) onWarning(note);
  const here = pod?.isLocal ? await controlPlaneHere(pod.member.manifest) : undefined;
  const [lack] = here?.problems ?? [];
  if (lack !== undefined) onWarning(`the static pods may not start: ${shownText(lack)}`);

  const isInPlace = root !== undefined && resolve(root) === resolve('/');
  const { tree, node } = files ?? here ?? finished.files ?? {};
  const isOnMachine = (path: string): boolean => isInPlace && isPresent(path);
  const readiness = tree && node && readinessOf(tree, node, nodeClock.wallMillis(), isOnMachine);
  const { expired = [], unchecked = [] } = readiness ?? {};
  for (const each of expired)
    onWarning(shownText(`${each.authority ? '' : 'the certificate in '}${expiryText(each)}`));
  for (const note of files ? unchecked : []) onWarning(shownText(note));

  const steps = pod && podSteps(pod, finished, lack !== undefined, expired);
  const lastSteps = [
    ...(pod === undefined ? renewalSteps(expired) : []),
    ...(pod !== undefined || isInPlace ? await closingSteps(finished) : []),
  ];
  const shortfall = shortfallOf(files, atRest, files && readiness);
  return { files, atRest, steps, lastSteps, readiness, shortfall };
}

function shortfallOf(
  files: FilesOfNode | undefined,
  atRest: AtRestKeys,
  readiness: Readiness | undefined,
): Shortfall | undefined {
  if (readiness !== undefined && readiness.failures.length > 0) {
    const lacks = [...readiness.failures.map(shownText), ...atRest.failures];
    const hint = 'the backup lacks that; copy it from another node, or write it again';
    return {
      kind: 'not-written',
      text: `the node does not start with the restored files: ${lacks.join('; ')}`,
      hint,
    };
  }
  if (files !== undefined && files.tokenFaults.length > 0) {
    const text = [...files.tokenFaults.map(shownText), ...atRest.failures].join('\n');
    return { kind: 'not-written', text, hint: 'another server may have the right token' };
  }
  if (atRest.failures.length > 0) {
    const hint =
      'the API server cannot read such values until its configuration has their key; --files-to DIR writes the files of the backup, if it includes any';
    return { kind: 'not-written', text: atRest.failures.join('\n'), hint };
  }
  // A node with etcd alone has no use for at-rest keys.
  const hasApiServer = files?.tree.files.some(({ path }) => API_SERVER_FILE.test(path));
  if (hasApiServer && atRest.unconfigured.length > 0)
    return {
      kind: 'not-written',
      text: `the restored files lack ${atRest.unconfigured.join(' and ')}`,
    };
  const text = 'some files are missing, because they could not be read when the backup was made';
  return files?.isComplete === false ? { kind: 'not-written', text } : undefined;
}
