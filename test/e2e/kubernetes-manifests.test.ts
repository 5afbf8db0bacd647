import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import Get from '../../src/commands/get.js';
import Manifests from '../../src/commands/manifests.js';
import SnapshotSave from '../../src/commands/snapshot/save.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { BUILT_IN_RESOURCES, KindName } from '../../src/tools/decoding/resources.js';
import { type ControlPlane, hasKubernetes, startControlPlane } from '../support/control-plane.js';
import type { ApiObject, KubernetesApi } from '../support/kubernetes-api.js';
import {
  collectionsOf,
  createShop,
  DEFINITIONS,
  untilSettled,
} from '../support/kubernetes-shop.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';

const NODE_PORT = 30_080;
const AT = collectionsOf('shop');
const WIDGETS = `${DEFINITIONS}/widgets.shop.example.com`;
const PROVIDERS = { secrets: 'aescbc', configmaps: 'aesgcm', 'deployments.apps': 'secretbox' };

/** Adds objects that need others, and definitions with more than one version. */
async function addToShop(api: KubernetesApi): Promise<void> {
  const version = (name: string) => ({
    name,
    served: true,
    storage: name === 'v1',
    schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
    subresources: { status: {} },
    additionalPrinterColumns: [{ name, type: 'integer', jsonPath: '.spec.size' }],
  });
  await api.patch(WIDGETS, { spec: { versions: [version('v1'), version('v2')] } });
  await api.create('/apis/scheduling.k8s.io/v1/priorityclasses', {
    metadata: { name: 'high' },
    value: 7,
  });
  await api.create(AT.accounts, { metadata: { name: 'robot' } });
  const containers = [{ name: 'main', image: 'example.com/debug' }];
  // The API server refuses the pod until its cache has the priority class.
  await until('the pod is admitted', async () => {
    await api.create(AT.pods, {
      metadata: { name: 'debug' },
      spec: { containers, priorityClassName: 'high', serviceAccountName: 'robot' },
    });
    return true;
  });
  await api.create(AT.services, {
    metadata: { name: 'any-port' },
    spec: { type: 'NodePort', ports: [{ port: 80 }] },
  });
  await api.create(AT.services, { metadata: { name: 'headless' }, spec: { clusterIP: 'None' } });
  await api.create('/api/v1/namespaces/shop/resourcequotas', {
    metadata: { name: 'quota' },
    spec: { hard: { pods: '100' } },
  });
}

/** Returns what the authors of the objects wrote, by path. */
async function contentsOf(api: KubernetesApi): Promise<Record<string, unknown>> {
  const contents: Record<string, unknown> = { definition: (await api.get(WIDGETS)).spec };
  const { configMaps, secrets, claims, deployments, statefulSets, widgets, accounts } = AT;
  for (const path of [configMaps, secrets, claims, deployments, statefulSets, widgets, accounts]) {
    let objects: ApiObject[] = [];
    // After a change of its definition, a resource is not served for a moment.
    await until(`${path} is served`, async () => {
      objects = await api.list(path);
      return true;
    });
    for (const { metadata, spec, data } of objects) {
      if (metadata.name !== 'kube-root-ca.crt')
        contents[`${path}/${metadata.name}`] = { spec, data };
    }
  }
  return contents;
}

describe.skipIf(!hasKubernetes)('the objects of a real API server', () => {
  const members: TestEtcd[] = [];
  let temporary: TempDir;
  let plane: ControlPlane | undefined;
  let config: string;
  let contents: Record<string, unknown>;
  let pods: number;

  const local = (name: string) => join(temporary.path, name);
  const run = (command: Parameters<typeof runCommand>[0], ...argv: string[]) =>
    runCommand(command, [`--endpoints=${members[0]?.endpoint}`, PATIENT_COMMAND, ...argv]);

  /** Replaces the control plane by one with an empty etcd. */
  async function newPlane(...apiserverFlags: string[]): Promise<ControlPlane> {
    await plane?.stop();
    const etcd = await startEtcd();
    members.push(etcd);
    plane = await startControlPlane({ etcdUrls: [etcd.url], controllers: true, apiserverFlags });
    return plane;
  }

  beforeAll(async () => {
    temporary = await makeTempDir();
    const resources = Object.entries(PROVIDERS).map(([resource, provider], index) => {
      const keys = [{ name: 'key', secret: Buffer.alloc(32, index + 1).toString('base64') }];
      return { resources: [resource], providers: [{ [provider]: { keys } }] };
    });
    const kind = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
    await writeFile(local('keys.yaml'), JSON.stringify({ ...kind, resources }));
    config = `--encryption-provider-config=${local('keys.yaml')}`;
    const { api } = await newPlane(config, '--feature-gates=CBORServingAndStorage=true');
    await createShop(api, 'shop', NODE_PORT);
    await addToShop(api);
    contents = await contentsOf(api);
    pods = (await api.list(AT.pods)).length;
    expect((await run(SnapshotSave, local('snapshot.db'))).exitCode).toBe(0);
  });

  afterAll(async () => {
    await plane?.stop();
    await Promise.all(members.map((etcd) => etcd.stop()));
    await temporary.remove();
  });

  it.each([
    ['secrets/shop/password-1', `${AT.secrets}/password-1`, 'k8s:enc:aescbc:'],
    ['configmaps/shop/settings-1', `${AT.configMaps}/settings-1`, 'k8s:enc:aesgcm:'],
    ['deployments/shop/web-1', `${AT.deployments}/web-1`, 'k8s:enc:secretbox:'],
    ['shop.example.com/widgets/shop/widget-1', `${AT.widgets}/widget-1`, '\xd9\xd9\xf7'],
  ])('are shown as it serves them: %s', async (key, path, start) => {
    const { kvs } = JSON.parse((await run(Get, `/registry/${key}`, '-w=json')).stdout);
    expect(Buffer.from(kvs[0].value, 'base64').toString('latin1', 0, start.length)).toBe(start);
    const served = await plane?.api.get(path);
    const revision = `--rev=${served?.metadata.resourceVersion}`;
    const { stdout } = await run(
      Get,
      `/registry/${key}`,
      '-w=k8s',
      '--show-secrets',
      config,
      revision,
    );
    expect(parse(stdout)).toEqual(served);
  });

  it('are known by all the names that it has for them', async () => {
    const { stdout = '' } =
      (await plane?.kubectl(['api-resources', '--verbs=watch', '-o=json'])) ?? {};
    type Served = { name: string; kind: string; group?: string; shortNames?: string[] };
    const served: Served[] = JSON.parse(stdout).resources;
    expect(served.length).toBeGreaterThan(50);
    for (const { name, kind, group = '', shortNames = [] } of served) {
      if (name === 'widgets') continue;
      const expected = BUILT_IN_RESOURCES.find(
        (each) => each.plural === name && each.group === group,
      );
      expect(expected, name).toBeDefined();
      for (const word of [name, kind, ...shortNames]) {
        expect(new KindName(`${word}.${group}`).builtIn, word).toBe(expected);
      }
    }
  });

  it('become manifests that apply to an empty cluster', async () => {
    const directory = local('shop');
    const flags = [local('snapshot.db'), '--show-secrets', config, '-w=json'];
    const { stdout, stderr, exitCode } = await run(
      Manifests,
      '-n=shop',
      `--to=${directory}`,
      ...flags,
    );
    expect([stderr, exitCode]).toEqual(['', 0]);
    const report = JSON.parse(stdout);
    expect(report.left_out.owned).toMatchObject({ pods: pods - 1, replicasets: 8 });
    expect(report.written).toMatchObject({ pods: 1, secrets: 60, jobs: 1, persistentvolumes: 1 });

    const { api, kubectl } = await newPlane();
    for (const command of report.commands) {
      expect(await kubectl(command.split(' ').slice(1)), command).toMatchObject({
        code: 0,
        stderr: '',
      });
    }
    await untilSettled('the pods exist again and the claim is bound', async () => {
      const claim = await api.get(`${AT.claims}/data`);
      return (await api.list(AT.pods)).length === pods && claim.status?.phase === 'Bound';
    });
    expect(await contentsOf(api)).toEqual(contents);
    const specOf = async (name: string): Promise<ApiObject['spec']> =>
      (await api.get(`${AT.services}/${name}`)).spec;
    expect(await specOf('web-0')).toMatchObject({ ports: [{ nodePort: NODE_PORT }] });
    expect(await specOf('headless')).toMatchObject({ clusterIP: 'None' });
    const anyPort = await kubectl(['apply', 'view-last-applied', '-n=shop', 'service/any-port']);
    expect(parse(anyPort.stdout).spec.ports).toEqual([
      { port: 80, protocol: 'TCP', targetPort: 80 },
    ]);

    // Of the whole cluster, nothing else clashes with what the other one has made for itself.
    expect((await run(Manifests, `--to=${local('all')}`, ...flags)).exitCode).toBe(0);
    const cluster = local('all/2-cluster');
    expect(await readdir(cluster)).toEqual(['namespaces', 'persistentvolumes', 'priorityclasses']);
    expect((await readdir(local('all'))).sort()).toEqual([
      '1-definitions',
      '2-cluster',
      '3-namespaces',
    ]);
    expect(await readdir(local('all/3-namespaces'))).toEqual(['shop']);
  });
});
