import { describe, expect, it } from 'vitest';
import { etcdError } from '../../../src/protocol/proto/errors.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { AllocationBitmap } from '../../../src/tools/kubernetes/objects/allocation-bitmap.js';
import { planRestore } from '../../../src/tools/kubernetes/objects/object-restore-plan.js';
import { ObjectWriter } from '../../../src/tools/kubernetes/objects/object-writer.js';
import { selectedPastObjects } from '../../../src/tools/kubernetes/objects/past-objects.js';
import { Registry } from '../../../src/tools/kubernetes/objects/registry.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { type Fields, Scene, WEB } from './scene.js';

const SERVICE = 'services/specs/shop/web';
const PORTS = 'ranges/servicenodeports';
const ADDRESS = 'ipaddresses/10.96.0.3';
const SPEC: Fields = { spec: { clusterIP: '10.96.0.3', ports: [{ nodePort: 30_009 }] } };

function bitmap(range: string, ...bytes: number[]): string {
  const data = Buffer.from(bytes).toString('base64');
  return JSON.stringify({ kind: 'RangeAllocation', apiVersion: 'v1', metadata: {}, range, data });
}

const ports = (...bytes: number[]): string => bitmap('30000-32767', ...bytes);
const addressOf = (namespace: string): Fields => ({
  spec: { parentRef: { namespace, name: 'web' } },
});

/** Deletes `shop` with a Service, and frees its port and address as an API server does. */
async function deletedService(): Promise<Scene> {
  const scene = await Scene.start();
  await scene.put({
    [PORTS]: ports(0b10, 0),
    [ADDRESS]: addressOf('shop'),
    [SERVICE]: SPEC,
    'endpointslices/shop/web-a': { owners: [SERVICE] },
    'services/endpoints/shop/web': {},
  });
  await scene.deleteNamespace();
  await scene.delete(ADDRESS);
  await scene.put({ [PORTS]: ports(1) });
  return scene;
}

/** Plans the restore of `shop`, and returns the function that carries it out. */
async function planned(scene: Scene) {
  const { client } = scene;
  const now = new Registry(new ClusterSource({ client, name: 'test' }), scene.prefix, {});
  const selection = { namespaces: ['shop'], kinds: [], names: [], registryPrefix: undefined };
  const found = await selectedPastObjects({ past: now, now, selection, revision: undefined });
  const rules = { overwrites: false, addsDependencies: false, skipsReplaced: true };
  const plan = await planRestore(found, { past: now, now, nowMillis: 0, ...rules });
  /** Returns the failures by path. */
  return async (pause = async () => {}, kv: Pick<typeof client.kv, 'txn'> = client.kv) => {
    const options = { kv, callOptions: () => ({}), wallMillis: () => 1500, pause };
    const { failed } = await new ObjectWriter(plan, options).run();
    return Object.fromEntries(failed.map(({ object, reason }) => [object.path, reason]));
  };
}

describe('a Service', () => {
  it('gets its port and its address in the transaction that writes it', async () => {
    const scene = await deletedService();
    const { exitCode, transactions } = await scene.undelete('--namespace=shop');
    expect(exitCode).toBe(0);
    const endpoints = 'services/endpoints/shop/web';
    expect(transactions[0]).toEqual([
      'endpointslices/shop/web-a',
      ADDRESS,
      PORTS,
      endpoints,
      SERVICE,
    ]);
    expect(await scene.value(PORTS)).toBe(ports(0b10, 1));
  });

  it('gets an IPAddress that is too young to be cleaned up', async () => {
    const scene = await deletedService();
    const run = await planned(scene);
    expect(await run()).toEqual({});
    expect(await scene.value(ADDRESS)).toContain('"creationTimestamp":"1970-01-01T00:00:01Z"');
  });

  it('is reported if its IPAddress does not stay', async () => {
    const scene = await deletedService();
    const run = await planned(scene);
    expect(await run(() => scene.delete(ADDRESS))).toEqual({
      [SERVICE]: 'it was written, but its address 10.96.0.3 is no longer reserved for it',
    });
  });

  it('gets its address in the bitmap of an older Kubernetes', async () => {
    const scene = await Scene.start();
    await scene.put({ [SERVICE]: SPEC });
    await scene.deleteNamespace();
    await scene.put({ 'ranges/serviceips': bitmap('10.96.0.0/12', 1) });
    expect((await scene.undelete('--namespace=shop')).exitCode).toBe(0);
    expect(await scene.value('ranges/serviceips')).toBe(bitmap('10.96.0.0/12', 0b101));
  });

  it.each([
    ['its node port 30009 now belongs to services other/web', { 'services/specs/other/web': SPEC }],
    ['its node port 30009 is reserved', { [PORTS]: ports(0b10, 1) }],
    ['its address 10.96.0.3 has been given away', { [ADDRESS]: addressOf('other') }],
    ['its address 10.96.0.3 is reserved', { 'ranges/serviceips': bitmap('10.96.0.0/12', 0b100) }],
    ['its node port 30009 cannot be reserved', { [PORTS]: 'k8s:enc:aescbc:v1:key1:...' }],
  ])('is not restored if %s', async (reason, changes) => {
    const scene = await deletedService();
    await scene.put(changes);
    const { stdout, ...outcome } = await scene.undelete('--namespace=shop');
    expect(stdout).toContain(`Not restored: services shop/web: ${reason}`);
    expect(outcome).toMatchObject({ exitCode: 7, written: ['namespaces/shop'] });
  });

  it('does not take a port that is given away just before its transaction', async () => {
    const scene = await deletedService();
    const run = await planned(scene);
    const failures = await run(undefined, {
      async txn(request) {
        await scene.put({ [PORTS]: ports(0b10, 1) });
        return scene.client.kv.txn(request);
      },
    });
    expect(failures[SERVICE]).toContain('its node port 30009 is reserved');
    expect(failures['endpointslices/shop/web-a']).toContain('it needs services shop/web');
    expect([await scene.value(SERVICE), await scene.value(ADDRESS)]).toEqual([
      undefined,
      undefined,
    ]);
  });

  it('that was deleted directly in etcd gets back the port that is still reserved', async () => {
    const scene = await Scene.start();
    const revision = await scene.put({ [PORTS]: ports(0b10, 0), [SERVICE]: SPEC });
    await scene.delete(SERVICE);
    const outcome = await scene.undelete('/registry/services/', `--rev=${revision}`);
    expect(outcome).toMatchObject({ exitCode: 0, written: [PORTS, SERVICE] });
  });

  it('keeps its port when --overwrite meets an older bitmap', async () => {
    const scene = await Scene.start();
    const revision = await scene.put({ [PORTS]: ports(1) });
    await scene.put({ [PORTS]: ports(0b10, 1), [SERVICE]: SPEC });
    const outcome = await scene.undelete('/registry/', `--rev=${revision}`, '--overwrite');
    expect(outcome).toMatchObject({ written: [], stdout: expect.stringContaining('kept') });
  });
});

it.each([
  ['30000-32767', 32_767, 2767n],
  ['30000-32767', 32_768, undefined],
  ['30000-32767', 29_999, undefined],
  ['10.96.0.0/24', '10.96.0.1', 0n],
  ['10.96.0.0/24', '10.96.1.1', undefined],
  ['fd00::/108', 'fd00::1:0', 65_535n],
  ['fd00::/108', '10.96.0.1', undefined],
])('in the bitmap of %s, %s has the bit %s', (range, item, bit) => {
  const stored = KeyValue.create({ value: Buffer.from(bitmap(range)) });
  expect(AllocationBitmap.read(stored)?.bitOf(item)).toBe(bit);
});

describe('the check', () => {
  async function deletedWeb(): Promise<Scene> {
    const scene = await Scene.start();
    await scene.put(WEB);
    await scene.deleteNamespace();
    return scene;
  }

  it('writes again, before the namespace, what the garbage collector has deleted', async () => {
    const scene = await deletedWeb();
    const run = await planned(scene);
    let pauses = 0;
    const failures = await run(async () => {
      if (++pauses === 2) await scene.delete('replicasets/shop/web-1', 'pods/shop/web-1-a');
    });
    expect(failures).toEqual({});
    const paths = [...(await scene.revisions())].sort((a, b) => a[1] - b[1]).map(([path]) => path);
    expect(paths).toEqual(['namespaces/other', ...Object.keys(WEB), 'namespaces/shop']);
  });

  it.each([
    ['gives up an EndpointSlice that its controller has replaced', SERVICE, false],
    [
      'writes an EndpointSlice again if only another Service has one',
      'services/specs/shop/db',
      true,
    ],
  ])('%s', async (_, owner, isWrittenAgain) => {
    const scene = await deletedService();
    const run = await planned(scene);
    let pauses = 0;
    const failures = await run(async () => {
      if (++pauses !== 2) return;
      await scene.put({ 'endpointslices/shop/new': { owners: [owner] } });
      await scene.delete('endpointslices/shop/web-a');
    });
    expect(failures).toEqual({});
    expect((await scene.value('endpointslices/shop/web-a')) !== undefined).toBe(isWrittenAgain);
  });

  it('reports an object that does not stay', async () => {
    const scene = await deletedWeb();
    const run = await planned(scene);
    expect(await run(() => scene.delete('pods/shop/web-1-a'))).toEqual({
      'pods/shop/web-1-a': 'it was written, but has been deleted again',
    });
  });

  it('overwrites nothing that was created after the plan', async () => {
    const scene = await deletedWeb();
    const run = await planned(scene);
    await scene.put({ 'deployments/shop/web': { metadata: { uid: 'new' } } });
    expect(Object.keys(await run())).toEqual(Object.keys(WEB));
    expect(await scene.value('deployments/shop/web')).toContain('"new"');
  });
});

it('names an object that is too large for the cluster, and writes the others', async () => {
  const scene = await Scene.start();
  await scene.put({ 'configmaps/shop/large': {}, 'configmaps/shop/small': {} });
  await scene.deleteNamespace();
  const run = await planned(scene);
  const txn: typeof scene.client.kv.txn = (request, options) =>
    request.compare?.some(({ key }) => key.includes('large'))
      ? Promise.reject(etcdError('RequestTooLarge'))
      : scene.client.kv.txn(request, options);
  expect(await run(undefined, { txn })).toEqual({
    'configmaps/shop/large': expect.stringContaining('--max-request-bytes'),
  });
  expect(await scene.value('configmaps/shop/small')).toContain('small');
});
