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
/** As kubeadm and RKE2 name it, and as OpenShift does. */
const API_SERVERS = ['kube-apiserver.yaml', 'kube-apiserver-pod.yaml'];
/** Where k3s and RKE2 keep etcd's configuration, seen from each directory on the way. */
const RANCHER_CONFIGS = ['server/db/etcd/config', 'db/etcd/config', 'etcd/config', 'config'];
/** Their EncryptionConfiguration, seen from the directory of that file. */
const RANCHER_KEYS = '../../cred/encryption-config.json';
/** A node whose etcd is external has only the API server. */
const MANIFESTS = ['etcd.yaml', 'etcd-pod.yaml', ...API_SERVERS, ...RANCHER_CONFIGS];
/** The client certificate that kubeadm puts beside etcd's own. */
const KUBEADM_CLIENT = 'healthcheck-client';

/**
 * Sets those of the endpoints and certificates that the user has not given from a static pod.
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
 * Returns the keys that a context names, or else those of the API server at or beside a static pod.
 * The command line has not asked for them, so neither an unusable file nor a missing key is an error.
 * @param stored the file of the context; empty if it names none
 * @param path empty for that of kubeadm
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

async function encryptionFileAt(path: string): Promise<string | undefined> {
  const [first = path] = manifestsAt(path || KUBEADM_MANIFESTS);
  const beside = (name: string): string => join(dirname(first), name);
  if (basename(first) === 'config' && isFile(beside(RANCHER_KEYS))) return beside(RANCHER_KEYS);
  const own = basename(first).startsWith('etcd') ? [] : [first];
  // A pipe has been read already.
  for (const manifest of [...own, ...API_SERVERS.map(beside)].filter(isFile)) {
    for (const { file } of await settingsOf(await read(manifest), read)) {
      const found = file('encryption-provider-config');
      if (found !== '') return found;
    }
  }
  return undefined;
}

/** @throws CommandFailure for the first manifest, if none leads to etcd */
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

/** Returns at least one file, which may not exist. */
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
