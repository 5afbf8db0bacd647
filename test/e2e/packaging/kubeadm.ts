import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { parse } from 'yaml';
import { kubernetesProgram } from '../../support/kubernetes-programs.js';
import { stablePort } from '../../support/stable-port.js';

/** Given a loopback address, kubeadm advertises another address of the loopback interface. */
const ADVERTISED = '192.0.2.1';

const CONFIGURATION = `
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: { advertiseAddress: 127.0.0.1 }
nodeRegistration: { name: node, criSocket: 'unix:///none.sock' }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.0
`;

const PHASES = [
  ...['ca', 'server', 'peer', 'healthcheck-client'].map((name) => ['certs', `etcd-${name}`]),
  ['etcd', 'local'],
];

/** etcd's static pod, with every address on 127.0.0.1 and free ports. */
export interface StaticPod {
  readonly command: readonly string[];
  /** The pod's volumes, as arguments of `buildah run`. */
  readonly volumes: readonly string[];
  readonly clientUrl: string;
  readonly readinessUrl: string;
  readonly livenessUrl: string;
}

/**
 * Lets kubeadm write etcd's certificates and static pod. It runs with `root` as its root directory
 * and in a network namespace of its own, so it can reach and change nothing else.
 */
export async function kubeadmPod(root: string): Promise<StaticPod> {
  writeFileSync(join(root, 'kubeadm.yaml'), CONFIGURATION);
  const script = [
    'ip link set lo up',
    `ip address add ${ADVERTISED}/32 dev lo`,
    ...PHASES.map(
      (phase) => `"$0" init phase ${phase.join(' ')} --rootfs "$1" --config /kubeadm.yaml`,
    ),
  ].join(' && ');
  await execa('unshare', ['--net', 'sh', '-c', script, kubernetesProgram('kubeadm'), root]);
  const { spec } = parse(readFileSync(join(root, 'etc/kubernetes/manifests/etcd.yaml'), 'utf8'));
  const [container] = spec.containers;
  const ports = new Map<string, number>();
  for (const port of ['2379', '2380', '2381']) ports.set(port, await stablePort());
  const local = (text: string): string =>
    text
      .replace(`,https://${ADVERTISED}:2379`, '')
      .replaceAll(ADVERTISED, '127.0.0.1')
      .replace(/:(\d{4})\b/g, (_, port) => `:${ports.get(port)}`);
  const probe = (name: string): string =>
    local(`http://127.0.0.1:${container.ports[0].containerPort}${container[name].httpGet.path}`);
  return {
    command: container.command.map(local),
    volumes: container.volumeMounts.map(
      ({ mountPath }: { mountPath: string }) => `--volume=${join(root, mountPath)}:${mountPath}`,
    ),
    clientUrl: local('https://127.0.0.1:2379'),
    readinessUrl: probe('readinessProbe'),
    livenessUrl: probe('livenessProbe'),
  };
}
