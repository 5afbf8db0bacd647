/**
 * Implements `--kubeadm` and `--static-pod`. On a node of a Kubernetes control plane, etcd and the
 * API server run as static pods, whose manifests already name etcd's endpoints and certificates.
 * This file finds those manifests and takes the settings from them, so that the user need not type
 * them. k3s and RKE2 keep the same settings in a configuration file of etcd.
 */

import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { PlainValue } from '../../base/plain-value.js';
import { isDirectory, isFile } from '../../base/platform/files/path-kinds.js';
import type { DecryptionKeys } from '../../tools/decoding/encrypted-value.js';
import type { ConfigText } from '../../tools/pods/config-text.js';
import {
  KUBEADM_MANIFESTS,
  manifestsIn,
  type NodeFiles,
  storageSettingsIn,
} from '../../tools/pods/node-layout.js';
import { connectionOf, type PodConnection, settingsOf } from '../../tools/pods/static-pod.js';
import { EMPTY_HINT } from '../args/empty-values.js';
import { openConfigFile } from '../decoding/config-file.js';
import { readEncryptionConfig } from '../decoding/encryption-file.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import type { EnvironmentTarget } from './environment.js';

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
    const file = stored || (await storageSettingsIn(THIS_NODE, path || KUBEADM_MANIFESTS))?.config;
    if (file === undefined) return undefined;
    const keys = await readEncryptionConfig(file);
    return { decrypt: keys.decrypt.bind(keys), firstFailure: undefined };
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    terminal.error(`Warning: the API server's encryption keys are not used: ${error.message}\n`);
    return undefined;
  }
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

async function read(path: string): Promise<PlainValue> {
  return (await open(path)).content;
}

function open(path: string): Promise<ConfigText> {
  return openConfigFile(path).catch((error: unknown) => {
    if (!(error instanceof CommandFailure) || error.cause === undefined) throw error;
    const hint =
      'static pods are on the nodes of a control plane, and only root may read them; on k3s and RKE2, use --static-pod /var/lib/rancher/k3s or /var/lib/rancher/rke2';
    throw new CommandFailure(error.exitCode, error.message, { hint, cause: error });
  });
}

/** The files of this machine. */
export const THIS_NODE: NodeFiles = { isFile, isDirectory, read, open };

/** See {@link manifestsIn}. */
export function manifestsAt(path: string = KUBEADM_MANIFESTS): string[] {
  return manifestsIn(THIS_NODE, path);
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
