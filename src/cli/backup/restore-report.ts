import { quoteGo } from '../../base/go-format.js';
import type { RestoredData } from '../../tools/backup/restore/restore.js';
import { type NodeReport, nodeJson, nodeLines, podSteps } from './node-report.js';

/** What `backup restore` has created. */
export interface RestoreReport extends RestoredData {
  /** The revision of the keys; undefined if the snapshot has no manifest. */
  readonly revision: number | undefined;
  readonly bumpRevision: bigint;
  readonly isForKubernetes: boolean;
  /** Whether all members of the cluster were restored. */
  readonly isWholeCluster: boolean;
  /** The snapshot file that was written instead of data directories. */
  readonly snapshot?: string | undefined;
  readonly node?: NodeReport | undefined;
}

const START_STEPS = [
  'Start all members with the same flags as before, except for --data-dir.',
  'Wait until `etcdctl endpoint health --cluster` succeeds.',
];

/** Says what was restored, and what to do next. */
export function reportText(report: RestoreReport): string {
  const { revision, members, isWholeCluster, isForKubernetes, snapshot, node } = report;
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
  if (node?.pod !== undefined)
    return `${[...lines, bumpText(report), '', ...numbered(podSteps(node.pod))].join('\n')}\n`;
  if (members.length === 0 || (!isWholeCluster && !isForKubernetes)) return `${lines.join('\n')}\n`;
  const steps = isForKubernetes ? kubernetesSteps(report) : clusterSteps();
  return `${[...lines, '', ...steps].join('\n')}\n`;
}

export function reportJson(report: RestoreReport): string {
  const { revision, bumpRevision, members, alarms, snapshot, node } = report;
  const active = alarms.length === 0 ? {} : { alarms };
  const more = { snapshot, ...(node && nodeJson(node)) };
  return `${JSON.stringify({ revision, bumpRevision: Number(bumpRevision), members, ...active, ...more })}\n`;
}

function clusterSteps(): string[] {
  return numbered([
    'Stop all members of the old cluster.',
    'Move each directory to the host of its member.',
    ...START_STEPS,
  ]);
}

/**
 * Returns the restore steps in the order that the Kubernetes documentation recommends: no API
 * server may run while etcd is restored, and components that cache the data are restarted
 * afterwards.
 */
function kubernetesSteps(report: RestoreReport): string[] {
  const { isWholeCluster, bumpRevision } = report;
  const others = `Restore the other members from the same backup, with --bump-revision=${bumpRevision} --mark-compacted.`;
  return [
    bumpText(report),
    '',
    ...numbered([
      'Stop kube-apiserver on all control plane nodes.',
      'Stop all members of etcd.',
      ...(isWholeCluster ? [] : [others]),
      'Move each directory to the host of its member.',
      ...START_STEPS,
      'Start kube-apiserver on all control plane nodes.',
      'Restart kube-controller-manager and kube-scheduler.',
      'Restart kubelet on all nodes, and then operators and other controllers.',
    ]),
  ];
}

function bumpText({ bumpRevision }: RestoreReport): string {
  return `Revisions continue ${bumpRevision} higher, and the old ones are marked as compacted, so that all watches start again.`;
}

function numbered(steps: readonly string[]): string[] {
  return steps.map((step, index) => `${index + 1}. ${step}`);
}

/** Quotes a name or path that has spaces or other special characters. */
function plain(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : quoteGo(text);
}
