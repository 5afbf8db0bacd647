import { join, posix, resolve } from 'node:path';
import { counted } from '../../base/counted.js';
import { isoText } from '../../base/period.js';
import { shellWord } from '../../base/shell-word.js';
import { shownText } from '../../base/shown-key.js';
import type { AtRestKeys } from '../../tools/backup/included/at-rest-keys.js';
import { staticPodFlag } from '../../tools/backup/restore/node-plan.js';
import type { PodMember } from '../../tools/backup/restore/pod-member.js';
import type { FilesOfNode } from '../../tools/backup/restore/stored-files.js';
import { CommandFailure, ExitCode } from '../exit.js';

/** What `backup restore` has done for a node beyond its data, and what is left to do. */
export interface NodeReport {
  /** The files that were written, below `root`. */
  readonly files: (FilesOfNode & { readonly root: string }) | undefined;
  readonly atRest: AtRestKeys;
  readonly pod: PodReport | undefined;
}

interface PodReport {
  readonly member: PodMember;
  readonly restoredDirectory: string;
  /** Whether the machine still had the manifest, so that its control plane may be running. */
  readonly isLocal: boolean;
  /** Puts the files in their places, if the machine may lack them. */
  readonly filesCommand: string | undefined;
  /** One command for each other member. */
  readonly otherCommands: readonly string[];
}

const API_SERVER_FILE = /\/(pki\/sa\.key|kube-apiserver\.yaml)$/;
const SHOWN_DIRECTORIES = 8;

/** Says which files were restored, and which at-rest keys work. */
export function nodeLines({ files, atRest: { proven, failures } }: NodeReport): string[] {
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

export function nodeJson({ files, atRest }: NodeReport): object {
  return {
    files: files && {
      node: files.archive.node,
      time: isoText(files.archive.millis),
      complete: files.isComplete,
      paths: files.tree.files.map(({ path }) => join(files.root, path)),
    },
    at_rest: atRest,
  };
}

/** Returns the steps that are left on a node of kubeadm. */
export function podSteps(pod: PodReport): string[] {
  const { member, restoredDirectory, isLocal, filesCommand, otherCommands } = pod;
  const step = (text: string, commands: readonly string[]) => [text, ...commands].join('\n     ');
  const steps: string[] = [];
  if (resolve(restoredDirectory) !== resolve(member.directory)) {
    const wal = member.walDirectory && `, and its WAL to ${shellWord(member.walDirectory)}`;
    steps.push(
      `Stop etcd, and move ${shellWord(restoredDirectory)} to ${shellWord(member.directory)}${wal}.`,
    );
  }
  if (otherCommands.length > 0) {
    const text =
      'On each other node that you have not restored yet, stop etcd and the API server, move any old data away, and restore the same state:';
    steps.push(step(text, otherCommands));
  }
  if (filesCommand !== undefined)
    steps.push(
      step('Move the manifests back or, if the node has lost its files, restore them:', [
        filesCommand,
      ]),
    );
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

/** @throws CommandFailure if the restored node is known to lack something */
export function requireWholeNode({ files, atRest }: NodeReport): void {
  if (atRest.failures.length > 0) {
    const hint =
      'the API server cannot read such values until its configuration has their key; --files-to DIR writes the files of the backup, if it includes any';
    throw new CommandFailure(ExitCode.Incomplete, atRest.failures.join('\n'), { hint });
  }
  // A node with etcd alone has no use for at-rest keys.
  const hasApiServer = files?.tree.files.some(({ path }) => API_SERVER_FILE.test(path));
  if (hasApiServer && atRest.unconfigured.length > 0)
    throw new CommandFailure(
      ExitCode.Incomplete,
      `the restored files lack ${atRest.unconfigured.join(' and ')}`,
    );
  if (files?.isComplete === false) {
    const message =
      'some files are missing, because they could not be read when the backup was made';
    throw new CommandFailure(ExitCode.Incomplete, message);
  }
}
