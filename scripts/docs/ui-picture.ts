import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { execa } from 'execa';
import { ServerProcess } from '../../bench/server-process.js';
import { Client } from '../../src/client/client.js';
import { startBrowser } from '../../test/support/browser.js';

const SECONDS = 70;
const NODES = 12;
const REPLICAS = 6;

/** Shows a bad rollout and an uninstallation with the built `ui`, and returns a PNG of the page. */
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
    await page.getByRole('link', { name: /changed \/registry\/deployments\/shop\/web/ }).click();
    await page.locator('.diff').waitFor();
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
  const put = (path: string, kind: string, manager: string, content: object) => {
    const [, namespace, name] = path.split('/');
    const managedFields = [{ manager, operation: 'Update', time: new Date().toISOString() }];
    const apiVersion = { Deployment: 'apps/v1', Lease: 'coordination.k8s.io/v1' }[kind] ?? 'v1';
    const object = { apiVersion, kind, metadata: { name, namespace, managedFields }, ...content };
    return client.put(`/registry/${path}`, JSON.stringify(object));
  };
  const podSpec = (tag: string, memory: string) => ({
    containers: [
      { name: 'web', image: `registry.example/shop/web:${tag}`, resources: { limits: { memory } } },
    ],
  });
  const deploy = (tag: string, memory: string) =>
    put('deployments/shop/web', 'Deployment', 'kubectl-client-side-apply', {
      spec: { replicas: REPLICAS, template: { spec: podSpec(tag, memory) } },
    });
  const startPod = async (name: string, tag: string) => {
    await put(`pods/shop/${name}`, 'Pod', 'kube-controller-manager', { spec: podSpec(tag, '1Gi') });
    for (const reason of ['Scheduled', 'Pulled', 'Started']) {
      await put(`events/shop/${name}.${reason}`, 'Event', 'kubelet', { reason });
    }
  };
  const release = ['api', 'jobs', 'mailer'].flatMap((name) => [
    [`configmaps/billing/${name}`, 'ConfigMap'],
    [`secrets/billing/${name}`, 'Secret'],
  ]);
  await deploy('2.4.1', '1Gi');
  for (let second = 0; second < SECONDS; second++) {
    for (let node = 0; node < NODES; node++) {
      if ((second + node * node) % 7 !== 0) continue;
      const spec = { renewTime: new Date().toISOString() };
      await put(`leases/kube-node-lease/node-${node}`, 'Lease', 'kubelet', { spec });
    }
    if (second < REPLICAS) await startPod(`web-6f7c9-${second}`, '2.4.1');
    if (second === 16)
      for (const [path = '', kind = ''] of release) await put(path, kind, 'helm', {});
    if (second >= 30 && second < 30 + 2 * REPLICAS && second % 2 === 0) {
      await startPod(`web-6f7c9-${second}`, '2.4.1');
      await client.delete(`/registry/pods/shop/web-6f7c9-${(second - 30) / 2}`);
    }
    if (second === 54) for (const [path] of release) await client.delete(`/registry/${path}`);
    if (second === 62) await deploy('2.5.0-rc1', '64Mi');
    if (second === 63) await startPod('web-84d5b-0', '2.5.0-rc1');
    await setTimeout(1000);
  }
}
