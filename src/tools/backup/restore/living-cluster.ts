import { resolve } from 'node:path';
import { etcdkitLine } from '../../../base/command-variables.js';
import { listText } from '../../../base/list-text.js';
import { isSystemError } from '../../../base/platform/errno.js';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { readWhole } from '../../../base/platform/files/whole-file.js';
import { isOfSeries } from '../../../base/release.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { formatId } from '../../../member/membership/member.js';
import { MAX_CONFIG_BYTES } from '../../pods/config-text.js';
import { KnownMembers } from './known-members.js';
import { askPeers, type Peer, type PeerVerdict } from './living-peers.js';
import { type PodPlan, staticPodFlag } from './node-plan.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';

/* Keeps the restore of one lost node from replacing a cluster that still serves. */

export const OVERRIDE_FLAG = '--replace-cluster';
/** A cluster may reach a revision that is a smaller bump away by its own writes. */
const TELLING_BUMP = 100_000_000n;

/**
 * Whether other nodes can tell by this bump that their peers have been restored already. etcd 3.4
 * fails on that question.
 */
export function isTellingBump({ manifest }: RecoveredSnapshot, bumpRevision: bigint): boolean {
  return bumpRevision >= TELLING_BUMP && !isOfSeries(manifest?.serverVersion, '3.4');
}

/**
 * Asks the peers of a node, unless the data goes to a directory that no member starts on.
 * @param tree the node's included files, which have its certificate if the machine does not
 * @param givenBump the value of `--bump-revision`, as in the commands for the other nodes
 * @returns a warning if the peers may have a quorum, or newer data
 * @throws ToolError if they have one
 */
export async function requireLostQuorum(
  pod: PodPlan,
  snapshot: RecoveredSnapshot,
  tree: FileTree | undefined,
  givenBump: bigint,
): Promise<string | undefined> {
  const { member, destination } = pod;
  if (resolve(destination.directory) !== resolve(member.directory)) return undefined;
  const peers = await peersOf(pod, snapshot.path);
  if (peers.length === 0) return undefined;
  const [cert, key] = await Promise.all(member.peerFiles.map((path) => contentOf(path, tree)));
  const bumpedTo = isTellingBump(snapshot, givenBump)
    ? (snapshot.revision ?? 0) + Number(givenBump)
    : undefined;
  const verdict = await askPeers(peers, cert && key ? { cert, key } : {}, bumpedTo);
  if (verdict.quorum === 'yes') throw refusal(pod, verdict);
  if (verdict.quorum === 'no') {
    if (verdict.running.length === 0) return undefined;
    return `etcd still runs on ${shownText(listText(verdict.running.toSorted()))}, without a quorum, and may have newer data than the backup. Before you replace that, keep it with \`etcdkit snapshot save\` there`;
  }
  return `the other members could not be asked (${shownText(verdict.reasons.join('; '))}). If they still run with their old data, they have a quorum, and may be ahead of the backup: then do not restore them, but stop this node's etcd, remove its member, and let the node join again`;
}

/** Returns the members that the backup, the manifest or the user names, except the restored one. */
async function peersOf({ member, destination }: PodPlan, snapshot: string): Promise<Peer[]> {
  const known = await KnownMembers.of(snapshot);
  const recorded = known.settingsOf(known.names[0] ?? '')?.initialCluster ?? '';
  const own = [member.peerUrls, destination.peerUrls].flatMap((urls) => urls.split(','));
  const peers = new Map<string, Set<string>>();
  // The only member of a backup is this one, under whatever name and address.
  const lists = [
    known.names.length > 1 ? recorded : '',
    member.initialCluster,
    destination.initialCluster,
  ];
  for (const entry of lists.join().split(',')) {
    const [, name, url = ''] = /^([^=]+)=(.+)$/.exec(entry) ?? [];
    if (name === undefined || name === destination.name || own.includes(url)) continue;
    peers.set(name, (peers.get(name) ?? new Set<string>()).add(url));
  }
  return [...peers].map(([name, urls]) => ({ name, urls: [...urls] }));
}

/** The machine's own file comes first, because it may have been renewed. */
async function contentOf(path: string, tree: FileTree | undefined): Promise<Buffer | undefined> {
  if (path === '') return undefined;
  return readWhole(nodeFs, path, MAX_CONFIG_BYTES).catch((error: unknown) => {
    // Without a certificate the peers refuse the question, and the warning says so.
    if (!isSystemError(error)) throw error;
    return tree?.find(path)?.content;
  });
}

function refusal(
  { member }: PodPlan,
  { running, members }: PeerVerdict & { quorum: 'yes' },
): ToolError {
  const urls = member.peerUrls.split(',');
  const own = members.find(
    ({ name, peerUrls }) => name === member.name || peerUrls.some((url) => urls.includes(url)),
  );
  const line = (...words: string[]) => etcdkitLine([staticPodFlag(member), 'member', ...words]);
  const removal = own ? [line('remove', formatId(own.id))] : [];
  const [peer = ''] = running.toSorted();
  const rejoin = member.unit
    ? [...removal, line('add', member.name, `--peer-urls=${member.peerUrls}`)]
    : [
        ...removal,
        'kubeadm token create --print-join-command --certificate-key "$(kubeadm init phase upload-certs --upload-certs | tail -n 1)"',
      ];
  const lines = [
    `Let this node join again instead. On ${peer}, run:`,
    ...rejoin.map((command) => `  ${command}`),
    member.unit
      ? 'Then start etcd here on an empty directory, with the variables that this prints.'
      : 'Then run the printed command here.',
    "This node's own files, such as its at-rest keys, are restored by --files-to DIR in place of --with-files.",
    `To discard the cluster's data all the same, repeat this command with ${OVERRIDE_FLAG}.`,
  ];
  const names = shownText(listText(running.toSorted()));
  return new ToolError(
    'failed',
    `nothing was restored, because the cluster still has a quorum with ${names}, and may have newer data than the backup`,
    { hint: lines.map(shownText).join('\n') },
  );
}
