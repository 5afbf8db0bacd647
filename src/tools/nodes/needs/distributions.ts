import { posix } from 'node:path';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { listedSettings } from '../../pods/static-pod.js';
import type { Layout } from './layout.js';
import type { Need, Program } from './need.js';
import { rancherSettings } from './rancher-settings.js';
import { variablesIn } from './services.js';

/*
 * What kubeadm, OpenShift, k3s and RKE2 read by convention, so that no setting names it. Not all of
 * /etc/kubernetes is taken, because kubeadm leaves copies of the data directory there.
 */

/** Beside the directory of the manifests. `static-pod-resources` is OpenShift's. */
const KUBEADM_PATHS = [
  'pki',
  'pki/etcd/healthcheck-client.crt',
  'admin.conf',
  'super-admin.conf',
  'controller-manager.conf',
  'scheduler.conf',
  'kubelet.conf',
  'static-pod-resources',
];
/** In /var/lib/kubelet. */
const KUBELET_PATHS = ['config.yaml', 'instance-config.yaml', 'kubeadm-flags.env', 'pki'];
/** Where kubespray and Red Hat's package keep the variables of etcd. */
const ETCD_VARIABLES = ['etc/etcd.env', 'etc/etcd/etcd.conf'];
const CONTAINERD_TEMPLATES = ['config.toml.tmpl', 'config-v3.toml.tmpl'];

const ifPresent = (path: string) => ({ path, lack: 'harmless', extent: 'all' }) as const;

/** Returns the paths that are read before any program is known. */
export function conventionalNeeds(layout: Layout): Need[] {
  if (layout.kind === 'rancher') return [];
  const { manifests, root } = layout;
  const kubelet = root === undefined ? [] : KUBELET_PATHS;
  const needsOf = (neededBy: string, paths: readonly string[]): Need[] =>
    paths.map((path) => ({ ...ifPresent(path), neededBy, isEssential: true }));
  return [
    ...needsOf('kubelet', [manifests]),
    ...needsOf(
      'kubeadm',
      KUBEADM_PATHS.map((name) => posix.join(manifests, '..', name)),
    ),
    ...needsOf(
      'kubelet',
      kubelet.map((name) => posix.join(root ?? '', 'var/lib/kubelet', name)),
    ),
  ];
}

/**
 * Returns kubeadm's kubelet, for files without its unit: those of an earlier release, or of a backup
 * in a container. Only kubeadm writes `kubeadm-flags.env`, and its unit is the same everywhere.
 */
export function kubeadmKubelet(tree: FileTree, root: string): Program[] {
  const source = posix.join(root, 'var/lib/kubelet/kubeadm-flags.env');
  if (!tree.has(source)) return [];
  const flags = variablesIn(tree, source).flatMap(({ value = '' }) => value.split(/\s+/));
  const words = [
    'kubelet',
    `--bootstrap-kubeconfig=${posix.join(root, 'etc/kubernetes/bootstrap-kubelet.conf')}`,
    `--kubeconfig=${posix.join(root, 'etc/kubernetes/kubelet.conf')}`,
    `--config=${posix.join(root, 'var/lib/kubelet/config.yaml')}`,
    ...flags,
  ];
  const settings = listedSettings(
    [],
    words.map((text) => ({ text })),
  );
  return [
    { name: 'kubelet', isEssential: true, source, settings, volumes: undefined, ownNeeds: [] },
  ];
}

/** Returns what the usual files of variables say, for an etcd whose unit is not known. */
export function etcdWithoutUnit(tree: FileTree, root: string): Program[] {
  return ETCD_VARIABLES.map((name) => posix.join(root, name)).map((source) => ({
    name: "etcd's settings",
    isEssential: false,
    source,
    settings: listedSettings(variablesIn(tree, source), []),
    volumes: undefined,
    ownNeeds: [ifPresent(source)],
  }));
}

/** Returns k3s or RKE2. Both keep their certificates in etcd, encrypted with the token. */
export function rancherServer(
  tree: FileTree,
  { server, product, root = '/' }: Layout & { readonly kind: 'rancher' },
  service: Program | undefined,
): Program {
  const token = posix.join(server, 'token');
  const directory = posix.join(root, 'etc/rancher', product);
  const { config, settings, refusals } = rancherSettings(
    tree,
    root,
    product,
    service?.settings ?? [],
  );
  const optional = [
    posix.join(server, 'cred/encryption-config.json'),
    posix.join(directory, 'registries.yaml'),
    posix.join(directory, 'audit-policy.yaml'),
    ...CONTAINERD_TEMPLATES.map((name) => posix.join(server, '../agent/etc/containerd', name)),
    posix.join(root, 'etc/rancher/node/password'),
  ];
  return {
    source: token,
    ...service,
    name: product,
    isEssential: true,
    settings,
    refusals,
    volumes: undefined,
    ownNeeds: [
      { path: token, lack: 'fatal', extent: 'all' },
      ...(service?.ownNeeds ?? []),
      ...[config, `${config}.d`].map((path) => ({ ...ifPresent(path), isApplied: true })),
      ...optional.map(ifPresent),
    ],
  };
}
