import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import Doctor from '../../src/commands/doctor.js';
import Salvage from '../../src/commands/salvage.js';
import { hasKubernetes, startControlPlane } from '../support/control-plane.js';
import type { KubernetesApi } from '../support/kubernetes-api.js';
import { collectionsOf, deployment, service } from '../support/kubernetes-shop.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { keysIn } from '../tools/salvage/support.js';

const NAMESPACES = '/api/v1/namespaces';
const FLAGS = ['--snapshot-count=50'];

async function fill(api: KubernetesApi, namespace: string): Promise<void> {
  const at = collectionsOf(namespace);
  await api.create(NAMESPACES, { metadata: { name: namespace } });
  await api.create(at.deployments, deployment('web', 2));
  await api.create(at.services, service('web', 'web'));
  for (let number = 0; number < 40; number++) {
    const metadata = { name: `item-${number}` };
    await api.create(at.configMaps, { metadata, data: { state: 'created' } });
    await api.create(at.secrets, { metadata, stringData: { password: `${number}` } });
  }
}

/** Returns the UID and the version of the objects in all namespaces, and of cluster-wide ones. */
async function objects(api: KubernetesApi): Promise<Record<string, string>> {
  const core = ['namespaces', 'configmaps', 'secrets', 'services'].map((name) => `/api/v1/${name}`);
  const others = [
    'apps/v1/deployments',
    'scheduling.k8s.io/v1/priorityclasses',
    'networking.k8s.io/v1/ipaddresses',
  ];
  const found: Record<string, string> = {};
  for (const path of [...core, ...others.map((each) => `/apis/${each}`)]) {
    for (const { metadata } of await api.list(path)) {
      const { namespace = '', name, uid, resourceVersion } = metadata;
      // A new apiserver has a new authority, which it publishes there.
      found[`${path}/${namespace}/${name}`] =
        namespace === 'kube-system' ? uid : `${uid} ${resourceVersion}`;
    }
  }
  return found;
}

it.skipIf(!hasKubernetes || !hasRealEtcd)(
  'salvage saves every object of an etcd whose database went back',
  async () => {
    const root = await tempDir();
    const [dataDir, older, to] = [join(root, 'data'), join(root, 'older.db'), join(root, 'new')];
    const database = join(dataDir, 'member', 'snap', 'db');
    let etcd = await startRealEtcd({ dataDir, flags: FLAGS });
    onTestFinished(() => etcd.kill());
    const { ports } = etcd;
    const etcdUrls = [`http://${etcd.endpoint}`];
    let plane = await startControlPlane({ etcdUrls });
    onTestFinished(() => plane.stop());
    await fill(plane.api, 'shop');
    await etcd.kill();
    await copyFile(database, older);
    etcd = await startRealEtcd({ dataDir, ports, flags: FLAGS });

    await fill(plane.api, 'depot');
    const shop = collectionsOf('shop');
    for (let number = 0; number < 20; number++) {
      await plane.api.patch(`${shop.configMaps}/item-${number}`, { data: { state: 'changed' } });
      await plane.api.delete(`${shop.secrets}/item-${number}`);
    }
    const expected = await objects(plane.api);
    expect(Object.keys(expected).length).toBeGreaterThan(140);
    const stored = etcd.ctl(['get', '/registry/', '--prefix', '--keys-only']).toString();
    await etcd.kill();
    await plane.stop();
    expect((await runCommand(Doctor, [dataDir])).stdout).toContain('No problem found');
    await copyFile(older, database);
    await expect(startRealEtcd({ dataDir, ports })).rejects.toThrow('did not start');

    const verdict = await runCommand(Doctor, [dataDir]);
    expect(verdict.stdout).toContain(`etcdkit salvage ${dataDir} --to`);
    const salvaged = await runCommand(Salvage, [dataDir, '--to', to]);
    expect(salvaged).toMatchObject({
      exitCode: 0,
      stdout: expect.stringContaining('nothing is lost'),
    });
    const keys = await keysIn(to);
    expect(stored.split('\n').filter((key) => key !== '' && !keys.has(key))).toEqual([]);
    etcd = await startRealEtcd({ dataDir: to, ports });
    plane = await startControlPlane({ etcdUrls });
    expect(await objects(plane.api)).toMatchObject(expected);
    expect(await plane.api.list(shop.secrets)).toHaveLength(20);
    await plane.api.patch(`${shop.configMaps}/item-0`, { data: { state: 'salvaged' } });
  },
);
