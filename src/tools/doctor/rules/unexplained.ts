/**
 * What the doctor says when a member is in trouble and no rule has found the cause: what was
 * checked, how to give the doctor more evidence, and what to try. `quorum.ts` and `connection.ts`
 * put these parts into their verdicts.
 */

import { listText } from '../../../base/list-text.js';
import { commandAt, hasFlag, OTHER_FLAGS, startCommand } from '../advice.js';
import type { Facts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import { kubectl, logCommand, platformOf } from '../platform.js';
import { moveLeaderSteps } from '../rejoin-steps.js';
import { originOf, startStep } from '../settings-advice.js';
import { hasLeader, portsAt, type Subject } from '../subjects.js';
import type { Step } from '../verdict.js';

/** Lists what was examined without finding the cause of a member's trouble. */
export function checkedTexts(facts: Facts, subject: Subject | undefined): readonly string[] {
  const { settings, directory, log, peerUrls = [], member } = subject ?? {};
  const peers = portsAt(facts, 'peer', peerUrls);
  const others = answering(facts).filter(
    ({ memberId, metrics }) => metrics && memberId !== member?.id,
  );
  const hasCertificates =
    peers.some(({ certificate }) => certificate) ||
    settings?.files.some((file) => file.certificates);
  const open = [...(settings?.gaps ?? []), ...(settings?.unchecked ?? [])];
  const isWhole = settings !== undefined && open.length === 0;
  const checked = [
    ...(isWhole ? ['its settings'] : []),
    ...(directory && !directory.isInUse ? ['its files'] : []),
    ...(log?.isOfEtcd ? ['its log'] : []),
    peers.length > 0 ? 'its client and peer port' : 'its client port',
    ...(hasCertificates ? ['the certificates'] : []),
    ...(others.length > 0
      ? [`the view of ${listText(others.map((each) => serverName(facts, each)))}`]
      : []),
  ];
  // The files of a running member cannot be checked, so its directory is listed neither as checked
  // nor as unchecked.
  const unchecked = [
    ...(settings ? [] : ['its settings']),
    ...(directory ? [] : ['its files']),
    ...(log?.isOfEtcd ? [] : ['its log']),
  ];
  const last = log?.events.findLast(({ incoming }) => incoming === undefined);
  return [
    `checked: ${checked.join(', ')}`,
    ...(unchecked.length > 0 ? [`not checked: ${unchecked.join(', ')}`] : []),
    ...open.map((text) => `not checked in its settings: ${text}`),
    ...(last === undefined ? [] : [`the last problem in its log: ${last.text}`]),
  ];
}

/**
 * Returns the step that runs the doctor again with the member's log or settings, whichever it has
 * not seen. There is no step if it has seen both.
 */
export function moreEvidenceSteps(facts: Facts, subject: Subject | undefined): readonly Step[] {
  const { settings, directory, log } = subject ?? {};
  if (log?.isOfEtcd && settings !== undefined) return [];
  const named = facts.servers.filter(({ isNamed }) => isNamed).map(({ endpoint }) => endpoint);
  const isInFlags = hasFlag(facts, 'kubeadm', 'static-pod');
  const doctor = commandAt(
    facts,
    [
      'doctor',
      ...(directory && !settings ? [directory.path] : []),
      ...(settings && !isInFlags ? [`--settings=${settings.file}`] : []),
      ...(log?.isOfEtcd ? ['--settings=FILE'] : []),
      `--log=${log?.isOfEtcd ? log.source : '-'}`,
    ],
    named,
  );
  if (log?.isOfEtcd) {
    const text =
      'Its settings may say more: on its machine, name its manifest, unit, configuration file or file of variables';
    return [{ text, command: doctor, optional: true }];
  }
  const platform = (subject && platformOf(subject)) ?? { kind: 'systemd', unit: undefined };
  const source = logCommand(platform);
  const text = settings
    ? 'Its server log may say more'
    : 'Its server log and its settings may say more. On its machine, run this, with --kubeadm or --settings=FILE';
  return [{ text, command: `${source} | ${doctor}`, optional: true }];
}

/**
 * Returns the step that simply starts a stopped member. A kubelet starts its pods by itself, so for
 * a manifest the step says where to look if it does not.
 */
export function firstStartSteps(subject: Subject): readonly Step[] {
  const { name, settings, directory, member, log } = subject;
  const wasStopped = log?.events.at(-1)?.kind === 'stopped';
  const platform = platformOf(subject);
  if (platform?.kind === 'static-pod') {
    const text = `If its server log is old or empty, the kubelet does not start it: ${originOf(subject) ?? settings?.file ?? 'its manifest'} must be in the kubelet's directory of manifests, and \`journalctl -u kubelet\` says why it is not run`;
    return [{ text, member: name, action: 'start' }];
  }
  if (platform?.kind === 'pod') {
    const command = kubectl(platform, 'describe', 'pod', platform.name ?? 'POD');
    return [{ text: 'See why Kubernetes does not run it, or how it exited', command }];
  }
  if (platform?.kind === 'talos') {
    return [{ text: 'See what Talos waits for', command: 'talosctl -n NODE service etcd' }];
  }
  const text = wasStopped
    ? `Start ${name} again`
    : `If nobody has tried to start ${name} since it stopped, start it`;
  const own = member?.peerUrls.length ? member : directory?.self;
  if (settings || platform || directory === undefined || directory.isEmpty || own === undefined) {
    return [{ ...startStep(subject, 'start'), text }];
  }
  return [
    {
      text: `${text} ${OTHER_FLAGS}`,
      command: startCommand(directory, own),
      member: name,
      action: 'start',
    },
  ];
}

/**
 * Returns the advice for a member whose files may have gone back in time, as after the restore of a
 * snapshot of its machine. Such files look like those of a member that was just stopped earlier.
 * But the leader remembers that the member had later entries, and etcd exits when the leader refers
 * to them. A new leader has no such memory, and sends the entries again.
 */
export function rollbackSteps(
  facts: Facts,
  { name, directory, log, member }: Subject,
): readonly Step[] {
  const leader = answering(facts).find(
    ({ status, memberId }) => status?.leaderId === memberId,
  )?.status;
  if (log?.isOfEtcd || directory?.program !== 'etcd' || !member || !hasLeader(facts)) return [];
  if ((directory.lastIndex ?? Number.POSITIVE_INFINITY) >= (leader?.committedIndex ?? 0)) return [];
  return moveLeaderSteps(facts, [member.id, leader?.memberId ?? '']).map(({ command }) => ({
    text: `If it ends with "tocommit is out of range", its files have gone back in time, as with a snapshot of its machine. Then replace it, or let another member lead, which sends ${name} the entries again`,
    command,
    optional: true,
  }));
}
