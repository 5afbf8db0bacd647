/**
 * How a member that was removed joins again on platforms that manage its data directory themselves.
 * `rejoin-steps.ts` has the steps for all others.
 */

import { besideOf, commandLine } from './advice.js';
import type { DirectoryFacts } from './facts.js';
import { type ConfiguredMember, kubectl, platformOf, statefulClaimOf } from './platform.js';
import { stopAndStart } from './settings-advice.js';
import type { Step } from './verdict.js';

/** k3s, RKE2 and Talos run `member add` themselves. Returns undefined for other platforms. */
export function selfJoinSteps(
  configured: ConfiguredMember,
  directory: DirectoryFacts | undefined,
): readonly Step[] | undefined {
  const { name: member } = configured;
  const platform = platformOf(configured);
  if (platform?.kind === 'talos') {
    const text = `Wipe the ephemeral partition of ${member}, with etcd's data and all else in /var. Talos then adds it to the cluster again`;
    const command =
      'talosctl -n NODE reset --graceful=false --reboot --system-labels-to-wipe=EPHEMERAL';
    return [{ text, command, member, action: 'empty' }];
  }
  if (platform?.kind !== 'rancher') return undefined;
  const [stop, start] = stopAndStart(configured);
  const path = directory?.path ?? 'DATA_DIR/server/db/etcd';
  const command = commandLine(['mv', '-T', path, besideOf(path, 'old')]);
  return [
    stop,
    {
      text: `Make sure that ${member} has the cluster's token, and a "server" option that names another server, in place of "cluster-init". Otherwise it bootstraps a new cluster`,
    },
    ...(directory?.lacksMemberDirectory ? [] : [{ text: 'Move its old data aside', command }]),
    { ...start, text: `${start.text}. It adds itself to the cluster` },
  ];
}

/** A StatefulSet gives a pod a new volume if its claim is gone. Returns undefined for other pods. */
export function newVolumeStep(configured: ConfiguredMember): Step | undefined {
  const platform = platformOf(configured);
  // A server log shows the pod, but not its claim.
  const claim = configured.settings === undefined ? 'ITS_DATA_CLAIM' : statefulClaimOf(configured);
  if (platform?.kind !== 'pod' || claim === undefined) return undefined;
  // The claim stays until its pod has ended, so the first command must not wait.
  const commands = [
    kubectl(platform, 'delete', 'pvc', claim, '--wait=false'),
    kubectl(platform, 'delete', 'pod', platform.name ?? 'POD'),
  ];
  return {
    text: `Start ${configured.name} on a new volume. This deletes the old one unless its reclaim policy is Retain, so first copy whatever you want to keep`,
    command: commands.join(' && '),
    member: configured.name,
    action: 'empty',
  };
}
