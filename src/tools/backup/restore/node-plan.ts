import { basename, dirname, resolve } from 'node:path';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { shellWord } from '../../../base/shell-word.js';
import { ToolError } from '../../../base/tool-error.js';
import { copiedNode } from '../../pods/copied-node.js';
import { encryptionFileIn, KUBEADM_MANIFESTS, type NodeFiles } from '../../pods/node-layout.js';
import type { DecryptionKeys } from '../encryption/encryption-keys.js';
import { nodeName } from '../included/archive-name.js';
import { type AtRestKeys, readAtRestConfig, tryAtRestKeys } from '../included/at-rest-keys.js';
import { encryptedSamples } from '../kubernetes-data.js';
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
  if (hasFiles && (filesRoot !== undefined || localMember === undefined)) {
    const members = (await KnownMembers.of(snapshot.path)).names;
    // The files of a member are stored under its name, unless they came from `--include` alone.
    const areOfMembers = members.some((member) => stored.nodes.includes(nodeName(member)));
    const wanted = request.node ?? (areOfMembers ? (request.name ?? localMember?.name) : undefined);
    const files = await stored.of(chooseNode(stored, wanted, members), samples, 'restore');
    if (filesRoot !== undefined) await requireRoomFor(files.tree, filesRoot);
    const included = staticPods && (await podMemberIn(copiedNode(files.tree), resolve(staticPods)));
    return { member: localMember ?? (included || undefined), files, atRest: files.atRest };
  }
  const path = staticPods && (await encryptionFileIn(thisNode, staticPods));
  const configs = path ? [await readAtRestConfig(thisNode, path)] : [];
  return { member: localMember, files: undefined, atRest: tryAtRestKeys(samples, configs) };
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
