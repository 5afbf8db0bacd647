import { describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { shellWord } from '../../src/base/shell-word.js';
import {
  canRunNodes,
  kubeadmNode,
  kubernetesFiles,
  setAtRestKeys,
  startPod,
} from '../support/nodes/kubeadm-node.js';
import { Machine, privateNetwork } from '../support/nodes/machine.js';
import { commandsUnder, operatorIn, settingsUnder, untilFollowing } from './backup-guide.js';
import { readDocument } from './markdown.js';
import { unitScript } from './unit-script.js';

/* The set-ups of docs/backups.md, except the first, which test/interop/lost-control-plane has. */

const METRICS = '/var/lib/node_exporter/etcd-backup.prom';
const K3S = '/var/lib/rancher/k3s/server';

/** Returns a script that runs the DaemonSet's command with only its volumes, and no capabilities. */
function podScript(node: Machine): string {
  const { spec } = parse(readDocument('docs/examples/etcd-follow.yaml')).spec.template;
  const [{ command, volumeMounts }] = spec.containers;
  const lines: string[] = [];
  for (const { name, mountPath, readOnly } of volumeMounts) {
    const { hostPath } = spec.volumes.find((volume: { name: string }) => volume.name === name);
    if (hostPath === undefined) continue;
    // Only these directories are the machine's own.
    expect(mountPath).toMatch(/^\/(etc|var\/lib)\//);
    const source = shellWord(node.root + hostPath.path);
    if (hostPath.type === 'DirectoryOrCreate') lines.push(`mkdir -p ${source}`);
    lines.push(
      `${hostPath.type === 'File' ? 'install -D /dev/null' : 'mkdir -p'} ${mountPath}`,
      `mount -o bind,${readOnly ? 'ro' : 'rw'} ${source} ${mountPath}`,
    );
  }
  const words = command.join(' ').replace(/\$\((\w+)\)/g, '"$$$1"');
  return [...lines, `exec setpriv --bounding-set=-all --inh-caps=-all ${words}`].join('\n');
}

async function expectFilesOf(node: Machine, own: Machine): Promise<void> {
  await own.run('etcdkit backup restore store --identity key.txt --files-to files');
  expect(await kubernetesFiles(own, 'files')).toBe(await kubernetesFiles(node));
  expect(await node.read(METRICS)).toContain('\netcdkit_backup_last_succeeded 1\n');
}

async function plainMember(network: string): Promise<Machine> {
  const machine = await Machine.create(network, 'server');
  machine.start('exec etcd');
  await machine.run('etcdkit wait --healthy');
  return machine;
}

describe.skipIf(!canRunNodes)('on a machine of its own', () => {
  it('the unit follows etcd without Kubernetes, with the metrics of the alerts', async () => {
    const network = await privateNetwork();
    const [operator, machine] = [await operatorIn(network), await plainMember(network)];
    const follower = await operator.setUpBackup(machine, settingsUnder('etcd without Kubernetes'));
    expect(await follower.stop('SIGTERM')).toBe(0);
    expect(follower.log()).toMatch(/^Backup saved .*\.age .*\nStoring all .*\n$/);
    expect(await machine.read(METRICS)).toMatch(/^etcdkit_backup_restorable_until\S+ [1-9]/m);
    await operator.drill();
    const metrics = (await machine.read(METRICS)) + (await operator.own.read(METRICS));
    for (const [name] of readDocument('docs/examples/backup-alerts.yaml').matchAll(/etcdkit_\w+/g))
      expect(metrics).toContain(`\n${name} `);
  });

  it("the DaemonSet's volumes have all files of a node", async () => {
    const network = await privateNetwork();
    const { own, store, recipient } = await operatorIn(network);
    const node = await kubeadmNode(network);
    const container = await Machine.create(network, node.name);
    const follower = container.start(
      `BACKUP_TO=${store} BACKUP_RECIPIENT=${recipient}\n${podScript(node)}`,
    );
    await untilFollowing(follower);
    expect(await follower.stop('SIGTERM'), follower.log()).toBe(0);
    await expectFilesOf(node, own);
  });

  it('the unit of the timer stores all files of a node', async () => {
    const network = await privateNetwork();
    const { own, store, recipient } = await operatorIn(network);
    const node = await kubeadmNode(network);
    await node.write('/etc/etcdkit/backup.env', `BACKUP_TO=${store}\n`);
    await node.write('/etc/etcdkit/recipients.txt', recipient);
    await node.run(unitScript(readDocument('docs/examples/etcd-backup.service')));
    await expectFilesOf(node, own);
  });

  it('a node that is not lost goes back by the steps of docs/restoring.md', async () => {
    const network = await privateNetwork();
    const [operator, node] = [await operatorIn(network), await kubeadmNode(network)];
    await node.run('etcdkit --kubeadm put color green');
    await (await operator.setUpBackup(node)).stop('SIGTERM');
    await node.run('etcdkit --kubeadm put color red');
    await setAtRestKeys(node, 'mistake');
    await node.powerOff();
    await node.write('key.txt', await operator.own.read('key.txt'));
    await node.run('mv /etc/kubernetes/manifests/* /var/lib/etcd/member .');
    const [restore = ''] = commandsUnder('Restore a control plane', 'docs/restoring.md');
    await expect(operator.type(node, restore)).rejects.toThrow('/etc/kubernetes/enc/enc.yaml');
    await operator.type(node, `mv /etc/kubernetes/enc/enc.yaml .\n${restore}`);
    await startPod(node, 'etcd');
    await node.run('etcdkit --kubeadm wait color --value green');
  });

  it('the steps for k3s bring back the token, and a snapshot that etcdutl restores', async () => {
    const network = await privateNetwork();
    const [operator, server] = [await operatorIn(network), await plainMember(network)];
    const config = {
      name: 'server-1a2b3c4d',
      'data-dir': `${K3S}/db/etcd`,
      'listen-client-urls': 'http://127.0.0.1:2379',
    };
    await server.write(`${K3S}/db/etcd/config`, stringify(config));
    await server.write(`${K3S}/token`, 'K10::server:word\n');
    const follower = await operator.setUpBackup(server, settingsUnder('k3s and RKE2'));
    expect(await follower.stop('SIGTERM'), follower.log()).toBe(0);
    const rebuilt = await operator.replace(server);
    await operator.type(rebuilt, commandsUnder('k3s and RKE2', 'docs/restoring.md')[0] ?? '');
    expect(await rebuilt.read(`${K3S}/token`)).toBe('K10::server:word\n');
    await rebuilt.run('etcdutl snapshot restore restored.db');
  });
});
