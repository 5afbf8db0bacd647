import { expect } from 'vitest';
import type { KubernetesApi } from '../../support/kubernetes-api.js';
import { collectionsOf, deployment, service, untilSettled } from '../../support/kubernetes-shop.js';

export function pathsOf(namespace: string) {
  const at = (api: string, plural: string): string =>
    `/apis/${api}/v1/namespaces/${namespace}/${plural}`;
  return {
    ...collectionsOf(namespace),
    widgets: at('example.com', 'widgets'),
    daemonSets: at('apps', 'daemonsets'),
    cronJobs: at('batch', 'cronjobs'),
    roles: at('rbac.authorization.k8s.io', 'roles'),
    bindings: at('rbac.authorization.k8s.io', 'rolebindings'),
  };
}

/** A namespace in which one incident happens. Its main object is named `web`. */
export interface Place {
  readonly api: KubernetesApi;
  readonly namespace: string;
  readonly at: ReturnType<typeof pathsOf>;
  /** A node port of its own. */
  readonly port: number;
  /** Runs kubectl or helm in the namespace. */
  sh(line: string, input?: string): Promise<string>;
}

type Step = (place: Place) => Promise<unknown>;
type Collection = keyof Place['at'];

export interface Incident {
  readonly setUp: readonly Step[];
  readonly bad: readonly Step[];
  readonly good: readonly Step[];
  /** What the revert leaves to a printed command if it has no kubeconfig. */
  readonly advice?: string;
  /** Whether it does so with a kubeconfig too. */
  readonly isAlwaysRefused?: boolean;
  readonly check?: Step;
}

const metadata = { name: 'web' };
const create =
  (kind: Collection, object: object): Step =>
  ({ api, at }) =>
    api.create(at[kind], { metadata, ...object });
const patch =
  (kind: Collection, changes: object): Step =>
  ({ api, at }) =>
    api.patch(`${at[kind]}/web`, changes);
const remove =
  (kind: Collection): Step =>
  ({ api, at }) =>
    api.delete(`${at[kind]}/web`, { propagationPolicy: 'Background' });
const label = (kind: Collection, labels: object): Step => patch(kind, { metadata: { labels } });
const sh =
  (line: string): Step =>
  (place) =>
    place.sh(line);
const pods =
  (count: number): Step =>
  ({ api, at }) =>
    untilSettled(`${at.pods} has ${count}`, async () => (await api.list(at.pods)).length === count);
const template = (image: string, more: object = {}, env?: object[]) => ({
  metadata: { labels: { app: 'web' } },
  spec: { containers: [{ name: 'main', image, env }], ...more },
});
const workload = (image: string, more: object = {}) => ({
  spec: { selector: { matchLabels: { app: 'web' } }, template: template(image), ...more },
});
/** Pods stay pending here, so a rolling update would never end. */
const web = (image: string, more: object = {}) => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata,
  ...workload(image, { strategy: { type: 'Recreate' }, ...more }),
});
const apply =
  (object: object): Step =>
  (place) =>
    place.sh('kubectl apply --validate=false --openapi-patch=false -f -', JSON.stringify(object));
const scale = (replicas: number): Step => patch('deployments', { spec: { replicas } });
const mounting = (name: string) => ({
  template: template('good', { volumes: [{ name: 'files', configMap: { name } }] }),
});
const rule = (resource: string, ...verbs: string[]) => ({
  apiGroups: [''],
  resources: [resource],
  verbs,
});
const users = (...names: string[]) => ({ subjects: names.map((name) => ({ kind: 'User', name })) });
const widget = (spec: object): Step =>
  create('widgets', { apiVersion: 'example.com/v1', kind: 'Widget', spec });
const JOB = { spec: { template: template('good', { restartPolicy: 'Never' }) } };
const RUNNING = [create('deployments', web('good')), pods(1)];
const ELSEWHERE = [create('configMaps', { metadata: { name: 'later' }, data: { a: '1' } })];
const isPortFree: Step = ({ api, at, port }) =>
  api.create(at.services, service('rival', 'web', port));
const isFirstRevision: Step = async (place) =>
  expect(JSON.parse(await place.sh('helm list -o json'))).toMatchObject([
    { revision: '1', status: 'deployed' },
  ]);

/** Does what a kubelet would. */
const finishJob: Step = async ({ api, at }) => {
  for (const pod of await api.list(at.pods))
    await api.patch(`${at.pods}/${pod.metadata.name}/status`, { status: { phase: 'Succeeded' } });
  await untilSettled('the Job is complete', async () =>
    Boolean((await api.get(`${at.jobs}/web`)).status?.completionTime),
  );
};

export const CHART = {
  'Chart.yaml': 'apiVersion: v2\nname: web\nversion: 1.0.0\n',
  'values.yaml': 'image: good\n',
  'templates/web.yaml': JSON.stringify(web('{{ .Values.image }}')),
};
const HELM_FLAGS = 'web chart --disable-openapi-validation';

export const INCIDENTS: Readonly<Record<string, Incident>> = {
  'apply-image': {
    setUp: [apply(web('good')), pods(1)],
    bad: [apply(web('bad'))],
    good: [scale(2)],
  },
  'apply-new-config': {
    setUp: [create('deployments', web('good', mounting('old'))), pods(1)],
    bad: [create('configMaps', {}), apply(web('good', mounting('web')))],
    good: [scale(2)],
  },
  'scale-to-zero': {
    setUp: RUNNING,
    bad: [sh('kubectl scale deploy web --replicas=0'), pods(0)],
    good: [patch('deployments', web('better'))],
  },
  'add-variable': {
    setUp: RUNNING,
    bad: [
      patch('deployments', {
        spec: { template: template('good', {}, [{ name: 'DEBUG', value: '1' }]) },
      }),
    ],
    good: [sh('kubectl set env deploy/web REGION=north')],
  },
  'create-deployment': {
    setUp: [],
    bad: [create('deployments', deployment('web', 2)), pods(2)],
    good: ELSEWHERE,
  },
  'delete-deployment': { setUp: RUNNING, bad: [remove('deployments'), pods(0)], good: ELSEWHERE },
  'recreate-deployment': {
    setUp: RUNNING,
    bad: [remove('deployments'), pods(0), create('deployments', web('bad')), pods(1)],
    good: [label('deployments', { team: 'sales' })],
  },
  'scale-stateful-set': {
    setUp: [
      create('statefulSets', workload('good', { replicas: 2, podManagementPolicy: 'Parallel' })),
      pods(2),
    ],
    bad: [patch('statefulSets', { spec: { replicas: 1 } }), pods(1)],
    good: [patch('statefulSets', { spec: { minReadySeconds: 5 } })],
  },
  'daemon-set-image': {
    setUp: [create('daemonSets', workload('good'))],
    bad: [patch('daemonSets', workload('bad'))],
    good: [label('daemonSets', { team: 'sales' })],
    check: async ({ api, at }) =>
      expect((await api.get(`${at.daemonSets}/web`)).metadata).toMatchObject({
        generation: 3,
        annotations: { 'deprecated.daemonset.template.generation': '3' },
      }),
  },
  'label-running-job': {
    setUp: [create('jobs', JOB), pods(1)],
    bad: [label('jobs', { team: 'typo' })],
    good: [finishJob],
  },
  'delete-finished-job': {
    setUp: [create('jobs', JOB), pods(1), finishJob],
    bad: [remove('jobs'), pods(0)],
    good: ELSEWHERE,
  },
  'suspend-cron-job': {
    setUp: [create('cronJobs', { spec: { schedule: '0 0 29 2 *', jobTemplate: JOB } })],
    bad: [patch('cronJobs', { spec: { suspend: true } })],
    good: [patch('cronJobs', { spec: { concurrencyPolicy: 'Forbid' } })],
  },
  'create-node-port': {
    setUp: [],
    bad: [({ api, at, port }) => api.create(at.services, service('web', 'web', port))],
    good: ELSEWHERE,
    advice: 'kubectl delete',
    check: isPortFree,
  },
  'expose-service': {
    setUp: [create('services', service('web', 'web'))],
    bad: [({ api, at, port }) => api.patch(`${at.services}/web`, service('web', 'web', port))],
    good: [label('services', { team: 'sales' })],
    advice: 'kubectl patch',
    check: isPortFree,
  },
  'recreate-service': {
    setUp: [create('services', service('web', 'web'))],
    bad: [
      remove('services'),
      ({ api, at, port }) => api.create(at.services, service('web', 'typo', port)),
    ],
    good: ELSEWHERE,
    advice: 'kubectl delete',
    check: isPortFree,
  },
  'widen-role': {
    setUp: [create('roles', { rules: [rule('pods', 'get')] })],
    bad: [patch('roles', { rules: [rule('pods', '*')] })],
    good: [
      async (place) => {
        const { rules } = await place.api.get(`${place.at.roles}/web`);
        await patch('roles', { rules: [rules, rule('services', 'list')].flat() })(place);
      },
    ],
  },
  'unbind-user': {
    setUp: [
      create('bindings', {
        roleRef: { kind: 'ClusterRole', name: 'view' },
        ...users('ann', 'bob'),
      }),
    ],
    bad: [patch('bindings', users('ann'))],
    good: [sh('kubectl set subject rolebinding web --user=cat')],
  },
  'change-custom-resource': {
    setUp: [widget({ size: 1, colour: 'red' })],
    bad: [patch('widgets', { spec: { size: 100 } })],
    good: [patch('widgets', { spec: { colour: 'blue' } })],
  },
  'create-claim': {
    setUp: [],
    bad: [
      create('claims', {
        spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
      }),
    ],
    good: ELSEWHERE,
    advice: 'kubectl delete',
  },
  'change-encrypted-secret': {
    setUp: [create('secrets', { stringData: { password: 'good' } })],
    bad: [patch('secrets', { stringData: { password: 'bad' } })],
    good: [patch('secrets', { stringData: { token: 'new' } })],
  },
  'freeze-config': {
    setUp: [create('configMaps', { data: { tax: '7' } })],
    bad: [patch('configMaps', { data: { tax: '70' }, immutable: true })],
    good: ELSEWHERE,
    advice: 'kubectl delete',
    isAlwaysRefused: true,
  },
  'helm-upgrade': {
    setUp: [sh(`helm install ${HELM_FLAGS}`), pods(1)],
    bad: [sh(`helm upgrade ${HELM_FLAGS} --set image=bad`)],
    good: [scale(2)],
    check: (place) =>
      isFirstRevision(place).then(() => place.sh(`helm upgrade ${HELM_FLAGS} --set image=next`)),
  },
  'helm-uninstall': {
    setUp: [sh(`helm install ${HELM_FLAGS}`), pods(1)],
    bad: [sh('helm uninstall web'), pods(0)],
    good: ELSEWHERE,
    check: isFirstRevision,
  },
};
