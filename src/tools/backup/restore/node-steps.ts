import { resolve } from 'node:path';
import { etcdkitLine } from '../../../base/command-variables.js';
import { isoText } from '../../../base/period.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import { type ExpiredCertificate, renewalCommands } from '../../nodes/certificate-dates.js';
import { OWN_UNITS } from '../../nodes/needs/services.js';
import { locationIn } from '../../stores/locations.js';
import { nodeName } from '../included/archive-name.js';
import { isTellingBump, OVERRIDE_FLAG } from './living-cluster.js';
import { type NodePlan, type PodPlan, staticPodFlag } from './node-plan.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';

/* What is left to do after the restore of a node, with the commands that do it. */

/** How the user has asked for the restore, so that the advised commands can repeat it. */
export interface StepOptions {
  /** Whether lost nodes are rebuilt, so that each gets its files back together with its data. */
  readonly rebuildsNodes: boolean;
  readonly isChosenByTime: boolean;
  /** The unquoted flags that name the decryption keys. */
  readonly keyFlags: readonly string[];
  /** The unquoted flags that all members of the cluster must be restored with. */
  readonly sharedFlags: readonly string[];
  readonly decryptionKeys?: (() => Promise<DecryptionKeys>) | undefined;
  readonly onWarning: (warning: string) => void;
}

/** A restore whose data has been written. */
export interface FinishedRestore extends StepOptions, NodePlan {
  readonly backup: RecoveredSnapshot;
  /** The store or the file, as the user has named it. */
  readonly location: string;
  readonly bumpRevision: bigint;
}

/**
 * Returns the steps that are left on a cluster of kubeadm.
 * @param lacksFiles whether this machine has the manifests, but not all that their pods need
 */
export function podSteps(
  pod: PodPlan,
  restore: FinishedRestore,
  lacksFiles: boolean,
  expired: readonly ExpiredCertificate[],
): string[] {
  const { member, destination, isLocal } = pod;
  const steps: string[] = [];
  if (resolve(destination.directory) !== resolve(member.directory)) {
    const wal = member.walDirectory && `, and its WAL to ${shellWord(member.walDirectory)}`;
    steps.push(
      `Stop etcd, and move ${shellWord(destination.directory)} to ${shellWord(member.directory)}${wal}.`,
    );
  }
  const otherCommands = commandsForOthers(pod, restore);
  if (otherCommands.length > 0) {
    const text =
      'On each other node that you have not restored yet, stop etcd and the API server, move any old data away, and restore the same state:';
    steps.push(step(text, otherCommands));
  }
  const node = restore.files?.archive.node ?? nodeName(destination.name);
  const mayLackFiles =
    !isLocal ||
    (lacksFiles && (restore.files !== undefined || hasFilesOf(destination.name, restore)));
  if (mayLackFiles && !restore.rebuildsNodes) {
    const text = 'Move the manifests back or, if the node has lost its files, restore them:';
    steps.push(step(text, [filesCommand(restore, node, '/')]));
  }
  steps.push(...addressSteps(pod), ...renewalSteps(expired));
  if (isLocal)
    steps.push('Move any stopped static pods back, and restart those that kept running.');
  return [
    ...steps,
    step('On each control-plane node, restart the kubelet, and check the cluster:', [
      ...serviceCommands(pod, restore),
      'systemctl restart kubelet',
      etcdkitLine(['wait', staticPodFlag(member), '--healthy', '--timeout', '10m']),
      etcdkitLine(['doctor', staticPodFlag(member)]),
    ]),
    'Restart the kubelets of the workers, and then operators and other controllers.',
  ];
}

/** The other members look for this one at its restored peer URLs, whatever its manifest says. */
function addressSteps({ member, destination }: PodPlan): string[] {
  const sorted = (urls: string): string => urls.split(',').sort().join();
  if (sorted(member.peerUrls) === sorted(destination.peerUrls)) return [];
  const text = `${shownText(member.unit ?? member.manifest)} has other peer URLs than the restored member. Give etcd these flags there, and make its other addresses and its certificates fit, above all --listen-peer-urls:`;
  const flags = [
    `--initial-advertise-peer-urls=${destination.peerUrls}`,
    `--initial-cluster=${destination.initialCluster}`,
  ];
  return [step(text, flags.map(shellWord))];
}

export function step(text: string, commands: readonly string[]): string {
  return [text, ...commands].join('\n     ');
}

export function renewalSteps(expired: readonly ExpiredCertificate[]): string[] {
  const text = 'Renew the expired certificates, and restart any static pods that already run:';
  return expired.length === 0 ? [] : [step(text, renewalCommands(expired))];
}

/** Returns the commands that make systemd use the restored units. None of them is enabled yet. */
function serviceCommands({ member, newParents }: PodPlan, { files }: FinishedRestore): string[] {
  const { unit, user, directory, walDirectory } = member;
  const services = files?.node?.programs.filter((each) => each.unit && each.isEssential) ?? [];
  const isOwn = (path: string): boolean => path.includes(`${OWN_UNITS}/`);
  const hasOwnFiles = services.some(({ ownNeeds }) =>
    ownNeeds.some(({ path, lack }) => lack === 'fatal' && isOwn(path)),
  );
  const own = services.flatMap((each) => (isOwn(each.source) ? (each.unit ?? []) : []));
  const units = [...new Set([...(unit ? [unit] : []), ...own])];
  const data = [directory, walDirectory].filter(Boolean).map(shellWord).join(' ');
  return [
    ...(user ? [`chown -R ${shellWord(`${user}:`)} ${data}`] : []),
    // Like the data directory, they are closed to all but their owner.
    ...(user && newParents.length > 0
      ? [`chmod a+x ${[...new Set(newParents)].map(shellWord).join(' ')}`]
      : []),
    ...(hasOwnFiles ? ['systemctl daemon-reload'] : []),
    // A member reports that it has started only once it has a quorum.
    ...(units.length > 0
      ? [`systemctl enable --now --no-block ${units.map(shellWord).join(' ')}`]
      : []),
  ];
}

/** Returns a command for each other member, and warns of the nodes that cannot be rebuilt. */
function commandsForOthers({ member, destination }: PodPlan, restore: FinishedRestore): string[] {
  const { rebuildsNodes, sharedFlags, bumpRevision } = restore;
  const names = destination.initialCluster.split(',').map((each) => each.split('=')[0] ?? '');
  const others = [...new Set(names)].filter((name) => name !== destination.name);
  // The files of a host service are stored under the name of its host, which is not known here.
  const unstored = member.unit ? [] : others.filter((name) => !hasFilesOf(name, restore));
  const needsOverride =
    !isTellingBump(restore.backup, bumpRevision) &&
    !sharedFlags.some((flag) => flag.startsWith(OVERRIDE_FLAG));
  const shared = [...sharedFlags, ...(needsOverride ? [OVERRIDE_FLAG] : [])];
  if (rebuildsNodes && unstored.length > 0)
    restore.onWarning(
      `the backups have no files of ${shownText(unstored.join(', '))}. If those nodes are lost, leave them out of --initial-cluster, and let them join later`,
    );
  return others.sort().map((name) => {
    const files = rebuildsNodes && !unstored.includes(name) ? ['--with-files'] : [];
    const flags = [staticPodFlag(member), ...files, ...shared].map(shellWord).join(' ');
    return `${sameStateCommand(restore)} ${flags} --bump-revision=${bumpRevision} --mark-compacted --name=${shellWord(name)}`;
  });
}

function hasFilesOf(member: string, { storedNodes }: NodePlan): boolean {
  return storedNodes.includes(nodeName(member));
}

/** Returns the command that restores only the files of a node. */
export function filesCommand(restore: FinishedRestore, node: string, root: string): string {
  return `${sameStateCommand(restore)} --node=${node} --files-to=${shellWord(root)}`;
}

/** Returns a command for exactly this state. The latest one changes once a member runs again. */
function sameStateCommand({ backup, location, isChosenByTime, keyFlags }: FinishedRestore): string {
  const { isChosen, manifest, revision, timeline, stored } = backup;
  const named = isChosen && manifest ? locationIn(location, manifest.name) : location;
  // A time, or a backup's name alone, also chooses among the files of one revision.
  const { untilMillis } = stored ?? {};
  let state = [named, `--rev=${revision}`];
  if (revision === undefined || untilMillis !== undefined) state = [named];
  if (isChosenByTime && untilMillis !== undefined)
    state = [location, `--timeline=${timeline}`, `--time=${isoText(untilMillis)}`];
  const consent = backup.usersShortfalls.length > 0 ? ['--allow-incomplete'] : [];
  return etcdkitLine(['backup', 'restore', ...state, ...consent, ...keyFlags]);
}
