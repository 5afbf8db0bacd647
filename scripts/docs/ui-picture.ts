import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { execa } from 'execa';
import { ServerProcess } from '../../bench/harness/server-process.js';
import { Client } from '../../src/client/client.js';
import { startBrowser } from '../../test/support/browser.js';

const SECONDS = 70;
const NODES = 12;
const REPLICAS = 6;

/** Shows a bad Helm upgrade and a deletion with the built `ui`, and returns a PNG of the page. */
export async function captureUi(): Promise<Buffer> {
  const directory = mkdtempSync(join(tmpdir(), 'etcdkit-ui-'));
  const program = { command: process.execPath, args: ['bin/etcd.js'] };
  const [member] = await ServerProcess.createCluster([{ name: 'infra0', program, directory }]);
  if (member === undefined) throw new Error('no member was created');
  const endpoint = `127.0.0.1:${member.port}`;
  const client = new Client({ endpoints: [endpoint] });
  try {
    await member.start();
    await writeHistory(client);
    return await pictureOf(endpoint);
  } finally {
    client.close();
    await member.stop();
    rmSync(directory, { recursive: true });
  }
}

async function pictureOf(endpoint: string): Promise<Buffer> {
  const browser = await startBrowser();
  const ui = execa(process.execPath, ['bin/etcdkit.js', 'ui', endpoint]);
  try {
    const [url] = await Promise.race([once(ui.stdout ?? ui, 'data'), ui.then(() => [])]);
    const page = await browser.newPage({ viewport: { width: 1200, height: 760 } });
    await page.goto(String(url).trim());
    const upgrade = page.locator('.actions > li', { hasText: 'helm upgrade' });
    await upgrade.getByText('Revert this action').click();
    await page.locator('.plot').waitFor();
    await page.mouse.move(0, 0);
    await page.evaluate('scrollTo(0, 0)');
    return await page.screenshot();
  } finally {
    await browser.close();
    ui.kill();
    await ui;
  }
}

async function writeHistory(client: Client): Promise<void> {
  const put = (path: string, kind: string, manager: string, content: object, more = {}) => {
    const [, namespace, name] = path.split('/');
    const managedFields = [{ manager, operation: 'Update', time: new Date().toISOString() }];
    const apiVersion = { Deployment: 'apps/v1', Lease: 'coordination.k8s.io/v1' }[kind] ?? 'v1';
    const object = {
      apiVersion,
      kind,
      metadata: { name, namespace, managedFields, ...more },
      ...content,
    };
    return client.put(`/registry/${path}`, JSON.stringify(object));
  };
  const podSpec = (tag: string, memory: string) => ({
    containers: [
      { name: 'web', image: `registry.example/shop/web:${tag}`, resources: { limits: { memory } } },
    ],
  });
  const annotations = {
    'meta.helm.sh/release-name': 'web',
    'meta.helm.sh/release-namespace': 'shop',
  };
  const record = (version: number, status: string) =>
    put(
      `secrets/shop/sh.helm.release.v1.web.v${version}`,
      'Secret',
      'helm',
      {},
      { labels: { status } },
    );
  const helm = async (version: number, tag: string, memory: string, database: string) => {
    await record(version, version === 1 ? 'pending-install' : 'pending-upgrade');
    await put(
      'configmaps/shop/settings',
      'ConfigMap',
      'helm',
      { data: { DB_HOST: database } },
      { annotations },
    );
    const spec = { replicas: REPLICAS, template: { spec: podSpec(tag, memory) } };
    await put('deployments/shop/web', 'Deployment', 'helm', { spec }, { annotations });
    if (version > 1) await record(version - 1, 'superseded');
    await record(version, 'deployed');
  };
  const startPod = async (name: string, tag: string) => {
    const ownerReferences = [{ kind: 'ReplicaSet', controller: true }];
    await put(
      `pods/shop/${name}`,
      'Pod',
      'kube-controller-manager',
      { spec: podSpec(tag, '1Gi') },
      { ownerReferences },
    );
    for (const reason of ['Scheduled', 'Pulled', 'Started']) {
      await put(`events/shop/${name}.${reason}`, 'Event', 'kubelet', { reason });
    }
  };
  const billing = ['api', 'jobs', 'mailer'].flatMap((name) => [
    [`configmaps/billing/${name}`, 'ConfigMap'],
    [`secrets/billing/${name}`, 'Secret'],
  ]);
  await helm(1, '2.4.1', '1Gi', 'db.prod');
  for (let second = 0; second < SECONDS; second++) {
    for (let node = 0; node < NODES; node++) {
      if ((second + node * node) % 7 !== 0) continue;
      const spec = { renewTime: new Date().toISOString() };
      await put(`leases/kube-node-lease/node-${node}`, 'Lease', 'kubelet', { spec });
    }
    if (second < REPLICAS) await startPod(`web-6f7c9-${second}`, '2.4.1');
    if (second === 16)
      for (const [path = '', kind = ''] of billing) await put(path, kind, 'kubectl-create', {});
    if (second >= 30 && second < 30 + 2 * REPLICAS && second % 2 === 0) {
      await startPod(`web-6f7c9-${second}`, '2.4.1');
      await client.delete(`/registry/pods/shop/web-6f7c9-${(second - 30) / 2}`);
    }
    if (second === 54) for (const [path] of billing) await client.delete(`/registry/${path}`);
    if (second === 62) await helm(2, '2.5.0-rc1', '64Mi', 'db.staging');
    if (second === 63) await startPod('web-84d5b-0', '2.5.0-rc1');
    await setTimeout(1000);
  }
}
