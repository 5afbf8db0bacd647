import { posix } from 'node:path';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { ToolError } from '../../../base/tool-error.js';
import { copiedNode } from '../../pods/copied-node.js';
import { programSettings, valuesOf } from '../../pods/static-pod.js';
import {
  conventionalNeeds,
  etcdWithoutUnit,
  kubeadmKubelet,
  rancherServer,
} from './distributions.js';
import type { Layout } from './layout.js';
import { withPassedFlags } from './named-files.js';
import type { ConfiguredProgram, Need, Program, Volume } from './need.js';
import { staticPodsIn } from './pod-programs.js';
import { ProgramNeeds } from './program-needs.js';
import { type SecondEtcd, secondEtcdsIn } from './second-etcd.js';
import { BACKUP_PROGRAM, servicesIn } from './services.js';

/*
 * The one function from the files of a node to what they need. A backup adds what it returns, until
 * it returns nothing new. A drill and a restore apply it to an archive, and find what that lacks.
 */

export interface NodeNeeds {
  readonly layout: Layout;
  readonly programs: readonly ConfiguredProgram[];
  /** A path is listed for each program that reads it. */
  readonly needs: readonly Need[];
  /** Why the manifest of an essential pod cannot be read, so that its needs are unknown. */
  readonly faults: readonly string[];
  /** Why an essential program does not start although its files are there. */
  readonly refusals: readonly string[];
  /** Why the programs may need more than `needs`. */
  readonly gaps: readonly string[];
  readonly secondEtcds: readonly SecondEtcd[];
}

/** @param host the node's host name */
export async function needsOf(tree: FileTree, layout: Layout, host: string): Promise<NodeNeeds> {
  const found: { readonly program: Program; readonly reads: ProgramNeeds }[] = [];
  const examine = (program: Program, sockets: readonly string[] = []): void => {
    found.push({ program, reads: new ProgramNeeds(tree, layout, program, sockets) });
  };
  const pods = layout.kind === 'pods' ? [staticPodsIn(tree, layout.manifests)] : [];
  const hasEtcdPod = pods.some(({ programs }) => programs.some(({ name }) => name === 'etcd'));
  for (const program of await hostPrograms(tree, layout, host, hasEtcdPod)) examine(program);

  const ownDirectory = layout.kind === 'pods' ? tree.find(layout.manifests) : undefined;
  for (const directory of new Set(found.flatMap(({ reads }) => reads.podDirectories)))
    if (tree.find(directory) !== ownDirectory) pods.push(staticPodsIn(tree, directory));
  const containers = pods.flatMap(({ programs }) => programs);
  for (const program of containers.filter(({ isEssential }) => isEssential)) examine(program);

  // An API server is not ready without the pod that serves its socket, such as a KMS plugin.
  const sockets = found.flatMap(({ program, reads }) =>
    program.name === 'kube-apiserver' ? reads.sockets : [],
  );
  for (const program of containers.filter(({ isEssential }) => !isEssential))
    examine(
      { ...program, isEssential: sockets.some((socket) => mayServe(program, socket)) },
      sockets,
    );
  const unserved = [...new Set(sockets)]
    .filter((socket) => !containers.some((program) => mayServe(program, socket)))
    .map(
      (socket) =>
        `no static pod serves the socket ${socket} of kube-apiserver; the files of its program need --include`,
    );
  const secondEtcds = found.flatMap(({ program, reads }) =>
    program.isEssential ? secondEtcdsIn(reads.settings) : [],
  );

  return {
    layout,
    secondEtcds,
    programs: await Promise.all(found.map(({ program }) => configured(tree, program))),
    needs: [...conventionalNeeds(layout), ...found.flatMap(({ reads }) => reads.needs)],
    faults: pods.flatMap(({ faults }) => faults),
    refusals: [
      ...pods.flatMap(({ refusals }) => refusals),
      ...found.flatMap(({ program, reads }) => [...(program.refusals ?? []), ...reads.refusals]),
    ],
    gaps: [
      ...pods.flatMap(({ doubts }) => doubts),
      ...found.flatMap(({ reads }) => reads.gaps),
      ...unserved,
      ...secondEtcds.map(({ note }) => note),
    ],
  };
}

export function programNamed(node: NodeNeeds, name: string): ConfiguredProgram | undefined {
  return node.programs.find((each) => each.name === name && each.isEssential);
}

/** Returns k3s or RKE2 with the flags that it passes to its API server, beside which it has its own. */
export function embeddedApiServer(node: NodeNeeds): ConfiguredProgram | undefined {
  const server = node.layout.kind === 'rancher' && programNamed(node, node.layout.product);
  if (!server) return undefined;
  const passed = server.settings.filter(([name]) => name === 'kube-apiserver-arg');
  const values = valuesOf(withPassedFlags(passed));
  return { ...server, values, file: (name) => values.get(name) ?? '', hasAllSettings: false };
}

/** Returns the services that belong to this layout. A package may have left units of others. */
export async function usedServices(
  tree: FileTree,
  layout: Layout,
  host: string,
  hasEtcdPod: boolean,
): Promise<Program[]> {
  const services = layout.root === undefined ? [] : await servicesIn(tree, layout.root, host);
  const unused = ['k3s', 'rke2', ...(hasEtcdPod ? ['etcd'] : [])];
  return services.filter(({ name }) =>
    layout.kind === 'pods'
      ? !unused.includes(name)
      : [layout.product, BACKUP_PROGRAM].includes(name),
  );
}

async function hostPrograms(
  tree: FileTree,
  layout: Layout,
  host: string,
  hasEtcdPod: boolean,
): Promise<Program[]> {
  const services = await usedServices(tree, layout, host, hasEtcdPod);
  const serviceOf = (name: string) => services.find((each) => each.name === name);
  if (layout.kind === 'rancher') {
    const server = serviceOf(layout.product);
    return [rancherServer(tree, layout, server), ...services.filter((each) => each !== server)];
  }
  const { root } = layout;
  if (root === undefined) return [];
  return [
    ...services,
    ...(serviceOf('kubelet') ? [] : kubeadmKubelet(tree, root)),
    ...(hasEtcdPod || serviceOf('etcd') ? [] : etcdWithoutUnit(tree, root)),
  ];
}

function mayServe({ name, volumes = [] }: Program, socket: string): boolean {
  const hasSocket = ({ hostPath, isReadOnly }: Volume): boolean =>
    !isReadOnly && hostPath === posix.dirname(socket);
  // A stale copy of the API server's manifest mounts that directory too.
  return name !== 'kube-apiserver' && volumes.some(hasSocket);
}

async function configured(tree: FileTree, program: Program): Promise<ConfiguredProgram> {
  let hasAllSettings = true;
  const read = (path: string) =>
    copiedNode(tree)
      .read(path)
      .catch((error: unknown) => {
        if (!(error instanceof ToolError)) throw error;
        hasAllSettings = false;
        return null;
      });
  const settings = await programSettings(valuesOf(program.settings), program.volumes ?? [], read);
  return { ...program, ...settings, hasAllSettings };
}
