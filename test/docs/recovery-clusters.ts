import { shellWord } from '../../src/base/shell-word.js';
import { addressOf, kubeadmNode, nameOf, peerUrlOf } from '../support/nodes/kubeadm-node.js';
import { Machine } from '../support/nodes/machine.js';
import { Supervisor } from '../support/nodes/supervisor.js';
import type { RealRelease } from '../support/real-programs.js';

/* The two clusters of docs/disaster-recovery.md: three real members with mutual TLS. */

export const INDEXES = [0, 1, 2] as const;

export interface Platform {
  /** The section of the guide that says how to stop and start etcd. */
  readonly heading: string;
  /** The file that the reader edits while etcd is stopped, and the language of its blocks. */
  readonly settings: { readonly path: string; readonly language: string };
  /** Returns the members, which are starting. */
  create(network: string, release: RealRelease): Promise<Supervisor[]>;
}

/** The settings of Debian's unit that matter here. */
const UNIT = `[Service]
Environment=ETCD_DATA_DIR=/var/lib/etcd/default
EnvironmentFile=/etc/default/etcd
User=etcd
ExecStart=etcd
`;

function variablesOf(index: number): string {
  const clientUrl = `https://${addressOf(index)}:2379`;
  return `ETCD_NAME=${nameOf(index)}
ETCD_LISTEN_CLIENT_URLS=${clientUrl}
ETCD_ADVERTISE_CLIENT_URLS=${clientUrl}
ETCD_LISTEN_PEER_URLS=${peerUrlOf(index)}
ETCD_INITIAL_ADVERTISE_PEER_URLS=${peerUrlOf(index)}
ETCD_INITIAL_CLUSTER=${INDEXES.map((at) => `${nameOf(at)}=${peerUrlOf(at)}`).join()}
ETCD_INITIAL_CLUSTER_STATE=new
ETCD_CLIENT_CERT_AUTH=true
ETCD_TRUSTED_CA_FILE=/etc/etcd/ca.crt
ETCD_CERT_FILE=/etc/etcd/server.crt
ETCD_KEY_FILE=/etc/etcd/server.key
ETCD_PEER_CLIENT_CERT_AUTH=true
ETCD_PEER_TRUSTED_CA_FILE=/etc/etcd/peer-ca.crt
ETCD_PEER_CERT_FILE=/etc/etcd/peer.crt
ETCD_PEER_KEY_FILE=/etc/etcd/peer.key
# On one interface, a connection comes from the address that it goes to.
ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true
`;
}

/** Returns a machine on which `useradd` works as on Debian. */
export async function debianMachine(
  network: string,
  name: string,
  release: RealRelease,
): Promise<Machine> {
  const machine = await Machine.create(network, name, release);
  await machine.write('/etc/group', 'root:x:0:\n');
  await machine.write('/etc/login.defs', 'USERGROUPS_ENAB yes\n');
  return machine;
}

export const SYSTEMD: Platform = {
  heading: 'With systemd',
  settings: { path: '/etc/default/etcd', language: 'ini' },
  async create(network, release) {
    const members = INDEXES.map((at) => `${nameOf(at)}=${addressOf(at)}`).join(' ');
    const own = await Machine.create(network, 'workstation');
    await own.run(`etcdkit cluster init ${members} --to files`);
    return Promise.all(
      INDEXES.map(async (index) => {
        const machine = await debianMachine(network, nameOf(index), release);
        await machine.write('/etc/systemd/system/etcd.service', UNIT);
        await machine.write('/etc/default/etcd', variablesOf(index));
        const systemd = await Supervisor.systemd(machine);
        await machine.run(`ip address add ${addressOf(index)}/32 dev lo
          useradd --system --no-create-home etcd
          cd ${shellWord(own.root)}/files
          install -D -o etcd -t /etc/etcd {members/${machine.name}/*,admin/admin}.{crt,key}
          install -d -o etcd -g etcd -m 700 /var/lib/etcd/default
          systemctl start --no-block etcd`);
        return systemd;
      }),
    );
  },
};

export const KUBEADM: Platform = {
  heading: 'With kubeadm',
  settings: { path: '/etc/kubernetes/etcd.yaml', language: 'yaml' },
  async create(network, etcd) {
    const nodes: Machine[] = [];
    for (const _ of INDEXES) nodes.push(await kubeadmNode(network, nodes, { etcd }));
    for (const node of nodes) await node.powerOff();
    return Promise.all(nodes.map((node) => Supervisor.kubelet(node)));
  },
};
