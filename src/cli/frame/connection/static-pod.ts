import { existsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { connectionOfPod, type PodConnection } from '../../../tools/kubernetes/static-pod.js';
import { readConfigFile } from '../../decoding/config-file.js';
import { badArguments, CommandFailure, ExitCode } from '../../exit.js';
import { EMPTY_HINT } from '../args/empty-values.js';
import type { EnvironmentTarget } from './environment.js';

const KUBEADM_MANIFESTS = '/etc/kubernetes/manifests';
/** A node whose etcd is external has only the second one. */
const MANIFESTS = ['etcd.yaml', 'kube-apiserver.yaml'];
/** The client certificate that kubeadm puts beside etcd's own. */
const KUBEADM_CLIENT = 'healthcheck-client';

/**
 * Sets those of the endpoints and certificates that the user has not given from a static pod.
 * @param path a manifest, or a directory of them
 * @throws CommandFailure
 */
export async function applyStaticPod(
  { values, given }: EnvironmentTarget,
  path: string = KUBEADM_MANIFESTS,
): Promise<void> {
  if (path === '') throw badArguments('--static-pod must not be empty', { hint: EMPTY_HINT });
  const file = manifestAt(path);
  const pod = await readConfigFile(file).catch((error: unknown) => {
    if (!(error instanceof CommandFailure) || error.cause === undefined) throw error;
    const hint = 'static pods are on the nodes of a control plane, and only root may read them';
    throw new CommandFailure(error.exitCode, error.message, { hint });
  });
  const connection = connectionOfPod(pod);
  if (connection === undefined) {
    const message = `${file} has no pod with --listen-client-urls or --etcd-servers`;
    throw new CommandFailure(ExitCode.Error, message);
  }
  if (!given.has('endpoints')) values.endpoints = connection.endpoints;
  if (!given.has('cacert')) values.cacert = connection.caFile;
  if (!given.has('cert') && !given.has('key')) Object.assign(values, clientPair(connection));
}

function manifestAt(path: string): string {
  const isDirectory =
    path === KUBEADM_MANIFESTS || (existsSync(path) && statSync(path).isDirectory());
  if (!isDirectory) return path;
  const files = MANIFESTS.map((name) => join(path, name));
  return files.find((file) => existsSync(file)) ?? files[0] ?? path;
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
