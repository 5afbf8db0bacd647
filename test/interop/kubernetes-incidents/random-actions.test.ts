import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { execa } from 'execa';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { actionsIn } from '../../commands/actions/support.js';
import { commandsFor, output } from '../../commands/time/support.js';
import {
  hasKubernetes,
  kubernetesProgram,
  startControlPlane,
} from '../../support/control-plane.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { CHART, pathsOf } from './incidents.js';

/*
 * Random actions of kubectl and Helm run in a namespace, and one is taken back with the command that
 * `history` prints. The oracle is another namespace, which gets the same actions without that one.
 */

const SEEDS = Number(process.env.ETCDKIT_KUBERNETES_SEEDS ?? 3);
const FIRST_SEED = Number(process.env.ETCDKIT_PROPERTY_SEED ?? 1);
const ROUNDS = 5;
/** So many seeds share the pauses between their actions. */
const CONCURRENT_SEEDS = 8;
/** Leases are renewed every two seconds, so a shorter pause may not show in their times. */
const PAUSE_MILLIS = 8000;
const KINDS = ['configMaps', 'secrets', 'services', 'deployments', 'autoscalers'] as const;

const APPLY = 'kubectl apply --validate=false --openapi-patch=false -f -';
const HELM = 'web chart --disable-openapi-validation';

interface Command {
  readonly line: string;
  readonly input?: readonly object[];
}

const deployment = (name: string, image: string) => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name },
  spec: {
    // Pods stay pending here, so a rolling update would never end.
    strategy: { type: 'Recreate' },
    selector: { matchLabels: { app: name } },
    template: { metadata: { labels: { app: name } }, spec: { containers: [{ name, image }] } },
  },
});
const configMap = (name: string, value: string) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data: { applied: value },
});
const files = (value: string) => [
  configMap('api', value),
  deployment('api', value),
  {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'api' },
    spec: { selector: { app: 'api' }, ports: [{ port: 80 }] },
  },
];
const patch = (object: string, changes: object): Command => ({
  line: `kubectl patch ${object} -p '${JSON.stringify(changes)}'`,
});

const SET_UP: readonly Command[] = [
  { line: APPLY, input: [...files('v0'), deployment('scaled', 'v0'), configMap('held', 'v0')] },
  patch('cm/held', { metadata: { finalizers: ['example.com/first'] } }),
  { line: `helm install ${HELM}` },
];

/** No two rounds write the same value. */
const ACTIONS: readonly ((round: number) => Command)[] = [
  (round) => ({ line: APPLY, input: files(`v${round}`) }),
  (round) => ({
    line: APPLY,
    input: [configMap(`new${round}`, 'v0'), configMap('held', `v${round}`)],
  }),
  (round) => ({ line: `kubectl scale deploy/api --replicas=${round + 1}` }),
  (round) => ({ line: `kubectl scale deploy/web --replicas=${round + 1}` }),
  (round) => ({ line: `kubectl label deploy/api deploy/web round${round}=yes` }),
  (round) => ({ line: `kubectl set image deploy/scaled scaled=v${round}` }),
  (round) => patch('cm/api', { data: { patched: `v${round}` } }),
  (round) => patch('cm/held', { data: { patched: `v${round}` } }),
  (round) => patch('cm/api', { metadata: { finalizers: [`example.com/round${round}`] } }),
  () => ({ line: 'kubectl delete deploy/api' }),
  () => ({ line: 'kubectl delete deploy/scaled --cascade=foreground' }),
  () => ({ line: 'kubectl delete cm/held --wait=false' }),
  () => ({ line: 'kubectl delete --ignore-not-found --wait=false -f -', input: files('v0') }),
  (round) => ({ line: `helm upgrade ${HELM} --set image=v${round}` }),
  () => ({ line: 'helm uninstall web' }),
  () => ({ line: 'kubectl autoscale deploy/scaled --min=2 --max=3' }),
];

async function startPlane() {
  const directory = await tempDir();
  await mkdir(join(directory, 'chart', 'templates'), { recursive: true });
  for (const [name, text] of Object.entries(CHART))
    await writeFile(join(directory, 'chart', name), text);
  const etcd = await startRealEtcd({ flags: ['--unsafe-no-fsync'] });
  onTestFinished(() => etcd.stop());
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(() => client.close());
  const plane = await startControlPlane({
    etcdUrls: [`http://${etcd.endpoint}`],
    controllers: true,
    apiserverFlags: ['--etcd-compaction-interval=0'],
    controllerFlags: [
      ...[
        '--leader-elect=true',
        '--leader-elect-lease-duration=10m',
        '--leader-elect-renew-deadline=9m',
      ],
      ...[
        '--horizontal-pod-autoscaler-sync-period=2s',
        '--kube-api-qps=500',
        '--kube-api-burst=500',
      ],
    ],
  });
  onTestFinished(() => plane.stop());
  const { api, kubeconfig } = plane;
  const environment = {
    HOME: directory,
    PATH: `${dirname(kubernetesProgram('kubectl'))}:/usr/bin:/bin`,
  };
  const sh = (namespace: string, { line, input = [] }: Command) =>
    execa('/bin/sh', ['-c', `${line} -n ${namespace}`], {
      cwd: directory,
      env: { ...environment, KUBECONFIG: kubeconfig },
      extendEnv: false,
      reject: false,
      input: input.map((object) => JSON.stringify(object)).join('\n'),
    });
  return {
    sh,
    kit: (line: string) => commandsFor(etcd.endpoint)(line, { environment }),
    kubeconfig,
    revision: async () => (await client.kv.range({ key: 'none' })).header?.revision ?? 0,
    async createNamespace(name: string) {
      await api.create('/api/v1/namespaces', { metadata: { name } });
      for (const command of SET_UP) expect(await sh(name, command)).toMatchObject({ exitCode: 0 });
    },
    /** Returns the fields that users have set. */
    async stateOf(namespace: string): Promise<string> {
      const autoscalers = `/apis/autoscaling/v2/namespaces/${namespace}/horizontalpodautoscalers`;
      const paths = { ...pathsOf(namespace), autoscalers };
      const objects = (await Promise.all(KINDS.map((kind) => api.list(paths[kind])))).flat();
      const states = objects.map(({ metadata, spec, data }) => {
        const { name, labels, finalizers, deletionTimestamp } = metadata as Record<string, unknown>;
        const isRecord = String(name).startsWith('sh.helm.');
        const ownSpec = name === 'scaled' ? { ...spec, replicas: undefined } : spec;
        const isEnding = deletionTimestamp !== undefined;
        return {
          name,
          labels,
          finalizers,
          isEnding,
          spec: ownSpec,
          data: isRecord ? undefined : data,
        };
      });
      const users = states.filter(({ name }) => name !== 'kube-root-ca.crt');
      const isAssigned = (name: string) => /^(clusterIPs?|(created|modified)At)$/.test(name);
      return JSON.stringify(users, (name, value) => (isAssigned(name) ? undefined : value), 1);
    },
  };
}

type Plane = Awaited<ReturnType<typeof startPlane>>;

interface Outcome {
  /** For each action that has changed something, the number of its entries in the history. */
  readonly entryCounts: readonly number[];
  readonly result: 'equal' | 'conflict' | 'nothing to take back';
}

async function play(plane: Plane, seed: number): Promise<Outcome> {
  const random = seededRandom(seed);
  const [namespace, twin] = [`seed-${seed}`, `twin-${seed}`];
  await plane.createNamespace(namespace);
  await sleep(PAUSE_MILLIS);
  const done: { command: Command; first: number; last: number; hasFailed: boolean }[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    const command = ACTIONS[random.integer(ACTIONS.length)]?.(round) ?? { line: 'false' };
    const [before, first] = [await plane.stateOf(namespace), (await plane.revision()) + 1];
    const { failed } = await plane.sh(namespace, command);
    const last = await plane.revision();
    await sleep(PAUSE_MILLIS);
    if ((await plane.stateOf(namespace)) !== before)
      done.push({ command, first, last, hasFailed: failed });
  }
  const flags = `-n=${namespace} --start-rev=${done[0]?.first ?? 1} --actions -w=jsonl`;
  const entries = actionsIn(await output(plane.kit(`history ${flags}`)));
  const entriesOf = ({ first, last }: (typeof done)[number]) =>
    entries.filter(({ changes }) =>
      changes.some(({ revision }) => first <= revision && revision <= last),
    );
  const entryCounts = done.map((action) => {
    const own = entriesOf(action);
    const isShared = done.some(
      (other) => other !== action && entriesOf(other).some((one) => own.includes(one)),
    );
    return isShared ? 0 : own.length;
  });
  // What a command does after it has failed for one object depends on the actions before it.
  const candidates = done.filter(
    (_, index) =>
      entryCounts[index] === 1 && !done.slice(index + 1).some(({ hasFailed }) => hasFailed),
  );
  const chosen = candidates[random.integer(candidates.length)];
  if (chosen === undefined) return { entryCounts, result: 'nothing to take back' };

  const line = `${entriesOf(chosen)[0]?.command} --kubeconfig=${plane.kubeconfig} --yes`;
  const { exitCode, stdout, stderr } = await plane.kit(line);
  const story = done.map((action) => `${action === chosen ? '*' : ' '} ${action.command.line}`);
  const message = [`seed ${seed}`, ...story, line, stdout, stderr].join('\n');
  if (exitCode !== 0) {
    expect([exitCode, stdout + stderr], message).toEqual([
      7,
      expect.stringMatching(/^(! ".*" was (changed again|created, and)|Not restored: .*later)/m),
    ]);
    expect(chosen, `nothing came later: ${message}`).not.toBe(done.at(-1));
    return { entryCounts, result: 'conflict' };
  }
  await plane.createNamespace(twin);
  for (const { command } of done.filter((action) => action !== chosen))
    await plane.sh(twin, command);
  const isLikeTwin = async () =>
    expect(await plane.stateOf(namespace), message).toBe(await plane.stateOf(twin));
  await vi.waitFor(isLikeTwin, { timeout: 60_000, interval: 1000 });
  return { entryCounts, result: 'equal' };
}

it.skipIf(!hasKubernetes || !hasRealEtcd)(
  `one of some random actions is taken back on a real control plane, for ${SEEDS} seeds`,
  { timeout: 10 * 60_000 + 60_000 * SEEDS },
  async ({ annotate }) => {
    const plane = await startPlane();
    const seeds = Array.from({ length: SEEDS }, (_, index) => FIRST_SEED + index).values();
    const [outcomes, failures]: [Outcome[], unknown[]] = [[], []];
    const work = async (): Promise<void> => {
      for (const seed of seeds)
        await play(plane, seed).then(
          (one) => outcomes.push(one),
          (error) => failures.push(error),
        );
    };
    await Promise.all(Array.from({ length: CONCURRENT_SEEDS }, work));
    const counts = outcomes.flatMap(({ entryCounts }) => entryCounts);
    const single = counts.filter((count) => count === 1).length;
    const results = outcomes.map(({ result }) => result);
    const tally = [...new Set(results)].map(
      (result) => `${result}: ${results.filter((one) => one === result).length}`,
    );
    await annotate(`${single} of ${counts.length} actions are one entry; ${tally.join(', ')}`);
    if (failures.length > 0)
      throw new AggregateError(failures, `${failures.length} seeds have failed`);
    expect(single).toBeGreaterThanOrEqual(Math.floor(0.9 * counts.length));
  },
);
