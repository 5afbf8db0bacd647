import { rm } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { commandsUnder, operatorIn, untilFollowing } from '../docs/backup-guide.js';
import { missingLine, shellBlocks, stepsOf } from '../docs/shell-blocks.js';
import { unitScript } from '../docs/unit-script.js';
import {
  canRunNodes,
  kubeadmNode,
  kubernetesFiles,
  SUPER_ADMIN,
  setAtRestKeys,
  startApiServer,
  startPod,
} from '../support/nodes/kubeadm-node.js';
import { privateNetwork, type Service } from '../support/nodes/machine.js';
import { until } from '../support/until.js';

/* Follows docs/backups.md and docs/restoring.md from the set-up of the backup to the recovery of all nodes. */

const [RESTORE = '', START = ''] = commandsUnder('Restore a control plane', 'docs/restoring.md');
const [RESTART_KUBELET, WAIT = '', DOCTOR = ''] = START.split('\n');
const [README_RESTORE] = shellBlocks('README.md', 'After an incident').flatMap(stepsOf);
const ADMIN = 'kubectl --kubeconfig=admin.conf';

it.each([
  ['Back up a control plane', 'docs/backups.md'],
  ['Restore a control plane', 'docs/restoring.md'],
])('"%s" takes at most five commands', (heading, page) => {
  const text = commandsUnder(heading, page)
    .join('')
    .replace(/<<'EOF'.*?\nEOF/s, '');
  expect(text.trim().split(/\n|;|&&/).length).toBeLessThanOrEqual(5);
});

it("the README shows the guide's restore", () => {
  expect(RESTORE).toContain(README_RESTORE?.commands);
});

it.skipIf(!canRunNodes).each([1, 3])(
  'the store and its key rebuild a control plane of %i',
  async (size) => {
    const network = await privateNetwork();
    const operator = await operatorIn(network);
    const { own } = operator;
    const first = await kubeadmNode(network);
    const nodes = [first];
    while (nodes.length < size) nodes.push(await kubeadmNode(network, nodes));
    const apiServer = await startApiServer(first);
    await first.run(`${SUPER_ADMIN} create clusterrolebinding admins --clusterrole=cluster-admin \\
    --group=kubeadm:cluster-admins --serviceaccount=default:robot`);
    await own.write('admin.conf', await first.read('/etc/kubernetes/admin.conf'));
    await own.write('ca.crt', await first.read('/etc/kubernetes/pki/ca.crt'));
    await own.run(`${ADMIN} create serviceaccount robot
    ${ADMIN} create token robot >token
    ${ADMIN} create secret generic early --from-literal=word=before`);
    const followers: Service[] = [];
    for (const node of nodes) followers.push(await operator.setUpBackup(node));

    for (const node of nodes) await setAtRestKeys(node, 'key2', 'key1');
    await apiServer.stop();
    await startApiServer(first);
    await own.run(`${ADMIN} create secret generic late --from-literal=word=after`);
    // Each node stores its files at its own interval.
    for (const follower of followers)
      await follower.until('the new key is stored', () =>
        /^Stored .*^Stored /ms.test(follower.log()),
      );
    const stored = 'etcdkit get /registry/secrets/default/late --from store --identity key.txt';
    await until('the Secret is stored', async () => (await own.run(stored)).includes(':key2:'));
    const drill = await operator.drill();
    for (const { name } of nodes)
      expect(drill).toMatch(new RegExp(`keys of ${name}: sound .*key2`));

    const files = await Promise.all(nodes.map((node) => kubernetesFiles(node)));
    const rebuilt = await Promise.all(nodes.map(operator.replace));
    for (const { root } of nodes) await rm(root, { recursive: true });
    for (const follower of followers) expect(follower.log()).not.toMatch(/warning|error/i);

    const [restored = first, ...others] = rebuilt;
    const report = await operator.type(restored, RESTORE);
    if (size === 1)
      expect(missingLine(README_RESTORE?.shown ?? [], report), report).toBeUndefined();
    const printed = report.match(/(?<=^ +)(etcdkit|systemctl) .*/gm) ?? [];
    const enable = 'systemctl enable --now etcd-follow.service';
    expect(printed.slice(others.length)).toEqual([RESTART_KUBELET, WAIT, DOCTOR, enable]);
    for (const [at, node] of others.entries()) await node.run(printed[at] ?? '');
    expect(await Promise.all(rebuilt.map((node) => kubernetesFiles(node)))).toEqual(files);
    for (const node of rebuilt) await startPod(node, 'etcd');
    for (const node of rebuilt) await node.run(WAIT);
    await startApiServer(others.at(-1) ?? restored);
    expect((await restored.run('etcdkit --kubeadm member list')).match(/started/g)).toHaveLength(
      size,
    );

    const server = /server: (\S+)/.exec(await own.read('admin.conf'))?.[1];
    const robot = `kubectl --server=${server} --certificate-authority=ca.crt --token="$(cat token)"`;
    for (const client of [ADMIN, robot]) {
      const words = await own.run(`${client} get secrets early late -o 'jsonpath={..data.word}'`);
      expect(words.split(' ').map(atob)).toEqual(['before', 'after']);
    }
    expect(await restored.run(DOCTOR)).toContain(`${size} member`);

    await restored.run(`${/(?<=^ +)rm .*/m.exec(report)}; [ ! -e key.txt ]`);
    const follower = restored.start(
      unitScript(await restored.read('/etc/systemd/system/etcd-follow.service')),
    );
    await untilFollowing(follower);
    expect(await follower.stop('SIGTERM')).toBe(0);
    expect(follower.log()).toContain('nothing is at risk');
    expect(await restored.read('/var/lib/node_exporter/etcd-backup.prom')).toContain('_reset 0\n');
    expect(await operator.drill()).toMatch(/restored and used \(revision \d{10}/);
  },
);
