import { existsSync } from 'node:fs';
import { join } from 'node:path';

const NAMES = [
  'kube-apiserver',
  'kube-controller-manager',
  'kube-scheduler',
  'kubelet',
  'kubectl',
  'kubeadm',
  'helm',
] as const;

const { ETCDKIT_KUBERNETES_BIN_DIR, ETCDKIT_REQUIRE_PROGRAMS } = process.env;

/** Returns the path of a program of Kubernetes. */
export function kubernetesProgram(name: (typeof NAMES)[number]): string {
  return join(ETCDKIT_KUBERNETES_BIN_DIR || '/usr/local/bin', name);
}

/** The paths of the programs that are not installed. */
export const missingKubernetesPrograms: readonly string[] = NAMES.map(kubernetesProgram).filter(
  (path) => !existsSync(path),
);

/**
 * Whether the programs of Kubernetes are installed. Tests that need them are skipped otherwise. If
 * ETCDKIT_REQUIRE_PROGRAMS or ETCDKIT_KUBERNETES_BIN_DIR is set, their absence is an error.
 */
export const hasKubernetes: boolean = missingKubernetesPrograms.length === 0;

if (!hasKubernetes && (ETCDKIT_REQUIRE_PROGRAMS || ETCDKIT_KUBERNETES_BIN_DIR)) {
  throw new Error(
    `ETCDKIT_REQUIRE_PROGRAMS or ETCDKIT_KUBERNETES_BIN_DIR is set, but these are missing: ${missingKubernetesPrograms.join(', ')}`,
  );
}
