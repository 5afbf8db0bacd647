import { spawnSync } from 'node:child_process';
import { basename, dirname } from 'node:path';
import { parse } from 'yaml';
import { shellWord } from '../../../src/base/shell-word.js';
import { canMakeNamespaces } from '../container-tools.js';
import { hasKubernetes } from '../kubernetes-programs.js';
import { type RealRelease, realRelease } from '../real-programs.js';
import { until } from '../until.js';
import { Machine, type Service } from './machine.js';

/* Control-plane nodes with the files that kubeadm writes. The test takes the kubelet's place. */

export const canRunNodes: boolean =
  hasKubernetes &&
  realRelease(6) !== undefined &&
  canMakeNamespaces() &&
  !spawnSync('age-keygen', ['--version']).error;

const ENCRYPTION_DIRECTORY = '/etc/kubernetes/enc';
/** What `kubeadm join --control-plane` takes from the first node. */
const SHARED_KEYS = '{ca,sa,front-proxy-ca,etcd/ca}.*';

/** kubeadm advertises no address of 127.0.0.0/8, so the private loopback interface gets these. */
export const addressOf = (index: number): string => `192.0.2.${index + 1}`;
export const nameOf = (index: number): string => `cp${index + 1}`;
export const peerUrlOf = (index: number): string => `https://${addressOf(index)}:2380`;

/** What a node has beyond kubeadm's defaults. */
export interface NodeExtras {
  /** By default 3.6, as kubeadm installs it. */
  readonly etcd?: RealRelease;
  readonly apiServerFlags?: Readonly<Record<string, string>>;
  /** By path. Their directories become volumes of the API server. */
  readonly files?: Readonly<Record<string, string>>;
}

function configurationOf(index: number, { etcd, apiServerFlags, files = {} }: NodeExtras): string {
  const volumes = [...new Set(Object.keys(files).map(dirname))].map((path) => ({
    name: basename(path),
    hostPath: path,
    mountPath: path,
    readOnly: true,
  }));
  const listOf = (flags: object) => Object.entries(flags).map(([name, value]) => ({ name, value }));
  // The nodes share 127.0.0.1.
  const localUrl = `https://127.0.0.1:${2379 + 10 * index}`;
  const members = Array.from({ length: index + 1 }, (_, at) => `${nameOf(at)}=${peerUrlOf(at)}`);
  const joining = {
    'listen-client-urls': `${localUrl},https://${addressOf(index)}:2379`,
    'listen-metrics-urls': `http://127.0.0.1:${2381 + 10 * index}`,
    // As `kubeadm join` writes them, which itself needs a kubelet.
    'initial-cluster': members.join(),
    'initial-cluster-state': 'existing',
  };
  const documents = [
    {
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress: addressOf(index) },
      nodeRegistration: { name: nameOf(index), criSocket: 'unix:///none.sock' },
    },
    {
      kind: 'ClusterConfiguration',
      kubernetesVersion: 'v1.34.0',
      encryptionAlgorithm: 'ECDSA-P256',
      // An API server listens on all addresses, so this reaches whichever one runs.
      controlPlaneEndpoint: `${addressOf(0)}:6443`,
      etcd: {
        local: {
          // kubeadm chooses the flags by this version.
          imageTag: etcd && `${etcd.version}-0`,
          // On one interface, a connection comes from the address that it goes to.
          peerCertSANs: [0, 1, 2].map(addressOf),
          extraArgs: listOf(index === 0 ? {} : joining),
        },
      },
      apiServer: {
        extraArgs: listOf({
          'etcd-servers': localUrl,
          'encryption-provider-config': `${ENCRYPTION_DIRECTORY}/enc.yaml`,
          ...apiServerFlags,
        }),
        extraVolumes: [
          { name: 'enc', hostPath: ENCRYPTION_DIRECTORY, mountPath: ENCRYPTION_DIRECTORY },
          ...volumes,
        ],
      },
    },
  ];
  return documents
    .map((each) => JSON.stringify({ apiVersion: 'kubeadm.k8s.io/v1beta4', ...each }))
    .join('\n---\n');
}

/** Returns one of up to three nodes, whose etcd runs, in one cluster with the earlier nodes. */
export async function kubeadmNode(
  network: string,
  earlier: readonly Machine[] = [],
  extras: NodeExtras = {},
): Promise<Machine> {
  const [index, first] = [earlier.length, earlier[0]];
  const node = await Machine.create(network, nameOf(index), extras.etcd);
  await node.write('kubeadm.yaml', configurationOf(index, extras));
  for (const [path, text] of Object.entries(extras.files ?? {})) await node.write(path, text);
  await setAtRestKeys(node, 'key1');
  await first?.run(`cp -a --parents /etc/kubernetes/pki/${SHARED_KEYS} ${shellWord(node.root)}`);
  // The phase that writes these would start the kubelet.
  for (const name of ['config.yaml', 'instance-config.yaml', 'kubeadm-flags.env', 'pki/client.pem'])
    await node.write(`/var/lib/kubelet/${name}`, `# ${name} of ${node.name}\n`);
  await node.run(`ip address add ${addressOf(index)}/32 dev lo
    ln -s /var/lib/kubelet/pki/{client,kubelet-client-current}.pem
    for phase in 'certs all' 'kubeconfig all' 'etcd local' 'control-plane all'; do
      kubeadm init phase $phase --config kubeadm.yaml
    done`);
  if (first !== undefined) {
    const add = `etcdkit --kubeadm member add ${node.name} --peer-urls=${peerUrlOf(index)}`;
    await until('etcd accepts a member', () => first.run(add).then(Boolean));
  }
  const etcd = await startPod(node, 'etcd');
  await etcd.until('etcd serves', () => etcd.log().includes('serving client traffic'));
  return node;
}

/** Writes the EncryptionConfiguration. The first key encrypts. */
export function setAtRestKeys(node: Machine, ...names: string[]): Promise<void> {
  const keys = names.map((name) => ({ name, secret: Buffer.alloc(32, name).toString('base64') }));
  const configuration = {
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources: [{ resources: ['secrets'], providers: [{ aescbc: { keys } }] }],
  };
  return node.write(`${ENCRYPTION_DIRECTORY}/enc.yaml`, JSON.stringify(configuration));
}

/** Runs the command of a static pod's manifest as it is. */
export async function startPod(node: Machine, name: 'etcd' | 'kube-apiserver'): Promise<Service> {
  return node.start(podScript(await node.read(`/etc/kubernetes/manifests/${name}.yaml`)));
}

export function podScript(manifest: string): string {
  return `exec ${parse(manifest).spec.containers[0].command.map(shellWord).join(' ')}`;
}

/** Lists the files of Kubernetes below a directory, with their modes, owners and hashes. */
export function kubernetesFiles(node: Machine, root = '/'): Promise<string> {
  return node.run(`cd ${root}
    find etc/kubernetes var/lib/kubelet -printf '%p %M %U %l\\n' -type f -exec sha256sum {} + | sort`);
}

export const SUPER_ADMIN = 'kubectl --kubeconfig=/etc/kubernetes/super-admin.conf';

export async function startApiServer(node: Machine): Promise<Service> {
  const server = await startPod(node, 'kube-apiserver');
  const check = `${SUPER_ADMIN} get --raw /readyz; ${SUPER_ADMIN} get --raw /api/v1/namespaces/default`;
  await server.until('the API server listens', () => server.log().includes('Serving securely'));
  await server.until('the API server is ready', () => node.run(check).then(Boolean));
  return server;
}
