/**
 * Implements `--kubeadm` and `--static-pod`. On a node of a Kubernetes control plane, etcd and the
 * API server run as static pods, whose manifests already name etcd's endpoints and certificates.
 * This file finds those manifests and takes the settings from them, so that the user need not type
 * them. k3s and RKE2 keep the same settings in a configuration file of etcd.
 */

import { existsSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { DecryptionKeys } from '../../../tools/decoding/encrypted-value.js';
import {
  connectionOf,
  type PodConnection,
  settingsOf,
} from '../../../tools/kubernetes/static-pod.js';
import { readConfigFile } from '../../decoding/config-file.js';
import { badArguments, CommandFailure, ExitCode } from '../../exit.js';
import { EMPTY_HINT } from '../args/empty-values.js';
import type { Terminal } from '../terminal/terminal.js';
import type { EnvironmentTarget } from './environment.js';

const KUBEADM_MANIFESTS = '/etc/kubernetes/manifests';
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
/**
 * The name, without `.crt` or `.key`, of the client certificate that kubeadm puts beside etcd's
 * server certificate.
 */
const KUBEADM_CLIENT = 'healthcheck-client';

/**
 * Takes the endpoints and the certificates from a static pod, except for those that the user has
 * given.
 * @param path a manifest, etcd's configuration file, or a directory with one of them
 * @throws CommandFailure
 */
export async function applyStaticPod(
  { values, given }: EnvironmentTarget,
  path: string = KUBEADM_MANIFESTS,
): Promise<void> {
  if (path === '') throw badArguments('--static-pod must not be empty', { hint: EMPTY_HINT });
  const connection = await connectionAt(path);
  if (!given.has('endpoints')) values.endpoints = connection.endpoints;
  if (!given.has('cacert')) values.cacert = connection.caFile;
  if (!given.has('cert') && !given.has('key')) Object.assign(values, clientPair(connection));
}

/**
 * Returns the keys with which the API server encrypts values such as Secrets. They come from the
 * file that the context names, or else from the file that the API server's manifest names.
 *
 * The user has not asked for decryption on the command line. So a file that cannot be used only
 * causes a warning, and a value that none of the keys decrypts does not fail the command.
 * @param stored the context's `encryption-provider-config`; empty if it has none
 * @param path the value of `--static-pod`; empty for kubeadm's directory
 */
export async function keysOfCluster(
  stored: string,
  path: string,
  terminal: Terminal,
): Promise<DecryptionKeys | undefined> {
  try {
    const file = stored || (await encryptionFileAt(path));
    if (file === undefined) return undefined;
    const { readEncryptionConfig } = await import('../../decoding/encryption-file.js');
    const keys = await readEncryptionConfig(file);
    return { decrypt: keys.decrypt.bind(keys), firstFailure: undefined };
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    terminal.error(`Warning: the API server's encryption keys are not used: ${error.message}\n`);
    return undefined;
  }
}

/** Returns the path of the API server's EncryptionConfiguration, if the node has one. */
async function encryptionFileAt(path: string): Promise<string | undefined> {
  const [first = path] = manifestsAt(path || KUBEADM_MANIFESTS);
  const beside = (name: string): string => join(dirname(first), name);
  if (basename(first) === 'config' && isFile(beside(RANCHER_KEYS))) return beside(RANCHER_KEYS);
  const own = basename(first).startsWith('etcd') ? [] : [first];
  // Only regular files are read. `--static-pod` may name a pipe, which can be read only once, and
  // `applyStaticPod` has already read it to find the endpoints.
  for (const manifest of [...own, ...API_SERVERS.map(beside)].filter(isFile)) {
    for (const { file } of await settingsOf(await read(manifest), read)) {
      const found = file('encryption-provider-config');
      if (found !== '') return found;
    }
  }
  return undefined;
}

/**
 * Returns the settings from the first manifest that says how to reach etcd.
 * @throws CommandFailure with the problem of the first manifest, if none says so
 */
async function connectionAt(path: string): Promise<PodConnection> {
  let failure: CommandFailure | undefined;
  for (const file of manifestsAt(path)) {
    try {
      const connection = connectionOf(await settingsOf(await read(file), read));
      if (connection !== undefined) return connection;
      const message = `${file} has no pod with --listen-client-urls or --etcd-servers`;
      failure ??= new CommandFailure(ExitCode.Error, message);
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      failure ??= error;
    }
  }
  throw failure;
}

function read(file: string): ReturnType<typeof readConfigFile> {
  return readConfigFile(file).catch((error: unknown) => {
    if (!(error instanceof CommandFailure) || error.cause === undefined) throw error;
    const hint =
      'static pods are on the nodes of a control plane, and only root may read them; on k3s and RKE2, use --static-pod /var/lib/rancher/k3s or /var/lib/rancher/rke2';
    throw new CommandFailure(error.exitCode, error.message, { hint, cause: error });
  });
}

/**
 * Returns the manifests in a directory, or the path itself if it is not a directory. For a
 * directory without any, this returns the path of the missing `etcd.yaml`, so that the error names
 * a file.
 */
export function manifestsAt(path: string = KUBEADM_MANIFESTS): string[] {
  const isDirectory =
    path === KUBEADM_MANIFESTS || (existsSync(path) && statSync(path).isDirectory());
  if (!isDirectory) return [path];
  const files = MANIFESTS.map((name) => join(path, name));
  return files.some(isFile) ? files.filter(isFile) : files.slice(0, 1);
}

function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile();
}

/**
 * Chooses the certificate and key with which to connect. etcd's manifest names only the server's
 * own pair, so kubeadm's client certificate in the same directory is preferred if it exists.
 */
function clientPair({ certFile, keyFile, isServerCertificate }: PodConnection): {
  readonly cert: string;
  readonly key: string;
} {
  const client = join(dirname(certFile), KUBEADM_CLIENT);
  const hasClient = isServerCertificate && certFile !== '' && existsSync(`${client}.crt`);
  return hasClient
    ? { cert: `${client}.crt`, key: `${client}.key` }
    : { cert: certFile, key: keyFile };
}
