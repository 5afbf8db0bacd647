import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import type { Selection } from '../../../src/tools/decoding/object-selector.js';
import { ALL_OBJECTS } from '../../../src/tools/decoding/object-selector.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import {
  findRegistryPrefix,
  selectedObjects,
  selectKeys,
} from '../../../src/tools/sources/selected-objects.js';
import { definition } from '../../support/kubernetes-objects.js';

const PREFIX = '/clusters/one/';
const [MOUSE_KEY, MOUSE] = definition('example.com', {
  plural: 'mice',
  kind: 'Mouse',
  shortNames: ['ms'],
});
const KEYS = [
  MOUSE_KEY,
  'controllers/shop/old',
  'deployments/shop/web',
  'deployments/shop2/web',
  'example.com/mice/shop/jerry',
  'example.com/policies/shop',
  'health',
  'ingress/shop/web',
  'masterleases/10.0.0.1',
  'minions/shop',
  'namespaces/shop',
  'namespaces/shop2',
  ...Array.from({ length: 120 }, (_, index) => `pods/many/p${index}`),
  'ranges/servicenodeports',
  'services/endpoints/shop/web',
  'services/specs/shop/web',
  'serving.knative.dev/services/shop/fn',
];

let etcd: TestEtcd;
let client: Client;
let source: ClusterSource;

const put = (key: string, value = '') =>
  client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) });

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  source = new ClusterSource({ client, name: 'test' });
  await put('compact_rev_key');
  await put('/app/a/b');
  await Promise.all(KEYS.map((key) => put(PREFIX + key, key === MOUSE_KEY ? MOUSE : '')));
});

afterAll(async () => {
  client.close();
  await etcd.stop();
});

async function selected(selection: Partial<Selection>): Promise<string[]> {
  const state = { source, revision: KEYS.length + 3 };
  const keys = await selectKeys([state], { ...ALL_OBJECTS, ...selection });
  const found: string[] = [];
  for await (const { keyValue } of selectedObjects(state, keys)) {
    found.push(keyValue.key.toString().slice(PREFIX.length));
  }
  return found;
}

it('a namespace selects itself and its objects, but nothing else of its name', async () => {
  expect(await selected({ namespaces: ['shop'] })).toEqual([
    'controllers/shop/old',
    'deployments/shop/web',
    'example.com/mice/shop/jerry',
    'ingress/shop/web',
    'namespaces/shop',
    'services/endpoints/shop/web',
    'services/specs/shop/web',
    'serving.knative.dev/services/shop/fn',
  ]);
});

it.each([
  ['svc Service services services.v1.', 'services/specs/shop/web'],
  ['ep endpoints Endpoints', 'services/endpoints/shop/web'],
  ['no node Node', 'minions/shop'],
  ['rc replicationcontrollers', 'controllers/shop/old'],
  ['ing ingress ingresses.networking.k8s.io ingress.v1.networking.k8s.io', 'ingress/shop/web'],
  ['crd CustomResourceDefinition', MOUSE_KEY],
  ['mice mouse Mouse ms mice.example.com Mouse.v1.example.com', 'example.com/mice/shop/jerry'],
  ['policies Policy policy.example.com', 'example.com/policies/shop'],
  ['services.serving.knative.dev', 'serving.knative.dev/services/shop/fn'],
])('each of "%s" selects %s', async (spellings, key) => {
  for (const kind of spellings.split(' ')) expect(await selected({ kinds: [kind] })).toEqual([key]);
});

it('an object must match namespace, kind and name', async () => {
  const selection = { namespaces: ['shop2', 'x'], kinds: ['deploy', 'svc'], names: ['web'] };
  expect(await selected(selection)).toEqual(['deployments/shop2/web']);
});

it("the API server's own records are no objects", async () => {
  const all = await selected({});
  expect(KEYS.filter((key) => !all.includes(key))).toEqual([
    'health',
    'masterleases/10.0.0.1',
    'ranges/servicenodeports',
  ]);
});

it('names the kinds that do not exist', async () => {
  const kinds = ['jobs', 'ms', 'policy', 'depoy', 'mice.example.org'];
  const { unknownKinds } = await selectKeys([{ source }], { ...ALL_OBJECTS, kinds });
  expect(unknownKinds).toEqual(['depoy', 'mice.example.org']);
});

it('does not choose among several registries', async () => {
  await put('/clusters/two/namespaces/default');
  await expect(findRegistryPrefix([{ source }], undefined)).rejects.toThrow(
    'several Kubernetes registries: /clusters/one/, /clusters/two/',
  );
  expect(await findRegistryPrefix([{ source }], 'clusters/two')).toBe('/clusters/two/');
});
