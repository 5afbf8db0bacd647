import { posix } from 'node:path';
import type { PlainValue } from '../../../base/plain-value.js';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { ToolError } from '../../../base/tool-error.js';
import { textAt } from '../../decoding/object-fields.js';
import { configIn } from '../../pods/copied-node.js';
import { manifestRefusal } from '../../pods/manifest-refusal.js';
import { containersOf } from '../../pods/pod-spec.js';
import { listedSettings } from '../../pods/static-pod.js';
import { programOfManifest } from './layout.js';
import { CONTROL_PLANE, type Program } from './need.js';

export interface StaticPods {
  readonly programs: readonly Program[];
  /** Why the manifest of a pod of the control plane cannot be read. */
  readonly faults: readonly string[];
  /** Why the kubelet would not start such a pod from a manifest that can. */
  readonly refusals: readonly string[];
  readonly doubts: readonly string[];
}

/** Returns the containers that a kubelet starts from a directory: those of all files without a leading dot. */
export function staticPodsIn(tree: FileTree, directory: string): StaticPods {
  const [programs, faults, doubts]: [Program[], string[], string[]] = [[], [], []];
  const refusals: string[] = [];
  const firstManifests = new Map<string, string>();
  const manifests = tree
    .namesIn(directory)
    .filter((name) => !name.startsWith('.'))
    .map((name) => posix.join(directory, name))
    .filter((path) => tree.find(path)?.kind === 'file')
    // Of several manifests of one pod, that with the usual name is taken for the real one.
    .sort((a, b) => Number(!programOfManifest(a)) - Number(!programOfManifest(b)));
  for (const manifest of manifests) {
    const pod = podIn(tree, manifest);
    if (typeof pod === 'string') {
      // Other programs may have any file in that directory.
      if (programOfManifest(manifest) !== undefined) faults.push(pod);
      continue;
    }
    const name = textAt(pod, 'metadata', 'name') ?? posix.basename(manifest).split('.')[0] ?? '';
    const id = `${textAt(pod, 'metadata', 'namespace')}/${name}`;
    const first = firstManifests.get(id);
    if (first === undefined) firstManifests.set(id, manifest);
    const own = programsOf(pod, name, manifest, first === undefined);
    // The files of a pod with a slip are needed again once that is corrected.
    programs.push(...own);
    const refusal = manifestRefusal(configIn(tree, manifest));
    if (refusal !== undefined) {
      const reasons = own.some(({ isEssential }) => isEssential) ? refusals : doubts;
      reasons.push(`the kubelet does not start ${manifest}: ${refusal}`);
    } else if (first !== undefined) {
      doubts.push(`the kubelet may run ${manifest} in place of ${first}`);
    }
  }
  return { programs, faults, refusals, doubts };
}

/** Returns a pod, or why a file is none. */
function podIn(tree: FileTree, manifest: string): Exclude<PlainValue, string> | string {
  try {
    const pod = configIn(tree, manifest).content;
    return containersOf(pod).length > 0 ? pod : `${manifest} has no pod`;
  } catch (error) {
    if (error instanceof ToolError) return error.message;
    throw error;
  }
}

function programsOf(pod: PlainValue, podName: string, source: string, isReal: boolean): Program[] {
  const containers = containersOf(pod);
  const expected = programOfManifest(source) ?? podName;
  const roles = containers.map(({ name, command: [program] }) => {
    const isMain = name === expected || containers.length === 1;
    const names = [posix.basename(program?.text ?? ''), isMain && expected];
    return CONTROL_PLANE.find((each) => isReal && names.includes(each));
  });
  const podRole = roles.find(Boolean);
  // A pod starts no container until its init containers have run.
  const initial = containersOf(pod, 'initContainers');
  return [...containers, ...initial].map((container, at) => {
    const role = roles[at];
    return {
      name: role ?? (podRole ? `${podRole}'s ${container.name ?? 'helper'}` : podName),
      isEssential: role !== undefined || (at >= containers.length && podRole !== undefined),
      source,
      settings: listedSettings(container.variables, [...container.command, ...container.args]),
      image: container.image.text,
      volumes: container.mounts,
      workingDirectory: container.workingDirectory,
      ownNeeds: [],
    };
  });
}
