import { dirname, isAbsolute, join, resolve } from 'node:path';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { storedMembers } from '../../files/snapshot-restore/stored-members.js';
import type { NodeNeeds } from '../../nodes/needs/node-needs.js';
import {
  distributionOf,
  manifestsIn,
  memberSettingsIn,
  type NodeFiles,
} from '../../pods/node-layout.js';
import type { ProgramSettings } from '../../pods/static-pod.js';
import type { OneMember } from './restore.js';

/* For `backup restore --kubeadm`: takes the member to restore from its static pod or its service. */

export interface PodMember {
  /** The manifest of etcd or, if etcd is a service of the host, the directory of the others. */
  readonly manifest: string;
  /** The name and the user of that service. */
  readonly unit?: string | undefined;
  readonly user?: string | undefined;
  readonly name: string;
  /** Paths on the machine, not in the container. The WAL's is empty if it is the default. */
  readonly directory: string;
  readonly walDirectory: string;
  readonly peerUrls: string;
  readonly initialCluster: string;
  readonly token: string | undefined;
  /** Its certificate and key for the peers. Both are empty if it has none. */
  readonly peerFiles: readonly string[];
}

/** The settings that the user has chosen. They win over the manifest, which wins over defaults. */
export interface ExplicitSettings {
  readonly name?: string | undefined;
  readonly directory?: string | undefined;
  readonly peerUrls?: string | undefined;
  readonly initialCluster?: string | undefined;
  readonly token?: string | undefined;
}

/**
 * Returns undefined if the node has no manifest that describes a member. k3s, RKE2 and OpenShift
 * have none, because they decide themselves how a member starts.
 */
export async function podMemberIn(
  node: NodeFiles,
  staticPods: string,
): Promise<PodMember | undefined> {
  const [first = staticPods] = manifestsIn(node, staticPods);
  if (distributionOf(first) !== 'kubeadm') return undefined;
  for (const manifest of [first, join(dirname(first), 'etcd.yaml')]) {
    if (!node.isFile(manifest)) return undefined;
    const settings = await memberSettingsIn(node, manifest);
    if (settings !== undefined) return memberWith(manifest, settings);
  }
  return undefined;
}

/**
 * Returns the member that a service of the node runs. A package may have left an unused one, so it
 * must be among the members of the backup.
 */
export function serviceMemberIn(
  node: NodeNeeds | undefined,
  members: readonly string[],
): PodMember | undefined {
  if (node?.layout.kind !== 'pods') return undefined;
  for (const program of node.programs) {
    const { name, unit, user } = program;
    const member = name === 'etcd' && unit && memberWith(node.layout.manifests, program);
    if (member && members.includes(member.name)) return { ...member, unit, user };
  }
  return undefined;
}

function memberWith(manifest: string, { values, file }: ProgramSettings): PodMember | undefined {
  const member = {
    manifest,
    name: values.get('name') ?? 'default',
    directory: file('data-dir'),
    walDirectory: file('wal-dir'),
    peerUrls: values.get('initial-advertise-peer-urls') ?? 'http://localhost:2380',
    token: values.get('initial-cluster-token'),
  };
  const hasVariable = Object.values(member).some((value) => /\$[({\w]/.test(value ?? ''));
  if (hasVariable || !isAbsolute(member.directory)) return undefined;
  const peerFiles = ['cert', 'key'].map(
    (kind) => file(`peer-client-${kind}-file`) || file(`peer-${kind}-file`),
  );
  return { ...member, initialCluster: values.get('initial-cluster') ?? '', peerFiles };
}

/** @throws ToolError if the user names another member, which would get this one's URLs */
export function requireSameName(member: PodMember, { name }: ExplicitSettings): void {
  if (name === undefined || name === member.name) return;
  const message = `${member.manifest} runs the member ${member.name}, not ${name}`;
  const hint =
    'to restore the member of another node, give --for kubernetes instead of the manifest';
  throw new ToolError('invalid-argument', shownText(message), { hint });
}

/** Replaces the defaults in a destination by the settings of a static pod. */
export async function withPodSettings(
  destination: OneMember,
  member: PodMember,
  explicit: ExplicitSettings,
  snapshot: string,
): Promise<OneMember> {
  requireSameName(member, explicit);
  const name = member.name || destination.name;
  const peerUrls = explicit.peerUrls ?? (member.peerUrls || destination.peerUrls);
  const directory = explicit.directory ?? member.directory;
  // A restore into another directory must not touch the WAL of the pod.
  const podWal = resolve(directory) === resolve(member.directory) ? member.walDirectory : '';
  return {
    kind: 'member',
    name,
    directory,
    walDirectory: destination.walDirectory ?? (podWal || undefined),
    peerUrls,
    initialCluster: explicit.initialCluster ?? (await initialClusterFor(name, peerUrls, snapshot)),
    fromSnapshot: undefined,
  };
}

/**
 * Returns `--initial-cluster` for a member. That of the manifest will not do: kubeadm lists only the
 * members that existed when the node joined, so the nodes would restore different clusters.
 * @throws ToolError if the snapshot has several members, and this is not one of them
 */
async function initialClusterFor(
  name: string,
  peerUrls: string,
  snapshot: string,
): Promise<string> {
  const own = { name, peerUrls: peerUrls.split(',') };
  const textOf = (members: readonly { name: string; peerUrls: readonly string[] }[]): string =>
    members.flatMap((each) => each.peerUrls.toSorted().map((url) => `${each.name}=${url}`)).join();
  const stored = await storedMembers(nodeFs, snapshot).catch((cause: unknown) => {
    if (!(cause instanceof SyntaxError)) throw cause;
    const message = 'the members in the backup cannot be read: list them with --initial-cluster';
    throw new ToolError('invalid-argument', message, { cause });
  });
  // A member that was added but has never started has no name, and no node to restore it on.
  const members = stored.filter((each) => each.name !== '');
  if (members.length <= 1) return textOf([own]);
  if (members.some((each) => textOf([each]) === textOf([own]))) return textOf(members);
  const message = shownText(`this node is ${textOf([own])}, but the backup has ${textOf(members)}`);
  const hint = `give the same --initial-cluster on all nodes, or --initial-cluster=${shellWord(textOf([own]))} for a cluster of this node alone`;
  throw new ToolError('invalid-argument', message, { hint });
}
