import { resolve } from 'node:path';
import { isoText } from '../../../base/period.js';
import { TreeReader } from '../../../base/platform/files/read-tree.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import { addControlPlane } from '../../pods/control-plane-files.js';
import { locationIn } from '../../stores/locations.js';
import { ARCHIVE_LIMITS } from '../included/archive.js';
import { nodeName } from '../included/archive-name.js';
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
  readonly onWarning: (warning: string) => void;
}

/** A restore whose data has been written. */
export interface FinishedRestore extends StepOptions, NodePlan {
  readonly backup: RecoveredSnapshot;
  /** The store or the file, as the user has named it. */
  readonly location: string;
  readonly bumpRevision: bigint;
}

/** Returns the steps that are left on a cluster of kubeadm, and warns of files that nodes lack. */
export async function podSteps(pod: PodPlan, restore: FinishedRestore): Promise<string[]> {
  const { member, destination, isLocal } = pod;
  const lack = isLocal ? await missingFileWarning(member.manifest) : undefined;
  if (lack !== undefined) restore.onWarning(lack);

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
  const mayLackFiles = !isLocal || (lack !== undefined && hasFilesOf(destination.name, restore));
  if (mayLackFiles && !restore.rebuildsNodes) {
    const text = 'Move the manifests back or, if the node has lost its files, restore them:';
    steps.push(step(text, [filesCommand(restore, node, '/')]));
  }
  if (isLocal)
    steps.push('Move any stopped static pods back, and restart those that kept running.');
  return [
    ...steps,
    step('On each control-plane node, restart the kubelet, and check the cluster:', [
      'systemctl restart kubelet',
      `etcdkit wait ${staticPodFlag(member)} --healthy --timeout 10m`,
      `etcdkit doctor ${staticPodFlag(member)}`,
    ]),
    'Restart the kubelets of the workers, and then operators and other controllers.',
  ];
}

function step(text: string, commands: readonly string[]): string {
  return [text, ...commands].join('\n     ');
}

/** Returns a warning if this machine has the manifest of a member, but not all that its pods need. */
async function missingFileWarning(manifest: string): Promise<string | undefined> {
  const reader = new TreeReader(ARCHIVE_LIMITS);
  await addControlPlane(reader, manifest);
  const [problem] = reader.problems;
  return problem && `the static pods may not start: ${shownText(problem)}`;
}

/** Returns a command for each other member, and warns of the nodes that cannot be rebuilt. */
function commandsForOthers({ member, destination }: PodPlan, restore: FinishedRestore): string[] {
  const { rebuildsNodes, sharedFlags, bumpRevision } = restore;
  const names = destination.initialCluster.split(',').map((each) => each.split('=')[0] ?? '');
  const others = [...new Set(names)].filter((name) => name !== destination.name);
  const unstored = others.filter((name) => !hasFilesOf(name, restore));
  if (rebuildsNodes && unstored.length > 0)
    restore.onWarning(
      `the backups have no files of ${shownText(unstored.join(', '))}. If those nodes are lost, leave them out of --initial-cluster, and let them join later`,
    );
  return others.sort().map((name) => {
    const files = rebuildsNodes && hasFilesOf(name, restore) ? ['--with-files'] : [];
    const flags = [staticPodFlag(member), ...files, ...sharedFlags.map(shellWord)].join(' ');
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
  return `etcdkit backup restore ${[...state, ...keyFlags].map(shellWord).join(' ')}`;
}
