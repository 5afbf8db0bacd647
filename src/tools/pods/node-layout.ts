import { basename, dirname, join, posix } from 'node:path';
import type { PlainValue } from '../../base/plain-value.js';
import { DEFAULT_REGISTRY_PREFIX } from '../decoding/object-key.js';
import type { ConfigText } from './config-text.js';
import { type ProgramSettings, settingsOf } from './static-pod.js';

/*
 * Where kubeadm, OpenShift, k3s and RKE2 keep the settings of etcd and of the API server. The same
 * rules apply to this machine and to the files that a backup includes.
 */

export const KUBEADM_MANIFESTS = '/etc/kubernetes/manifests';
/** The name of the API server's manifest with kubeadm and RKE2, and its name with OpenShift. */
const API_SERVERS = ['kube-apiserver.yaml', 'kube-apiserver-pod.yaml'];
/**
 * The path of etcd's configuration file with k3s and RKE2, relative to each directory that the user
 * may name: `/var/lib/rancher/k3s`, its subdirectory `server`, and so on.
 */
const RANCHER_CONFIGS = ['server/db/etcd/config', 'db/etcd/config', 'etcd/config', 'config'];
/**
 * The file with the encryption keys of k3s and RKE2, relative to the directory of etcd's
 * configuration file.
 */
const RANCHER_KEYS = '../../cred/encryption-config.json';
/**
 * The files to look for in a directory, in order of preference. A node whose etcd runs on other
 * machines has no manifest of etcd, but its API server's manifest also names etcd's endpoints and
 * certificates.
 */
const MANIFESTS = ['etcd.yaml', 'etcd-pod.yaml', ...API_SERVERS, ...RANCHER_CONFIGS];

/** The files of a control-plane node. Symbolic links are followed. */
export interface NodeFiles {
  isFile(path: string): boolean;
  isDirectory(path: string): boolean;
  /** Reads a YAML file. Its error has a `cause` if the system refuses. */
  readonly open: (path: string) => Promise<ConfigText>;
  /** Returns the content of such a file. */
  readonly read: (path: string) => Promise<PlainValue>;
}

/**
 * Returns the manifests in a directory, or the path itself if it is not a directory. For a
 * directory without any, this returns the path of the missing `etcd.yaml`, so that the error names
 * a file.
 */
export function manifestsIn(node: Omit<NodeFiles, 'read' | 'open'>, path: string): string[] {
  if (path !== KUBEADM_MANIFESTS && !node.isDirectory(path)) return [path];
  const files = MANIFESTS.map((name) => join(path, name));
  const present = files.filter((file) => node.isFile(file));
  return present.length > 0 ? present : files.slice(0, 1);
}

/** Says who has written one of the files of {@link manifestsIn}. `rancher` is k3s or RKE2. */
export function distributionOf(manifest: string): 'kubeadm' | 'openshift' | 'rancher' {
  if (basename(manifest) === 'config') return 'rancher';
  return /^(etcd|kube-apiserver)-pod\.yaml$/.test(basename(manifest)) ? 'openshift' : 'kubeadm';
}

/** What is known of an API server. It decides which configurations it accepts. */
export interface ApiServer {
  /** The 34 of Kubernetes 1.34, from the tag of its image. */
  readonly minor?: number | undefined;
  readonly flags?: ReadonlyMap<string, string> | undefined;
}

/** How an API server stores its objects. */
export interface StorageSettings {
  /** The file that has the API server's flags. */
  readonly source: string;
  /** The path of its EncryptionConfiguration; undefined if it has none. */
  readonly config: string | undefined;
  /** The start of its keys in etcd, with a slash at both ends. Undefined if it is not known. */
  readonly prefix: string | undefined;
  readonly server?: ApiServer;
}

export function storageSettingsOf(
  source: string,
  { values, file, image = '' }: ProgramSettings,
): StorageSettings {
  const prefix = values.get('etcd-prefix') ?? DEFAULT_REGISTRY_PREFIX;
  const minor = /:v?1\.(\d+)\.\d[^/]*$/.exec(image)?.[1];
  return {
    source,
    server: { minor: minor === undefined ? undefined : Number(minor), flags: values },
    config: file('encryption-provider-config') || undefined,
    prefix: prefix.includes('$') ? undefined : posix.join('/', prefix, '/'),
  };
}

/** Returns undefined if the node has no API server whose settings are known. */
export async function storageSettingsIn(
  node: NodeFiles,
  path: string,
): Promise<StorageSettings | undefined> {
  const [first = path] = manifestsIn(node, path);
  const beside = (name: string): string => join(dirname(first), name);
  if (distributionOf(first) === 'rancher' && node.isFile(beside(RANCHER_KEYS)))
    return { source: first, config: beside(RANCHER_KEYS), prefix: undefined };
  const own = basename(first).startsWith('etcd') ? [] : [first];
  const found: StorageSettings[] = [];
  // Only regular files are read. `--static-pod` may name a pipe, which can be read only once, and
  // has already been read to find the endpoints.
  for (const manifest of new Set([...own, ...API_SERVERS.map(beside)])) {
    if (!node.isFile(manifest)) continue;
    for (const program of await settingsOf(await node.read(manifest), node.read)) {
      const settings = storageSettingsOf(manifest, program);
      if (settings.config !== undefined) return settings;
      if (program.values.has('etcd-servers')) found.push(settings);
    }
  }
  return found[0];
}

/** Returns the settings of the member that a manifest runs; undefined if it runs none. */
export async function memberSettingsIn(
  { read }: NodeFiles,
  manifest: string,
): Promise<ProgramSettings | undefined> {
  const programs = await settingsOf(await read(manifest), read);
  return programs.find(({ values }) => values.has('data-dir'));
}
