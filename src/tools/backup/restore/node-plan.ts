import { basename, dirname, resolve } from 'node:path';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { TreeReader } from '../../../base/platform/files/read-tree.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { BackupKeyError, type DecryptionKeys } from '../../encryption/encryption-keys.js';
import { addControlPlane } from '../../pods/control-plane-files.js';
import { copiedNode, encryptionFilesIn } from '../../pods/copied-node.js';
import { encryptionFileIn, KUBEADM_MANIFESTS, type NodeFiles } from '../../pods/node-layout.js';
import { ARCHIVE_LIMITS } from '../included/archive.js';
import { nodeName } from '../included/archive-name.js';
import { type AtRestKeys, readAtRestConfig, tryAtRestKeys } from '../included/at-rest-keys.js';
import { encryptedSamples, type StoredValue } from '../kubernetes-data.js';
import { KnownMembers } from './known-members.js';
import { type PodMember, podMemberIn } from './pod-member.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';
import { chooseNode, requireRoomFor } from './restore-files.js';
import { type FilesOfNode, StoredFiles } from './stored-files.js';

/*
 * Works out what a restore does for a node beyond its data: which member its static pod runs, which
 * files return, and whether its API server will be able to decrypt the data. It writes nothing, so
 * that every refusal comes before the first change.
 */

export interface NodeRequest {
  /** The value of `--static-pod`, or kubeadm's directory. Undefined if no member is taken from it. */
  readonly staticPods: string | undefined;
  readonly thisNode: NodeFiles;
  /** The member in this machine's manifest, if it still has one. */
  readonly localMember: PodMember | undefined;
  /** The directory below which the included files are written. Undefined if they are not wanted. */
  readonly filesRoot: string | undefined;
  /** The values of `--node` and `--name`. */
  readonly node: string | undefined;
  readonly name: string | undefined;
  readonly keys: DecryptionKeys | undefined;
}

export interface NodePlan {
  readonly member: PodMember | undefined;
  /** Set if the files are wanted, or were needed for the manifest. */
  readonly files: FilesOfNode | undefined;
  /** What the keys that the node will have make of the data. */
  readonly atRest: AtRestKeys;
  /** The nodes whose files the backups have. */
  readonly storedNodes: readonly string[];
}

/** @throws ToolError, and the errors of `StoredFiles.of` */
export async function planNode(
  snapshot: RecoveredSnapshot,
  request: NodeRequest,
): Promise<NodePlan> {
  const { staticPods, thisNode, localMember, filesRoot } = request;
  const samples = await encryptedSamples(nodeFs, snapshot.path);
  const stored = snapshot.stored && new StoredFiles(snapshot.stored, request.keys);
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
    const wanted = request.node ?? (areOfMembers ? (request.name ?? localMember?.name) : undefined);
    const files = await stored
      .of(chooseNode(stored, wanted, members), samples, 'restore')
      .catch(namingFiles);
    if (filesRoot !== undefined) await requireRoomFor(files.tree, filesRoot);
    const included = staticPods && (await podMemberIn(copiedNode(files.tree), resolve(staticPods)));
    const plan = { member: localMember ?? (included || undefined), files, storedNodes };
    if (filesRoot !== undefined) return { ...plan, atRest: files.atRest };
    // The archive only says where the configuration is. The node will use the one that it has there,
    // and if it has none, the restore of its files checks the keys.
    const paths = (await encryptionFilesIn(files.tree)).filter((path) => thisNode.isFile(path));
    return { ...plan, atRest: await keysOn(thisNode, paths, paths.length > 0 ? samples : []) };
  }
  const path = staticPods && (await encryptionFileIn(thisNode, staticPods));
  const atRest = await keysOn(thisNode, path ? [path] : [], samples);
  return { member: localMember, files: undefined, storedNodes, atRest };
}

async function keysOn(
  node: NodeFiles,
  paths: readonly string[],
  samples: readonly StoredValue[],
): Promise<AtRestKeys> {
  return tryAtRestKeys(
    samples,
    await Promise.all(paths.map((path) => readAtRestConfig(node, path))),
  );
}

function namingFiles(cause: unknown): never {
  if (!(cause instanceof BackupKeyError)) throw cause;
  throw new BackupKeyError(`the archive of the node's files cannot be read: ${cause.message}`, {
    cause,
  });
}

/** Returns a warning if this machine has the manifest of a member, but not all that its pods need. */
export async function missingFileWarning({ manifest }: PodMember): Promise<string | undefined> {
  const reader = new TreeReader(ARCHIVE_LIMITS);
  await addControlPlane(reader, manifest);
  const [problem] = reader.problems;
  return problem && `the static pods may not start: ${shownText(problem)}`;
}

/** Returns the member that the kubelet starts once some files are back in their places. */
export async function memberStartedBy({ tree }: FilesOfNode): Promise<PodMember | undefined> {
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
  return path === KUBEADM_MANIFESTS ? '--kubeadm' : `--static-pod=${shellWord(path)}`;
}
