import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { FileTree } from '../../src/base/platform/files/file-tree.js';
import { Secret } from '../../src/base/secret.js';
import { readArchive } from '../../src/tools/backup/included/archive.js';
import { archivesIn } from '../../src/tools/backup/included/archive-name.js';
import { layoutIn } from '../../src/tools/nodes/needs/layout.js';
import { needsOf } from '../../src/tools/nodes/needs/node-needs.js';
import { readinessOf, wouldStart } from '../../src/tools/nodes/readiness.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import { commandsUnder, operatorIn } from '../docs/backup-guide.js';
import { unitScript } from '../docs/unit-script.js';
import {
  canRunNodes,
  kubeadmNode,
  type NodeExtras,
  SUPER_ADMIN,
  startApiServer,
  startPod,
} from '../support/nodes/kubeadm-node.js';
import { type Machine, privateNetwork } from '../support/nodes/machine.js';
import { until } from '../support/until.js';

/* Compares the verdicts of the drill with what a real API server and a real etcd make of the files. */

const [RESTORE = ''] = commandsUnder('Restore a control plane', 'docs/restoring.md');
const UNIT = '/etc/systemd/system/etcd.service';
const ENCRYPTION = '/etc/kubernetes/enc/enc.yaml';

const HARDENED: NodeExtras = {
  apiServerFlags: {
    'audit-policy-file': '/etc/audit/policy.yaml',
    'audit-log-path': '/var/lib/audit.log',
    'admission-control-config-file': '/etc/audit/admission.yaml',
  },
  files: {
    '/etc/audit/policy.yaml':
      'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata}]',
    '/etc/audit/admission.yaml': `apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- {name: PodSecurity, path: ../admission/pss.yaml}
- name: ValidatingAdmissionWebhook
  configuration: {apiVersion: apiserver.config.k8s.io/v1, kind: WebhookAdmissionConfiguration, kubeConfigFile: /etc/admission/hooks}`,
    '/etc/admission/pss.yaml':
      'apiVersion: pod-security.admission.config.k8s.io/v1\nkind: PodSecurityConfiguration',
    '/etc/admission/hooks': 'apiVersion: v1\nkind: Config',
  },
};

async function scene(extras: NodeExtras = {}) {
  const network = await privateNetwork();
  const [operator, node] = [await operatorIn(network), await kubeadmNode(network, [], extras)];
  const backUp = () =>
    node.run(
      `etcdkit backup run --kubeadm --include-control-plane --to ${operator.store} --recipient ${operator.recipient}`,
    );
  return { operator, node, backUp };
}

/** Moves etcd out of its pod, as kubespray installs it. */
async function makeEtcdAService(node: Machine): Promise<void> {
  await node.powerOff();
  const { spec } = parse(await node.read('/etc/kubernetes/manifests/etcd.yaml'));
  const variables = spec.containers[0].command
    .slice(1)
    .map((flag: string) =>
      flag
        .replace(
          /^--([\w-]+)/,
          (_, name: string) => `ETCD_${name.toUpperCase().replaceAll('-', '_')}`,
        )
        .replace('/etc/kubernetes/pki/etcd', '/etc/ssl/etcd'),
    );
  await node.write('/etc/etcd.env', variables.join('\n'));
  await node.write(
    UNIT,
    '[Service]\nEnvironmentFile=/etc/etcd.env\nExecStart=/usr/local/bin/etcd\n',
  );
  await node.run(`mkdir /etc/ssl; cd /etc/kubernetes; mv pki/etcd /etc/ssl; rm manifests/etcd.yaml
    install -D -t pki/etcd /etc/ssl/etcd/ca.crt; sed -i s/127.0.0.1:2379/192.0.2.1:2379/ manifests/kube-apiserver.yaml`);
  await startEtcd(node, true);
}

async function startEtcd(node: Machine, isService: boolean): Promise<void> {
  if (isService) node.start(unitScript(await node.read(UNIT)));
  else await startPod(node, 'etcd');
  await node.run('etcdkit wait --kubeadm --healthy --timeout 2m');
}

/** Returns the files of the latest archive, by whether a drill passes without each. */
async function sortedFiles(own: Machine) {
  const store = await openStore(join(own.root, 'store'));
  const identities = (await own.read('key.txt')).match(/AGE-SECRET-KEY-\w+/g) ?? [];
  const archive = archivesIn(await store.list()).at(-1);
  const all = archive
    ? await readArchive(store, archive, {
        identities: identities.map((each) => new Secret(each)),
        passphrase: undefined,
      })
    : new FileTree();
  const [needed, spare]: [string[], string[]] = [[], []];
  for (const { path } of all.files) {
    const tree = new FileTree();
    for (const entry of all.entries) if (entry.path !== path) tree.add(entry);
    const layout = layoutIn(tree);
    const starts =
      layout && wouldStart(readinessOf(tree, await needsOf(tree, layout, 'cp1'), Date.now()));
    (starts ? spare : needed).push(path);
  }
  return { needed, spare };
}

describe.skipIf(!canRunNodes)('a restored node', () => {
  it.each(['a static pod', 'a service'])(
    'with etcd as %s becomes ready without any file that the drill can spare',
    async (form) => {
      const isService = form === 'a service';
      const { operator, node, backUp } = await scene(HARDENED);
      if (isService) await makeEtcdAService(node);
      await startApiServer(node);
      await node.run(`${SUPER_ADMIN} create secret generic db --from-literal=word=kept`);
      expect(await backUp()).not.toMatch(/warning/i);
      expect(await operator.drill()).toMatch(/^(.*: sound.*\n?){3}$/);
      const { needed, spare } = await sortedFiles(operator.own);

      const rebuilt = await operator.replace(node);
      await rm(node.root, { recursive: true });
      const report = await operator.type(rebuilt, RESTORE);
      expect(report).not.toMatch(/warning/i);
      expect(report.includes('systemctl enable --now --no-block etcd.service')).toBe(isService);
      // The test's own clients need these, not the node.
      await rebuilt.run(
        `rm ${spare.filter((path) => !/super-admin|healthcheck/.test(path)).join(' ')}`,
      );
      await startEtcd(rebuilt, isService);
      const server = await startApiServer(rebuilt);
      expect(
        atob(await rebuilt.run(`${SUPER_ADMIN} get secret db -o 'jsonpath={.data.word}'`)),
      ).toBe('kept');
      await server.stop();

      const ofExtras = Object.keys(HARDENED.files ?? {});
      expect(needed).toEqual(expect.arrayContaining(ofExtras));
      for (const path of ofExtras) {
        await rebuilt.run(`mv ${path} aside`);
        await expect(startApiServer(rebuilt), path).rejects.toThrow('has ended');
        await rebuilt.run(`mv aside ${path}`);
      }
    },
  );

  it('becomes ready after the printed renewal of its certificates', async () => {
    const { operator, node, backUp } = await scene();
    await node.run(`cd /etc/kubernetes/pki; for name in apiserver apiserver-kubelet-client; do
      openssl x509 -x509toreq -copy_extensions copy -in $name.crt -signkey $name.key -out ~/request
      faketime -f -2d openssl x509 -req -copy_extensions copy -in ~/request -CA ca.crt -CAkey ca.key -days 1 -out $name.crt; done`);
    await backUp();
    await expect(operator.drill()).rejects.toThrow('apiserver.crt expired');
    const rebuilt = await operator.replace(node);
    const [renewal = ''] = /(?<=^ +)kubeadm .*/m.exec(await operator.type(rebuilt, RESTORE)) ?? [];
    // kubeadm looks for the address of a default route.
    await rebuilt.run(`ip route add default via 192.0.2.1 dev lo; ${renewal}`);
    await startEtcd(rebuilt, false);
    await startApiServer(rebuilt);
    expect(await rebuilt.run(`${SUPER_ADMIN} get --raw /readyz`)).toBe('ok');
  });

  it('reads its objects exactly if the drill and the doctor say so', async () => {
    const { operator, node, backUp } = await scene();
    let server = await startApiServer(node);
    await node.run(`${SUPER_ADMIN} create secret generic db --from-literal=word=kept
      ${SUPER_ADMIN} create deployment web --image=none`);
    const [{ providers }] = JSON.parse(await node.read(ENCRYPTION)).resources;
    const succeeds = (attempt: Promise<unknown>) => attempt.then(Boolean, () => false);
    const verdicts = [];
    for (const resources of [['configmaps.'], ['secrets', 'deployments'], ['secrets.', '*.apps']]) {
      await server.stop();
      const config = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
      await node.write(
        ENCRYPTION,
        JSON.stringify({ ...config, resources: [{ resources, providers }] }),
      );
      await backUp();
      const drill = await succeeds(operator.drill());
      const doctor = await node.run('etcdkit doctor --kubeadm -w json || [ $? = 1 ]');
      server = await startPod(node, 'kube-apiserver');
      await until('the API server answers', () =>
        node.run(`${SUPER_ADMIN} get --raw /api/v1/namespaces/default`).then(Boolean),
      );
      const paths = [
        '/api/v1/namespaces/default/secrets/db',
        '/apis/apps/v1/namespaces/default/deployments/web',
      ];
      const real = await succeeds(
        node.run(paths.map((path) => `${SUPER_ADMIN} get --raw ${path}`).join('\n')),
      );
      verdicts.push({ drill, doctor: !doctor.includes('at-rest-key-wrong'), real });
    }
    expect(verdicts).toEqual(
      [false, true, false].map((real) => ({ drill: real, doctor: real, real })),
    );
  });
});
