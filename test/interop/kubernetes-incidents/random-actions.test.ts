import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { execa } from 'execa';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import { Client } from '../../../src/client/client.js';
import { actionsIn } from '../../commands/actions/support.js';
import { commandsFor, output } from '../../commands/time/support.js';
import {
  hasKubernetes,
  kubernetesProgram,
  startControlPlane,
} from '../../support/control-plane.js';
import type { ApiObject } from '../../support/kubernetes-api.js';
import { PATIENCE_MILLIS, PATIENT_COMMAND } from '../../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { CHART, pathsOf } from './incidents.js';

/*
 * Random actions of kubectl and Helm run in a namespace, and one is taken back with the command that
 * `history` prints. The oracle is another namespace, which gets the same actions without that one.
 * The command may name a conflict instead, but only for an object that a later action has changed.
 */

const SEEDS = scaledSeeds(3);
const ROUNDS = 5;
/** A seed spends most of its time in the pauses between its actions, so this many run at once. */
const CONCURRENT_SEEDS = 16;
/** Leases are renewed every two seconds, so a shorter pause may not show in their times. */
const PAUSE_MILLIS = 8000;
/** The collections that are compared, each with its kind and its directory in etcd. */
const COLLECTIONS = [
  ['configMaps', 'ConfigMap', 'configmaps'],
  ['secrets', 'Secret', 'secrets'],
  ['services', 'Service', 'services/specs'],
  ['deployments', 'Deployment', 'deployments'],
  ['autoscalers', 'HorizontalPodAutoscaler', 'horizontalpodautoscalers'],
] as const;

const APPLY = 'kubectl apply --validate=false --openapi-patch=false -f -';
const HELM = 'web chart --disable-openapi-validation';

interface Command {
  readonly line: string;
  readonly input?: readonly object[];
  /** The object whose pending deletion the command finishes, as the controller of a finalizer does. */
  readonly finishes?: string;
}

interface ObjectState {
  readonly finalizers?: readonly string[];
  readonly isEnding: boolean;
}

/** The fields that users have set in a namespace, by names such as `ConfigMap/api`. */
type State = Readonly<Record<string, ObjectState>>;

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

/** Removes the finalizers that a ConfigMap has now. */
function removeFinalizers(name: string, state: State): Command {
  const object = `ConfigMap/${name}`;
  const { finalizers = [], isEnding = false } = state[object] ?? {};
  const command = patch(object, {
    metadata: { '$deleteFromPrimitiveList/finalizers': finalizers },
  });
  return isEnding ? { ...command, finishes: object } : command;
}

const SET_UP: readonly Command[] = [
  { line: APPLY, input: [...files('v0'), deployment('scaled', 'v0'), configMap('held', 'v0')] },
  { line: `helm install ${HELM}` },
];

/** No two rounds write the same value. */
const ACTIONS: readonly ((round: number, state: State) => Command)[] = [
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
  (_, state) => removeFinalizers(state['ConfigMap/api']?.finalizers ? 'api' : 'held', state),
  () => ({ line: 'kubectl delete deploy/api' }),
  () => ({ line: 'kubectl delete deploy/scaled --cascade=foreground' }),
  () => ({ line: 'kubectl delete cm/held --wait=false' }),
  () => ({ line: 'kubectl delete --wait=false -f -', input: files('v0') }),
  (round) => ({ line: `helm upgrade ${HELM} --set image=v${round}` }),
  () => ({ line: 'helm uninstall web' }),
  () => ({ line: 'kubectl autoscale deploy/scaled --min=2 --max=3' }),
];

/** A pending deletion is finished in every second round, which chance alone would hardly ever do. */
function nextCommand(random: Random, round: number, state: State): Command {
  const ending = ['api', 'held'].find((name) => state[`ConfigMap/${name}`]?.isEnding);
  if (ending !== undefined && random.integer(2) === 0) return removeFinalizers(ending, state);
  return ACTIONS[random.integer(ACTIONS.length)]?.(round, state) ?? { line: 'false' };
}

const autoscalersOf = (namespace: string) =>
  `/apis/autoscaling/v2/namespaces/${namespace}/horizontalpodautoscalers`;

/** Returns the fields of an object that users have set. */
function userFields({ metadata, spec, data }: ApiObject): ObjectState {
  const { name, labels, finalizers, deletionTimestamp } = metadata as Record<string, unknown>;
  const fields = {
    labels,
    finalizers: (finalizers as string[] | undefined)?.toSorted(),
    isEnding: deletionTimestamp !== undefined,
    // An autoscaler may set these replicas.
    spec: name === 'scaled' ? { ...spec, replicas: undefined } : spec,
    // Helm's records have times in them.
    data: String(name).startsWith('sh.helm.') ? undefined : data,
  };
  const isAssigned = (field: string) => /^(clusterIPs?|(created|modified)At)$/.test(field);
  return JSON.parse(
    JSON.stringify(fields, (field, value) => (isAssigned(field) ? undefined : value)),
  );
}

function changedObjects(before: State, after: State): string[] {
  return Object.keys({ ...before, ...after }).filter(
    (object) => !isDeepStrictEqual(before[object], after[object]),
  );
}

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
      const finalizers = ['example.com/first'];
      await api.patch(`${pathsOf(name).configMaps}/held`, { metadata: { finalizers } });
    },
    /** Autoscalers that find no metrics keep the controllers busy for all later seeds. */
    removeAutoscalers: (namespace: string) => api.delete(autoscalersOf(namespace)),
    async stateOf(namespace: string): Promise<State> {
      const paths = { ...pathsOf(namespace), autoscalers: autoscalersOf(namespace) };
      const lists = COLLECTIONS.map(async ([collection, kind]) =>
        (await api.list(paths[collection]))
          .filter(({ metadata }) => metadata.name !== 'kube-root-ca.crt')
          .map((object) => [`${kind}/${object.metadata.name}`, userFields(object)]),
      );
      return Object.fromEntries((await Promise.all(lists)).flat());
    },
  };
}

type Plane = Awaited<ReturnType<typeof startPlane>>;

interface Outcome {
  /** For each action that has changed something, the number of its entries in the history. */
  readonly entryCounts: readonly number[];
  readonly result: 'equal' | 'conflict' | 'nothing to take back';
}

/** A command that has changed something. */
interface Step {
  readonly command: Command;
  /** The revisions that were made while it ran, also by other seeds. */
  readonly first: number;
  readonly last: number;
  readonly hasFailed: boolean;
  readonly before: State;
  readonly changed: readonly string[];
}

async function runRandomCommands(plane: Plane, namespace: string, random: Random) {
  await plane.createNamespace(namespace);
  await sleep(PAUSE_MILLIS);
  const steps: Step[] = [];
  let state = await plane.stateOf(namespace);
  for (let round = 1; round <= ROUNDS; round++) {
    const before = state;
    const command = nextCommand(random, round, before);
    const first = (await plane.revision()) + 1;
    const { failed: hasFailed } = await plane.sh(namespace, command);
    const last = await plane.revision();
    await sleep(PAUSE_MILLIS);
    state = await plane.stateOf(namespace);
    const changed = changedObjects(before, state);
    if (changed.length > 0) steps.push({ command, first, last, hasFailed, before, changed });
  }
  return { steps, finalState: state };
}

/** Returns the objects that a revert names as conflicts, and the lines of all other complaints. */
function conflictsIn(text: string, namespace: string): string[] {
  const objectAt = (directory = '', name = '') =>
    `${COLLECTIONS.find((each) => each[2].startsWith(directory))?.[1]}/${name}`;
  const ofKey = new RegExp(
    `^! "/registry/(.+)/${namespace}/(.+?)" was (changed again|created, and|already being deleted)`,
  );
  return text.split('\n').flatMap((line) => {
    const [, directory, name] = ofKey.exec(line) ?? [];
    if (directory && name) return objectAt(directory, name);
    const objects = /^Not restored: (.+?): .*later/.exec(line)?.[1]?.split(', ');
    if (objects) return objects.map((each) => objectAt(...each.split(` ${namespace}/`)));
    return /^(!|Not restored:) /.test(line) ? line : [];
  });
}

/** The records of a Helm release count as one object, because a new one outdates the others. */
const unitOf = (object: string) => object.replace(/^(Secret\/sh\.helm\..*)\.v\d+$/, '$1');

async function play(plane: Plane, seed: number): Promise<Outcome> {
  const random = seededRandom(seed);
  const [namespace, twin] = [`seed-${seed}`, `twin-${seed}`];
  const { steps, finalState } = await runRandomCommands(plane, namespace, random);
  // The end of a deletion is no action of its own: etcd has only a deletion without a writer for it.
  const actions = steps.filter(({ command }) => command.finishes === undefined);
  const flags = `-n=${namespace} --start-rev=${steps[0]?.first ?? 1} --actions -w=jsonl`;
  const entries = actionsIn(await output(plane.kit(`history ${flags}`)));
  const entriesOf = ({ first, last }: Step) =>
    entries.filter(({ changes }) =>
      changes.some(({ revision }) => first <= revision && revision <= last),
    );
  const entryCounts = actions.map((action) => {
    const own = entriesOf(action);
    const isShared = actions.some(
      (other) => other !== action && entriesOf(other).some((one) => own.includes(one)),
    );
    return isShared ? 0 : own.length;
  });
  const stepsAfter = (step: Step) => steps.slice(steps.indexOf(step) + 1);
  // What a command does after it has failed for one object depends on the actions before it.
  const candidates = actions.filter(
    (action, index) =>
      entryCounts[index] === 1 && !stepsAfter(action).some(({ hasFailed }) => hasFailed),
  );
  // Merges and conflicts need an action whose objects were changed again, so those are preferred.
  const changedAgain = candidates.filter((action) =>
    stepsAfter(action).some(({ changed }) => changed.some((one) => action.changed.includes(one))),
  );
  const choices = changedAgain.length > 0 && random.integer(4) > 0 ? changedAgain : candidates;
  const chosen = choices[random.integer(choices.length)];
  if (chosen === undefined) return { entryCounts, result: 'nothing to take back' };

  const line = `${entriesOf(chosen)[0]?.command} --kubeconfig=${plane.kubeconfig} --yes ${PATIENT_COMMAND}`;
  const { exitCode, stdout, stderr } = await plane.kit(line);
  const story = steps.map(
    (step) =>
      `${step === chosen ? '*' : ' '} ${step.first}..${step.last} ${step.command.line} # ${step.changed}`,
  );
  const message = [`seed ${seed}`, ...story, line, stdout, stderr].join('\n');
  const expectState = (wanted: () => State | Promise<State>) =>
    vi.waitFor(
      async () => expect(await plane.stateOf(namespace), message).toEqual(await wanted()),
      {
        timeout: PATIENCE_MILLIS,
        interval: 1000,
      },
    );

  if (exitCode !== 0) {
    const conflicts = conflictsIn(`${stdout}\n${stderr}`, namespace);
    expect([exitCode, conflicts.length > 0], message).toEqual([7, true]);
    const changedLater = stepsAfter(chosen).flatMap(({ changed }) => changed);
    const isRealConflict = (object: string) =>
      chosen.changed.includes(object) &&
      (changedLater.map(unitOf).includes(unitOf(object)) || chosen.before[object]?.isEnding);
    expect(conflicts.filter(isRealConflict), message).toEqual(conflicts);
    // A conflict stays as it is, and the rest of the action goes back. Only a twin could tell what
    // the merge of an object must yield, and a twin has no conflicts, so merges are taken as they are.
    await expectState(async () => {
      const now = await plane.stateOf(namespace);
      const takenBack = chosen.changed
        .filter((object) => !conflicts.includes(object))
        .map((object) => [object, (changedLater.includes(object) ? now : chosen.before)[object]]);
      return { ...finalState, ...Object.fromEntries(takenBack) };
    });
    return { entryCounts, result: 'conflict' };
  }

  await plane.createNamespace(twin);
  for (const { command } of steps.filter((step) => step !== chosen)) {
    const { finishes } = command;
    // A controller removes its finalizer only from an object that is being deleted.
    if (finishes && !(await plane.stateOf(twin))[finishes]?.isEnding) continue;
    await plane.sh(twin, command);
  }
  await expectState(() => plane.stateOf(twin));
  await plane.removeAutoscalers(twin);
  return { entryCounts, result: 'equal' };
}

it.skipIf(!hasKubernetes || !hasRealEtcd)(
  `one of some random actions is taken back on a real control plane, for ${SEEDS.length} seeds`,
  async ({ annotate }) => {
    const plane = await startPlane();
    const seeds = SEEDS.values();
    const outcomes: Outcome[] = [];
    const failures: unknown[] = [];
    const work = async (): Promise<void> => {
      for (const seed of seeds) {
        try {
          outcomes.push(await play(plane, seed));
        } catch (error) {
          failures.push(error);
          // A long run shows its failures before it ends.
          process.stderr.write(`seed ${seed} has failed: ${error}\n`);
        }
        await plane.removeAutoscalers(`seed-${seed}`);
      }
    };
    // Seeds that began together would run all their commands together, and slow each other down.
    const workers = Array.from({ length: Math.min(CONCURRENT_SEEDS, SEEDS.length) }, (_, index) =>
      sleep((index * PAUSE_MILLIS) / CONCURRENT_SEEDS).then(work),
    );
    await Promise.all(workers);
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
