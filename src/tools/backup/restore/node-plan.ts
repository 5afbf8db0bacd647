import { basename, dirname, resolve } from 'node:path';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { missingDirectories } from '../../../base/platform/files/paths.js';
import { TreeReader } from '../../../base/platform/files/read-tree.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { BackupKeyError, type DecryptionKeys } from '../../encryption/encryption-keys.js';
import { hasMember } from '../../files/snapshot-restore/restore-target.js';
import type { AtRestKeys } from '../../nodes/at-rest-keys.js';
import { addControlPlane } from '../../nodes/control-plane-files.js';
import type { NodeNeeds } from '../../nodes/needs/node-needs.js';
import { copiedNode } from '../../pods/copied-node.js';
import {
  KUBEADM_MANIFESTS,
  manifestsIn,
  type NodeFiles,
  storageSettingsIn,
} from '../../pods/node-layout.js';
import { ARCHIVE_LIMITS } from '../included/archive.js';
import { nodeName } from '../included/archive-name.js';
import { objectSamples } from '../kubernetes-data.js';
import { KnownMembers, requireCurrentMembers } from './known-members.js';
import {
  type ExplicitSettings,
  type PodMember,
  podMemberIn,
  serviceMemberIn,
  withPodSettings,
} from './pod-member.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';
import type { OneMember, RestoreDestination } from './restore.js';
import { chooseNode, requireRoomFor } from './restore-files.js';
import { type FilesOfNode, StoredFiles, storageSettingsAmong, tryKeysOn } from './stored-files.js';

/*
 * Works out what a restore does for a node beyond its data: which member its static pod runs, which
 * files return, and whether its API server will be able to decrypt the data. It writes nothing, so
 * that every refusal comes before the first change.
 */

export interface NodeRequest {
  /** Where the data goes. Undefined if only the included files are restored. */
  readonly destination: RestoreDestination | undefined;
  readonly explicit: ExplicitSettings;
  /** Whether a member that is already in the data directory is kept, instead of being an error. */
  readonly keepsMember: boolean;
  /** Only for a single member: the manifest that has its settings, or the directory of that file. */
  readonly staticPods: string | undefined;
  readonly thisNode: NodeFiles;
  /** The directory below which the included files are written. Undefined if they are not wanted. */
  readonly filesRoot: string | undefined;
  /** The node whose files are wanted. Default: that of the member, or this host. */
  readonly node: string | undefined;
  readonly decryptionKeys?: (() => Promise<DecryptionKeys>) | undefined;
  readonly onWarning: (warning: string) => void;
}

/** What this machine and the backups say about a node. */
interface NodeFacts {
  /** Set if the files are wanted, or were needed for the manifest. */
  readonly files: FilesOfNode | undefined;
  /** What the keys that the node will have make of the data. */
  readonly atRest: AtRestKeys;
  /** The nodes whose files the backups have. */
  readonly storedNodes: readonly string[];
}

export interface PodPlan {
  readonly member: PodMember;
  readonly destination: OneMember;
  /** Whether the machine still had the manifest, so that its control plane may be running. */
  readonly isLocal: boolean;
  /** The directories above the member's data and WAL that the restore has to create. */
  readonly newParents: readonly string[];
}

export interface NodePlan extends NodeFacts {
  /** Set if the member is taken from a static pod. */
  readonly pod: PodPlan | undefined;
}

/**
 * Returns undefined if the restore concerns neither a static pod nor included files.
 * @param localMember the member in this machine's manifest, if it still has one
 * @throws ToolError, and the errors of `StoredFiles.of`
 */
export async function planNode(
  snapshot: RecoveredSnapshot,
  request: NodeRequest,
  localMember: PodMember | undefined,
): Promise<NodePlan | undefined> {
  const { staticPods, filesRoot, explicit, onWarning } = request;
  if (staticPods === undefined && filesRoot === undefined) return undefined;
  const { member, ...facts } = await examineNode(snapshot, request, localMember);
  const started = facts.files && (await memberStartedBy(facts.files));
  let pod: PodPlan | undefined;
  if (member !== undefined && request.destination?.kind === 'member') {
    const destination = await withPodSettings(request.destination, member, explicit, snapshot.path);
    const hasService =
      member.unit !== undefined &&
      manifestsIn(request.thisNode, member.manifest).some(request.thisNode.isFile);
    const newParents = [
      ...(await missingDirectories(nodeFs, dirname(member.directory))),
      ...(await missingDirectories(nodeFs, dirname(member.walDirectory))),
    ];
    pod = { member, destination, newParents, isLocal: localMember !== undefined || hasService };
  } else if (staticPods !== undefined) {
    reportNoManifest(request, started);
  }

  if (started !== undefined) await requireDataOf(started, pod, request);
  if (pod !== undefined && explicit.initialCluster === undefined)
    await requireCurrentMembers(snapshot);
  for (const warning of facts.files?.warnings ?? []) onWarning(warning);
  return { ...facts, pod };
}

/** Finds the node's member and files, and tries the at-rest keys that the node will have. */
async function examineNode(
  snapshot: RecoveredSnapshot,
  request: NodeRequest,
  localMember: PodMember | undefined,
): Promise<NodeFacts & { readonly member: PodMember | undefined }> {
  const { staticPods, thisNode, explicit, filesRoot, decryptionKeys } = request;
  const samples = await objectSamples(nodeFs, snapshot.path);
  const stored = snapshot.stored && new StoredFiles(snapshot.stored, await decryptionKeys?.());
  const hasFiles = stored !== undefined && stored.nodes.length > 0;
  if (filesRoot !== undefined && !hasFiles) {
    const hint = 'only backups that were made with --include or --include-control-plane have them';
    throw new ToolError('failed', 'the backups include no files', { hint });
  }
  const storedNodes = stored?.nodes ?? [];
  if (hasFiles && (filesRoot !== undefined || localMember === undefined)) {
    const members = (await KnownMembers.of(snapshot.path)).names;
    // The files of a member are stored under its name, unless they came from `--include` alone.
    const areOfMembers = members.some((member) => stored.nodes.includes(nodeName(member)));
    const wanted =
      request.node ?? (areOfMembers ? (explicit.name ?? localMember?.name) : undefined);
    const files = await stored
      .of(chooseNode(stored, wanted, members), samples, 'restore')
      .catch(namingFiles);
    if (filesRoot !== undefined) await requireRoomFor(files, filesRoot);
    const included = staticPods && (await podMemberIn(copiedNode(files.tree), resolve(staticPods)));
    const member = localMember ?? (included || (await serviceMember(snapshot, request, files)));
    const facts = { member, files, storedNodes };
    if (filesRoot !== undefined) return { ...facts, atRest: files.atRest };
    // The archive only says where the configuration is. The node will use the one that it has there,
    // and if it has none, the restore of its files checks the keys.
    const settings = storageSettingsAmong(files.tree, files.node).filter(({ config, source }) =>
      thisNode.isFile(config ?? source),
    );
    return {
      ...facts,
      atRest: await tryKeysOn(thisNode, settings, settings.length > 0 ? samples : []),
    };
  }
  const settings = staticPods && (await storageSettingsIn(thisNode, staticPods));
  const atRest = await tryKeysOn(thisNode, settings ? [settings] : [], samples);
  const member = localMember ?? (await serviceMember(snapshot, request, undefined));
  return { member, files: undefined, storedNodes, atRest };
}

/** Returns the member of a service: that of the files which the node will have, or else of the others. */
async function serviceMember(
  snapshot: RecoveredSnapshot,
  { staticPods, explicit, filesRoot }: NodeRequest,
  files: FilesOfNode | undefined,
): Promise<PodMember | undefined> {
  const isChosen = explicit.name !== undefined && explicit.directory !== undefined;
  if (staticPods === undefined || isChosen) return undefined;
  const { names } = await KnownMembers.of(snapshot.path);
  const local = filesRoot === undefined ? await controlPlaneHere(staticPods) : undefined;
  return serviceMemberIn(local?.node, names) ?? serviceMemberIn(files?.node, names);
}

/** Reads the files of this machine as a backup would. */
export async function controlPlaneHere(
  staticPods: string,
): Promise<{ tree: FileTree; node: NodeNeeds | undefined; problems: readonly string[] }> {
  const reader = new TreeReader(ARCHIVE_LIMITS);
  const { node } = await addControlPlane(reader, staticPods);
  return { tree: reader.tree, node, problems: [...reader.problems] };
}

function namingFiles(cause: unknown): never {
  if (!(cause instanceof BackupKeyError)) throw cause;
  throw new BackupKeyError(`the archive of the node's files cannot be read: ${cause.message}`, {
    cause,
  });
}

/** @throws ToolError, unless the user has already said what the manifest would */
function reportNoManifest(request: NodeRequest, included: PodMember | undefined): void {
  const { explicit, staticPods, onWarning } = request;
  const message = `neither this machine nor the backup has a manifest of kubeadm's etcd in ${staticPods}`;
  if (explicit.name === undefined || explicit.directory === undefined) {
    const hint = included
      ? `the backup has one for ${shellWord(staticPodFlag(included))}`
      : 'if you have moved it, name it with --static-pod FILE; only root may read it\nk3s, RKE2, Talos and OpenShift restore a snapshot file themselves, which --to-snapshot FILE writes';
    throw new ToolError('failed', message, { hint });
  }
  onWarning(`${message}, so --name and --data-dir are used instead`);
}

/** @throws ToolError if the kubelet would start a member without its data, as a new cluster */
async function requireDataOf(
  started: PodMember,
  pod: PodPlan | undefined,
  { destination, filesRoot }: NodeRequest,
): Promise<void> {
  if (filesRoot === undefined || resolve(filesRoot) !== resolve('/')) return;
  const isRestored = pod && resolve(pod.destination.directory) === resolve(started.directory);
  const isFilesOnly = destination === undefined;
  if (isRestored || (isFilesOnly && (await hasMember(nodeFs, started.directory)))) return;
  const message = `${started.manifest} would start etcd in ${started.directory}, without the restored member`;
  const hint = `${shellWord(staticPodFlag(started))} --with-files, without another target, restores both; --files-to DIR writes the files elsewhere`;
  throw new ToolError('invalid-argument', shownText(message), { hint });
}

/** Returns the member that the kubelet starts once some files are back in their places. */
async function memberStartedBy({ tree }: FilesOfNode): Promise<PodMember | undefined> {
  const manifest = tree.files.find(({ path }) => path.endsWith('/manifests/etcd.yaml'));
  if (manifest === undefined) return undefined;
  return podMemberIn(copiedNode(tree), manifest.path).catch((error: unknown) => {
    // A manifest that cannot be parsed starts nothing, and must not keep the other files locked in.
    if (error instanceof ToolError) return undefined;
    throw error;
  });
}

/** Returns the flag that names the static pods of a member. */
export function staticPodFlag({ manifest }: PodMember): string {
  const path = basename(manifest) === 'etcd.yaml' ? dirname(manifest) : manifest;
  return path === KUBEADM_MANIFESTS ? '--kubeadm' : `--static-pod=${path}`;
}
