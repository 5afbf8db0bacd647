import { posix } from 'node:path';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { CONTROL_PLANE } from './need.js';

/** Where the search for the files of a node begins. */
export type Layout = {
  /** The directory that stands for `/`, as when a disk is mounted elsewhere. Undefined if unknown. */
  readonly root: string | undefined;
} & (
  | { readonly kind: 'pods'; readonly manifests: string }
  | { readonly kind: 'rancher'; readonly server: string; readonly product: string }
);

const RANCHER_SERVER = /^(.*)\/var\/lib\/rancher\/(k3s|rke2)\/server$/;

export function podLayout(manifests: string): Layout {
  const root = /^(.*)\/etc\/kubernetes\/[^/]+$/.exec(manifests)?.[1];
  return { kind: 'pods', manifests, root: root === '' ? '/' : root };
}

/** @param server the directory of the token, which `--data-dir` of k3s and RKE2 can move */
export function rancherLayout(server: string): Layout {
  const [, prefix, product = server.includes('rke2') ? 'rke2' : 'k3s'] =
    RANCHER_SERVER.exec(server) ?? [];
  return { kind: 'rancher', server, product, root: prefix || '/' };
}

/** Returns the program of the control plane whose manifest has this name with kubeadm or OpenShift. */
export function programOfManifest(path: string): string | undefined {
  const name = /^(.*?)(-pod)?\.yaml$/.exec(posix.basename(path))?.[1];
  return CONTROL_PLANE.find((each) => each === name);
}

/** Recognizes the layout of a copy of a node's files. Undefined if they are of no control plane. */
export function layoutIn(tree: FileTree): Layout | undefined {
  const paths = tree.entries.map(({ path }) => path).sort((a, b) => a.length - b.length);
  const server =
    paths.find((path) => RANCHER_SERVER.test(path)) ??
    paths.find((path) => path.endsWith('/server/token'))?.replace(/\/token$/, '');
  if (server !== undefined) return rancherLayout(server);
  // Copies of manifests, such as kubeadm's from before an upgrade, lie deeper than the real ones.
  const withPods = paths.filter(programOfManifest).map((path) => posix.dirname(path));
  const manifests =
    paths.find((path) => path.endsWith('/etc/kubernetes/manifests')) ??
    withPods.find((path) => posix.basename(path) === 'manifests') ??
    withPods[0] ??
    paths.find((path) => path.endsWith('/etc/kubernetes/pki'))?.replace(/pki$/, 'manifests');
  return manifests === undefined ? undefined : podLayout(manifests);
}

/** Returns a path as the node itself names it. */
export function pathOnNode({ root }: Layout, path: string): string {
  const isBelow = root !== undefined && root !== '/' && `${path}/`.startsWith(`${root}/`);
  return isBelow ? path.slice(root.length) || '/' : path;
}
