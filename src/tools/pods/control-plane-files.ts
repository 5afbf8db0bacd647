import { basename, dirname, join, resolve } from 'node:path';
import type { PlainValue } from '../../base/plain-value.js';
import { isDirectory, isFile } from '../../base/platform/files/path-kinds.js';
import type { TreeReader } from '../../base/platform/files/read-tree.js';
import { ToolError } from '../../base/tool-error.js';
import { listAt, textAt } from '../decoding/object-fields.js';
import { copiedNode } from './copied-node.js';
import { distributionOf, manifestsIn, memberSettingsIn } from './node-layout.js';
import { type ProgramSettings, settingsOf } from './static-pod.js';
import { isWithin } from './volumes.js';

/*
 * Finds the files without which a restored etcd is no control plane, for `--include-control-plane`.
 * Not all of /etc/kubernetes is taken, because kubeadm leaves copies of the data directory there.
 */

/** Beside the directory of the manifests. `static-pod-resources` is OpenShift's. */
const KUBERNETES_FILES = [
  'pki',
  'admin.conf',
  'super-admin.conf',
  'controller-manager.conf',
  'scheduler.conf',
  'kubelet.conf',
  'static-pod-resources',
];
/** In /var/lib/kubelet. Without them the kubelet does not start, and neither do the static pods. */
const KUBELET_FILES = ['config.yaml', 'instance-config.yaml', 'kubeadm-flags.env', 'pki'];
/** In /etc/rancher/k3s or /etc/rancher/rke2. */
const RANCHER_SETTINGS = ['config.yaml', 'config.yaml.d', 'registries.yaml'];
/** kubeadm's names for the volumes of its certificates, which may be anywhere. */
const CERTIFICATE_VOLUMES = ['k8s-certs', 'etcd-certs'];
/** The flags that name what a program writes. */
const OUTPUT_FLAGS = ['data-dir', 'wal-dir', 'audit-log-path', 'log-file', 'log-outputs'];
/** Matches the flags that name a file which a program reads. */
const INPUT_FLAG = /(file|config|-key|-certificate|-authority)$/;
const ESSENTIAL_PODS = [
  'etcd.yaml',
  'kube-apiserver.yaml',
  'kube-controller-manager.yaml',
  'kube-scheduler.yaml',
];

export interface ControlPlane {
  /** The name of the node's member, if its manifest has one. */
  readonly member?: string | undefined;
  /** How many of the essential pods the node has. */
  readonly pods: number;
}

/**
 * Adds the files of the control plane. What is missing or invalid goes into `reader.problems`.
 * @param staticPods the value of `--static-pod`, or kubeadm's directory
 */
export async function addControlPlane(
  reader: TreeReader,
  staticPods: string,
): Promise<ControlPlane> {
  // The directory may have been moved away or deleted, while the files beside it still change.
  const isOrWasDirectory = (path: string): boolean =>
    isDirectory(path) || (basename(path) === 'manifests' && !isFile(path));
  const node = { isFile, isDirectory: isOrWasDirectory };
  const [first = staticPods] = manifestsIn(node, resolve(staticPods));
  if (distributionOf(first) === 'rancher') {
    await addRancherServer(reader, join(dirname(first), '..', '..'));
    return { pods: 0 };
  }
  await reader.add(first, 'required');
  // The path may be mistyped, and then the directories around it are none of Kubernetes.
  if (!isFile(first) && basename(dirname(first)) !== 'manifests') return { pods: 0 };
  const directory = dirname(first);
  const root = dirname(directory);
  await reader.add(directory, 'if-present');
  for (const name of KUBERNETES_FILES) await reader.add(join(root, name), 'if-present');
  if (root.endsWith(join('etc', 'kubernetes'))) {
    for (const name of KUBELET_FILES)
      await reader.add(join(root, '../../var/lib/kubelet', name), 'if-present');
  }

  const realDirectory = reader.tree.find(directory)?.path;
  let member: string | undefined;
  for (const { path } of reader.tree.files) {
    if (dirname(path) !== realDirectory || !/^[^.].*\.(ya?ml|json)$/.test(basename(path))) continue;
    try {
      await addPod(reader, path, root);
      if (basename(path) === basename(first))
        member = (await memberSettingsIn(copiedNode(reader.tree), path))?.values.get('name');
    } catch (error) {
      if (!(error instanceof ToolError)) throw error;
      // Other programs may have any file in that directory. It is included as it is.
      if (ESSENTIAL_PODS.includes(basename(path))) reader.problems.add(error.message);
    }
  }
  const pods = ESSENTIAL_PODS.filter((name) => reader.tree.find(join(directory, name))).length;
  // OpenShift takes the name from a variable.
  return { member: member?.includes('$') ? undefined : member, pods };
}

/** k3s and RKE2 keep their certificates in etcd, encrypted with the token. */
async function addRancherServer(reader: TreeReader, server: string): Promise<void> {
  await reader.add(join(server, 'token'), 'required');
  await reader.add(join(server, 'cred', 'encryption-config.json'), 'if-present');
  const [, root, product] = /^(.*)\/var\/lib\/rancher\/(k3s|rke2)\/server$/.exec(server) ?? [];
  if (root === undefined) return;
  for (const name of RANCHER_SETTINGS)
    await reader.add(`${root}/etc/rancher/${product}/${name}`, 'if-present');
  await reader.add(`${root}/etc/rancher/node/password`, 'if-present');
}

/** Adds the files that a pod's flags name, and its volumes with configuration. */
async function addPod(reader: TreeReader, manifest: string, root: string): Promise<void> {
  const read = async (path: string): Promise<PlainValue> => {
    await reader.add(path, 'if-present');
    return copiedNode(reader.tree).read(path);
  };
  const pod = await read(manifest);
  const programs = await settingsOf(pod, read);
  const isEssential = ESSENTIAL_PODS.includes(basename(manifest));
  for (const { values, file } of programs) {
    for (const flag of values.keys()) {
      const path = file(flag);
      if (!path.startsWith('/') || OUTPUT_FLAGS.includes(flag) || isDirectory(path)) continue;
      // kubeadm can make a kubeconfig again from the CA.
      const isNeeded = isEssential && !flag.endsWith('kubeconfig');
      if (INPUT_FLAG.test(flag)) await reader.add(path, isNeeded ? 'required' : 'if-present');
    }
  }
  for (const path of configurationVolumes(pod, programs, root))
    await reader.add(path, 'if-present');
}

/** A configuration may name further files, such as the kubeconfig of a webhook, in its volume. */
function configurationVolumes(
  pod: PlainValue,
  programs: readonly ProgramSettings[],
  root: string,
): string[] {
  const outputs = programs.flatMap(({ file }) => OUTPUT_FLAGS.map(file)).filter(Boolean);
  return listAt(pod, 'spec', 'volumes').flatMap((volume) => {
    const path = resolve('/', textAt(volume, 'hostPath', 'path') ?? root);
    if (path === root || outputs.some((output) => isWithin(output, path))) return [];
    const hasCertificates = CERTIFICATE_VOLUMES.includes(textAt(volume, 'name') ?? '');
    const isOfKubernetes = basename(root) === 'kubernetes' && isWithin(path, root);
    return hasCertificates || isOfKubernetes ? [path] : [];
  });
}
