import { setTimeout as sleep } from 'node:timers/promises';
import type { ApiObject, KubernetesApi } from './kubernetes-api.js';
import { until } from './until.js';

const DEPLOYMENTS = 8;
const REPLICAS = 5;
const CONFIG_MAPS = 140;
const SECRETS = 60;
const WIDGETS = 30;
const POLL_MILLIS = 500;
/** Controllers are slow on a busy machine. */
const PATIENCE_MILLIS = 240_000;

export const DEFINITIONS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';

/** Returns the API paths of the collections that {@link createShop} fills. */
export function collectionsOf(namespace: string) {
  const at = (api: string, plural: string): string => `${api}/namespaces/${namespace}/${plural}`;
  return {
    configMaps: at('/api/v1', 'configmaps'),
    secrets: at('/api/v1', 'secrets'),
    accounts: at('/api/v1', 'serviceaccounts'),
    claims: at('/api/v1', 'persistentvolumeclaims'),
    services: at('/api/v1', 'services'),
    endpoints: at('/api/v1', 'endpoints'),
    pods: at('/api/v1', 'pods'),
    slices: at('/apis/discovery.k8s.io/v1', 'endpointslices'),
    deployments: at('/apis/apps/v1', 'deployments'),
    replicaSets: at('/apis/apps/v1', 'replicasets'),
    statefulSets: at('/apis/apps/v1', 'statefulsets'),
    revisions: at('/apis/apps/v1', 'controllerrevisions'),
    jobs: at('/apis/batch/v1', 'jobs'),
    widgets: at(`/apis/${namespace}.example.com/v1`, 'widgets'),
  };
}

/** Waits for a condition that needs requests to the apiserver. */
export function untilSettled(what: string, holds: () => Promise<boolean>): Promise<void> {
  return until(what, () => sleep(POLL_MILLIS).then(holds), PATIENCE_MILLIS);
}

/** Returns the UID of each object in some collections, by its path. */
export async function uidsOf(
  api: KubernetesApi,
  collections: readonly string[],
): Promise<Record<string, string>> {
  const uids: Record<string, string> = {};
  for (const collection of collections) {
    for (const { metadata } of await api.list(collection)) {
      const state = metadata.deletionTimestamp === undefined ? '' : ' (terminating)';
      uids[`${collection}/${metadata.name}`] = metadata.uid + state;
    }
  }
  return uids;
}

export function deployment(name: string, replicas: number): object {
  return { metadata: { name }, spec: { replicas, ...selected(name) } };
}

export function service(name: string, app: string, nodePort?: number): object {
  const type = nodePort === undefined ? 'ClusterIP' : 'NodePort';
  return { metadata: { name }, spec: { type, selector: { app }, ports: [{ port: 80, nodePort }] } };
}

/**
 * Fills a new namespace with more than 300 objects, and waits until the controllers have added
 * theirs. Its PersistentVolume is `NAMESPACE-data`, its definition `widgets.NAMESPACE.example.com`.
 */
export async function createShop(
  api: KubernetesApi,
  namespace: string,
  nodePort: number,
): Promise<void> {
  const at = collectionsOf(namespace);
  const group = `${namespace}.example.com`;
  const schema = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true };
  await api.create(DEFINITIONS, {
    metadata: { name: `widgets.${group}` },
    spec: {
      group,
      scope: 'Namespaced',
      names: { plural: 'widgets', kind: 'Widget' },
      versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: schema } }],
    },
  });
  await api.create('/api/v1/namespaces', { metadata: { name: namespace } });
  const storage = { storageClassName: namespace, accessModes: ['ReadWriteOnce'] };
  await api.create('/api/v1/persistentvolumes', {
    metadata: { name: `${namespace}-data` },
    spec: { ...storage, capacity: { storage: '1Gi' }, hostPath: { path: '/data' } },
  });
  await api.create(at.claims, {
    metadata: { name: 'data' },
    spec: { ...storage, resources: { requests: { storage: '1Gi' } } },
  });
  await untilSettled('the namespace and its definition are ready', async () => {
    await api.list(at.widgets);
    return (await api.list(at.accounts)).length > 0;
  });
  await times(DEPLOYMENTS, async (index) => {
    const name = `web-${index}`;
    await api.create(at.deployments, deployment(name, REPLICAS));
    await api.create(at.services, service(name, name, index === 0 ? nodePort : undefined));
  });
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
  await api.create(at.statefulSets, {
    metadata: { name: 'db' },
    spec: { replicas: 2, podManagementPolicy: 'Parallel', ...selected('db', { volumes }) },
  });
  const { template } = selected('import', { restartPolicy: 'Never' });
  await api.create(at.jobs, { metadata: { name: 'import' }, spec: { template } });
  const widgets = await times(WIDGETS, (index) =>
    api.create(at.widgets, {
      apiVersion: `${group}/v1`,
      kind: 'Widget',
      metadata: { name: `widget-${index}` },
      spec: { size: index },
    }),
  );
  await times(CONFIG_MAPS, (index) =>
    api.create(at.configMaps, { metadata: { name: `settings-${index}` }, data: { a: `${index}` } }),
  );
  await times(SECRETS, (index) =>
    api.create(at.secrets, {
      metadata: { name: `password-${index}`, ownerReferences: ownedBy(widgets[index]) },
      stringData: { password: `secret-${index}` },
    }),
  );
  await untilSettled('the controllers have made their objects', async () => {
    const counts = [at.pods, at.slices, at.endpoints].map((path) => api.list(path));
    const [pods, slices, endpoints] = (await Promise.all(counts)).map(({ length }) => length);
    const isBound = (await api.get(`${at.claims}/data`)).status?.phase === 'Bound';
    const hasServices = slices === DEPLOYMENTS && endpoints === DEPLOYMENTS;
    return pods === DEPLOYMENTS * REPLICAS + 3 && hasServices && isBound;
  });
}

function selected(app: string, podFields: object = {}): { selector: object; template: object } {
  const spec = { containers: [{ name: 'main', image: 'example.com/shop' }], ...podFields };
  return { selector: { matchLabels: { app } }, template: { metadata: { labels: { app } }, spec } };
}

function ownedBy(owner: ApiObject | undefined): object[] {
  if (owner === undefined) return [];
  const { apiVersion, kind, metadata } = owner;
  return [{ apiVersion, kind, name: metadata.name, uid: metadata.uid, controller: true }];
}

function times<T>(count: number, make: (index: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => make(index)));
}
