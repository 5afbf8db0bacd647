import { join, posix } from 'node:path';
import { counted } from '../../base/counted.js';
import { quoteGo } from '../../base/go-format.js';
import { isoText } from '../../base/period.js';
import { shownText } from '../../base/shown-key.js';
import type { RestoredBackup, RestoredNode } from '../../tools/backup/restore/restore-backup.js';
import { startCommand } from '../../tools/doctor/advice.js';
import type { RestoreFormat } from '../../tools/files/snapshot-restore/snapshot-restore.js';
import { readinessJson } from './drill-report.js';

/** What `backup restore` has created. */
interface RestoreReport extends RestoredBackup {
  readonly isForKubernetes: boolean;
  readonly format: RestoreFormat;
  /** Whether all members of the cluster were restored. */
  readonly isWholeCluster: boolean;
  /** Whether the peer URLs come from the flags, and so may be new. */
  readonly hasGivenAddresses: boolean;
  /** The snapshot file that was written instead of data directories. */
  readonly snapshot?: string | undefined;
}

const SHOWN_DIRECTORIES = 8;

/** Says what was restored, and what to do next. */
export function reportText(report: RestoreReport): string {
  const { revision, members, isForKubernetes, snapshot, node } = report;
  const state = revision === undefined ? '' : ` revision ${revision}`;
  const lines = members.map(
    ({ name, directory }) => `Restored${state} for member ${plain(name)}: ${plain(directory)}`,
  );
  if (snapshot !== undefined) {
    const place = snapshot === '-' ? 'standard output' : plain(snapshot);
    lines.push(`Restored${state} as a snapshot: ${place}`);
    if (report.bumpRevision > 0n) lines.push(bumpText(report));
  }
  if (node !== undefined) lines.push(...nodeLines(node));
  const isBumped = node?.steps !== undefined || (members.length > 0 && isForKubernetes);
  const steps = [...(node?.steps ?? startSteps(report)), ...(node?.lastSteps ?? [])];
  if (isBumped) lines.push(...(node?.steps ? [] : ['']), bumpText(report));
  return `${[...lines, ...(steps.length > 0 ? ['', ...numbered(steps)] : [])].join('\n')}\n`;
}

/** Returns the steps for members that were not taken from a static pod. */
function startSteps(report: RestoreReport): string[] {
  const { members, isWholeCluster, isForKubernetes } = report;
  if (members.length > 0 && isForKubernetes) return kubernetesSteps(report);
  if (members.length === 0 || !(isWholeCluster || report.hasGivenAddresses)) return [];
  const others = isWholeCluster ? [] : ['Restore any other members from the same backup.'];
  return ['Stop all members of the old cluster.', ...others, ...memberSteps(report)];
}

/**
 * Returns the steps that start the restored members. A member that starts with its old name and
 * addresses would listen where the others do not look for it.
 */
function memberSteps({ members, alarms, format: program }: RestoreReport): string[] {
  const commands = members.map(({ name, directory: path, walDirectory, ...cluster }) =>
    startCommand(
      { path, program, walDirectory },
      { name, peerUrls: cluster.peerUrls.split(','), clientUrls: [] },
      [`--initial-cluster=${cluster.initialCluster}`],
    ),
  );
  return [
    'Move each directory to the host of its member.',
    [
      'Start all members. Change --data-dir to where you have moved the directory, and add the flags for clients and TLS that fit each host:',
      ...commands,
    ].join('\n     '),
    ...(alarms.length === 0 ? [] : ['Heed the warning above, and run `etcdctl alarm disarm`.']),
    'Wait until `etcdctl endpoint health --cluster` succeeds. With authentication, add --user.',
  ];
}

export function reportJson(report: RestoreReport): string {
  const { revision, bumpRevision, alarms, snapshot, node } = report;
  const members = report.members.map(({ name, directory }) => ({ name, directory }));
  const active = alarms.length === 0 ? {} : { alarms };
  const more = { snapshot, ...(node && nodeJson(node)) };
  return `${JSON.stringify({ revision, bumpRevision: Number(bumpRevision), members, ...active, ...more })}\n`;
}

/** Says which files were restored, and which at-rest keys work. */
function nodeLines({ files, atRest: { proven, failures } }: RestoredNode): string[] {
  const keys =
    proven.length === 0 || failures.length > 0
      ? []
      : [`Checked that encrypted values decrypt with ${proven.join(' and ')}.`];
  if (files === undefined) return keys;
  const { archive, tree, root } = files;
  const counts = new Map<string, number>();
  // A file is counted under the outermost directory that has files itself.
  for (const directory of tree.files.map(({ path }) => posix.dirname(path)).sort()) {
    const outer = [...counts.keys()].find((each) => directory.startsWith(`${each}/`)) ?? directory;
    counts.set(outer, (counts.get(outer) ?? 0) + 1);
  }
  const places = [...counts].map(([path, count]) => `  ${shownText(join(root, path))} (${count})`);
  return [
    `Restored ${counted(tree.files.length, 'file')} of ${archive.node} as of ${isoText(archive.millis)}:`,
    ...(places.length > SHOWN_DIRECTORIES
      ? [...places.slice(0, SHOWN_DIRECTORIES), '  ...']
      : places),
    ...keys,
  ];
}

function nodeJson({ files, atRest, readiness }: RestoredNode): object {
  return {
    files: files && {
      node: files.archive.node,
      time: isoText(files.archive.millis),
      complete: files.isComplete,
      paths: files.tree.files.map(({ path }) => join(files.root, path)),
      ...(readiness && readinessJson(readiness)),
    },
    at_rest: atRest,
  };
}

/**
 * Returns the restore steps in the order that the Kubernetes documentation recommends: no API
 * server may run while etcd is restored, and components that cache the data are restarted
 * afterwards.
 */
function kubernetesSteps(report: RestoreReport): string[] {
  const { isWholeCluster, bumpRevision, stateFlags } = report;
  const others = `Restore the other members from the same backup, with ${stateFlags ? `${stateFlags} ` : ''}--bump-revision=${bumpRevision} --mark-compacted.`;
  return [
    'Stop kube-apiserver on all control plane nodes.',
    'Stop all members of etcd.',
    ...(isWholeCluster ? [] : [others]),
    ...memberSteps(report),
    'Start kube-apiserver on all control plane nodes.',
    'Restart kube-controller-manager and kube-scheduler.',
    'Restart kubelet on all nodes, and then operators and other controllers.',
  ];
}

/** Tells the user of `snapshot restore` of a bump that no flag has asked for. */
export function ownBumpText(bumpRevision: bigint): string {
  return `This is Kubernetes data. ${bumpText({ bumpRevision })} For a member that etcdutl restores, add --bump-revision=${bumpRevision} --mark-compacted.`;
}

function bumpText({ bumpRevision }: Pick<RestoreReport, 'bumpRevision'>): string {
  return `Revisions continue ${bumpRevision} higher, and the old ones are marked as compacted, so that all watches start again.`;
}

function numbered(steps: readonly string[]): string[] {
  return steps.map((step, index) => `${index + 1}. ${step}`);
}

/** Quotes a name or path that has spaces or other special characters. */
function plain(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : quoteGo(text);
}
