import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { CleanupStack } from '../../../src/base/cleanup-stack.js';
import { Client } from '../../../src/client/client.js';
import BackupFollow from '../../../src/commands/backup/follow.js';
import ContextSet from '../../../src/commands/context/set.js';
import Edit from '../../../src/commands/edit.js';
import Get from '../../../src/commands/get.js';
import History from '../../../src/commands/history.js';
import Import from '../../../src/commands/import.js';
import Revert from '../../../src/commands/revert.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import SnapshotSave from '../../../src/commands/snapshot/save.js';
import Undelete from '../../../src/commands/undelete.js';
import { startEtcd } from '../../../src/testing.js';
import { parseSegment } from '../../../src/tools/backup/segments/segment.js';
import { configFlag } from '../../commands/kubernetes/support.js';
import { output, undoOf } from '../../commands/time/support.js';
import {
  type ControlPlane,
  hasKubernetes,
  kubernetesProgram,
  startControlPlane,
} from '../../support/control-plane.js';
import { DEFINITIONS, uidsOf, untilSettled } from '../../support/kubernetes-shop.js';
import { freePort } from '../../support/loopback.js';
import { PATIENCE_MILLIS, PATIENT_COMMAND } from '../../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { type CommandOptions, runCommand } from '../../support/run-command.js';
import { stopCommands } from '../../support/stop-commands.js';
import { makeTempDir } from '../../support/temp-dir.js';
import { CHART, INCIDENTS, type Incident, type Place, pathsOf } from './incidents.js';

/*
 * Each incident happens in two namespaces, and is taken back with and without a kubeconfig. A third
 * namespace gets only the good changes, and shows what the other two must look like in the end.
 */

const WAYS = ['api', 'direct'] as const;
const CONCURRENT_PLACES = 8;
const LASTING = [
  'configMaps',
  'secrets',
  'claims',
  'services',
  'deployments',
  'statefulSets',
  'daemonSets',
  'jobs',
  'cronJobs',
  'roles',
  'bindings',
  'widgets',
] as const;
/** The fields that differ between equal namespaces. */
const ASSIGNED = /^(clusterIPs?|.*controller-uid|release|(created|modified)At)$/;

const cleanup = new CleanupStack();
let plane: ControlPlane;
let client: Client;
let directory: string;
let keysFlag: string;
let environment: Record<string, string>;
let nextPort = 30_000;

const revision = async () => (await client.kv.range({ key: 'none' })).header?.revision ?? 0;

function kit(
  command: Parameters<typeof runCommand>[0],
  line: string,
  options: CommandOptions = {},
) {
  const connection = /--(context|endpoints)=/.test(line) ? [] : ['--context=prod'];
  const argv = [...connection, PATIENT_COMMAND, ...line.split(' ')];
  return runCommand(command, argv, {
    program: 'etcdkit',
    ...options,
    environment: { ...environment, ...options.environment },
  });
}

async function createPlace(namespace: string): Promise<Place> {
  const { api, kubeconfig } = plane;
  await api.create('/api/v1/namespaces', { metadata: { name: namespace } });
  const options = {
    cwd: directory,
    env: { ...environment, KUBECONFIG: kubeconfig },
    extendEnv: false,
  };
  const sh = async (line: string, input = '') =>
    (await execa('/bin/sh', ['-c', `${line} -n ${namespace}`], { ...options, input })).stdout;
  return { api, namespace, at: pathsOf(namespace), port: nextPort++, sh };
}

async function forEach<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const queue = items.values();
  await Promise.all(
    Array.from({ length: CONCURRENT_PLACES }, async () => {
      for (const item of queue) await work(item);
    }),
  );
}

/** Waits until nothing has been written for a second. */
async function untilQuiet(): Promise<number> {
  const seen: number[] = [];
  await untilSettled(
    'the controllers are quiet',
    async () => seen.push(await revision()) > 2 && seen.at(-1) === seen.at(-3),
  );
  return revision();
}

/** What users have written, and what runs. */
async function stateOf({ api, at, namespace }: Place): Promise<unknown> {
  const lists = await Promise.all(LASTING.map((kind) => api.list(at[kind])));
  const objects = lists.flat().map(({ metadata: { name, labels }, status, ...content }) => ({
    name,
    labels,
    content,
    succeeded: status?.succeeded,
  }));
  const [pods, replicaSets] = await Promise.all([api.list(at.pods), api.list(at.replicaSets)]);
  const uids = [...lists.flat(), ...replicaSets].map(({ metadata }) => metadata.uid);
  const orphans = [...pods, ...replicaSets].filter(
    ({ metadata }) => !uids.some((uid) => JSON.stringify(metadata.ownerReferences)?.includes(uid)),
  );
  const running = pods.map(({ spec, status }) => [spec?.containers, spec?.volumes, status?.phase]);
  const text = JSON.stringify({ objects, running, orphans }, (name, value) =>
    ASSIGNED.test(name) ? undefined : value,
  );
  return JSON.parse(text.replaceAll(namespace, '').replace(/kube-api-access-\w+/g, ''));
}

describe.skipIf(!hasKubernetes || !hasRealEtcd)('on a real control plane', () => {
  beforeAll(async () => {
    const temporary = await makeTempDir();
    cleanup.add(() => temporary.remove());
    directory = temporary.path;
    environment = {
      HOME: directory,
      XDG_CONFIG_HOME: directory,
      PATH: `${dirname(kubernetesProgram('kubectl'))}:/usr/bin:/bin`,
    };
    const etcd = await startRealEtcd({ flags: ['--unsafe-no-fsync'] });
    cleanup.add(() => etcd.stop());
    client = new Client({ endpoints: [etcd.endpoint] });
    cleanup.add(() => client.close());
    keysFlag = await configFlag(directory);
    const keys = keysFlag.replace(/^.*?=/, '');
    await writeFile(
      keys,
      JSON.stringify({
        apiVersion: 'apiserver.config.k8s.io/v1',
        ...JSON.parse(await readFile(keys, 'utf8')),
      }),
    );
    plane = await startControlPlane({
      etcdUrls: [`http://${etcd.endpoint}`],
      controllers: true,
      apiserverFlags: ['--etcd-compaction-interval=0', keysFlag],
      controllerFlags: ['--kube-api-qps=500', '--kube-api-burst=500'],
    });
    cleanup.add(() => plane.stop());
    const context = [
      'prod',
      `--endpoints=${etcd.endpoint}`,
      `--backups=${directory}/backups`,
      `--kubeconfig=${plane.kubeconfig}`,
    ];
    await output(runCommand(ContextSet, context, { program: 'etcdkit', environment }));
    const schema = {
      openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true },
    };
    await plane.api.create(DEFINITIONS, {
      metadata: { name: 'widgets.example.com' },
      spec: {
        group: 'example.com',
        scope: 'Namespaced',
        names: { plural: 'widgets', kind: 'Widget' },
        versions: [{ name: 'v1', served: true, storage: true, schema }],
      },
    });
    await untilSettled(
      'widgets are served',
      async () => (await plane.api.list(pathsOf('default').widgets)).length === 0,
    );
    await mkdir(join(directory, 'chart', 'templates'), { recursive: true });
    for (const [name, text] of Object.entries(CHART))
      await writeFile(join(directory, 'chart', name), text);
  });

  afterAll(() => cleanup.unwind());

  it('incidents are shown and taken back after good changes and a compaction', async () => {
    type Scene = { readonly incident: Incident; readonly place: Place };
    const twins: Scene[] = [];
    const scenes: (Scene & { way: string; twin: Place; uids?: object })[] = [];
    for (const [name, incident] of Object.entries(INCIDENTS)) {
      const twin = await createPlace(`${name}-twin`);
      twins.push({ incident, place: twin });
      for (const way of WAYS)
        scenes.push({ incident, way, twin, place: await createPlace(`${name}-${way}`) });
    }
    const play = async (phase: 'setUp' | 'bad' | 'good', some: readonly Scene[]) => {
      await forEach(some, async ({ incident, place }) => {
        for (const step of incident[phase]) await step(place);
      });
      return untilQuiet();
    };
    const lastingUids = ({ api, at }: Place) =>
      uidsOf(
        api,
        LASTING.map((kind) => at[kind]),
      );
    const files = () => readdir(join(directory, 'backups'));

    await play('setUp', [...scenes, ...twins]);
    const following = kit(BackupFollow, `--to=${directory}/backups --interval=1s`);
    cleanup.add(async () => {
      stopCommands();
      await output(following);
    });
    for (const scene of scenes) scene.uids = await lastingUids(scene.place);
    await untilSettled('there is a backup', async () =>
      (await files()).some((name) => name.endsWith('.json')),
    );
    const first = (await revision()) + 1;
    const span = `--start-rev=${first} --end-rev=${await play('bad', scenes)}`;
    const last = await play('good', [...scenes, ...twins]);
    await untilSettled('all changes are stored', async () =>
      (await files()).some((name) => (parseSegment({ name, bytes: 0 })?.end.revision ?? 0) >= last),
    );
    await client.kv.compact({ revision: last, physical: true });

    const shown = await output(kit(History, `/registry/ --prefix --summary ${span} ${keysFlag}`));
    await forEach(scenes, async ({ incident, way, place }) => {
      expect.soft(shown.includes(`/${place.namespace}/web:`), place.namespace).toBe(true);
      const line = `-n=${place.namespace} ${span} ${keysFlag} --merge --yes${way === 'direct' ? ' --kubeconfig=none' : ''}`;
      const { exitCode, stdout, stderr } = await kit(Revert, line);
      const text = stdout + stderr;
      const advice = way === 'direct' || incident.isAlwaysRefused ? incident.advice : undefined;
      expect.soft(exitCode, `${place.namespace}\n${text}`).toBe(advice === undefined ? 0 : 7);
      if (advice === undefined || exitCode !== 7) return;
      expect(text).toContain(advice);
      const command = new RegExp(`${advice} .*`).exec(text)?.[0] ?? 'false';
      expect(command.includes('--kubeconfig=')).toBe(way !== 'direct');
      await place.sh(command);
      if (!text.includes('repeat the command')) return;
      await output(kit(Revert, text.includes('with --overwrite') ? `${line} --overwrite` : line));
    });

    await untilQuiet();
    await forEach(scenes, async ({ incident, place, twin, uids = {} }) => {
      const isLikeTwin = async () =>
        expect(await stateOf(place), place.namespace).toEqual(await stateOf(twin));
      await vi.waitFor(isLikeTwin, { timeout: PATIENCE_MILLIS, interval: 1000 });
      expect.soft(await lastingUids(place)).toMatchObject(uids);
      await incident.check?.(place);
    });
  });

  /** Makes a ConfigMap, and changes it. */
  async function changedMap(name: string) {
    const { api, at } = await createPlace(name);
    const path = `${at.configMaps}/web`;
    await api.create(at.configMaps, { metadata: { name: 'web' }, data: { is: 'good' } });
    const { metadata } = await api.patch(path, { data: { is: 'bad' } });
    const line = `--rev=${metadata.resourceVersion} --yes --settle=0`;
    return {
      api,
      at,
      path,
      line,
      key: `/registry/configmaps/${name}/web`,
      data: async () => (await api.get(path)).data,
    };
  }

  it('a dry run writes nothing, and the printed undo covers changes and deletions', async () => {
    const { api, at, path, line, data } = await changedMap('undo');
    const { metadata } = await api.create(at.secrets, { metadata: { name: 'web' } });
    const both = `${line} --rev=${metadata.resourceVersion}`;
    expect(await output(kit(Revert, `${both} --dry-run`))).toContain(
      'Through the API server: configmaps undo/web',
    );
    expect([await data(), (await api.list(at.secrets)).length]).toEqual([{ is: 'bad' }, 1]);
    const done = await output(kit(Revert, both));
    expect([await data(), await api.list(at.secrets)]).toEqual([{ is: 'good' }, []]);
    expect(JSON.stringify((await api.get(path)).metadata.managedFields)).toContain(
      'kubectl-etcdkit',
    );
    await output(kit(Revert, `${undoOf(done).replace('etcdkit revert ', '')} --yes --settle=0`));
    expect([await data(), (await api.get(`${at.secrets}/web`)).metadata.uid]).toEqual([
      { is: 'bad' },
      metadata.uid,
    ]);
  });

  it('what the API server refuses is not written to etcd', async () => {
    const { api, at } = await createPlace('refusal');
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
    await api.create(at.claims, { metadata: { name: 'web' }, spec });
    const { metadata } = await api.patch(`${at.claims}/web`, { spec: { volumeName: 'disk' } });
    expect(await output(kit(Revert, `--rev=${metadata.resourceVersion} --yes`), 7)).toMatch(
      /no objects to write.*the API server refuses: .*immutable/s,
    );
    expect((await api.get(`${at.claims}/web`)).spec?.volumeName).toBe('disk');
  });

  it('the printed helm rollback completes the reset of a release', async () => {
    const { api, at, sh } = await createPlace('reset');
    await sh('helm install web chart --disable-openapi-validation');
    const line = `--release=web -n=reset --rev=${await revision()} --overwrite --settle=0 ${keysFlag}`;
    await sh('helm upgrade web chart --disable-openapi-validation --set image=bad');
    await sh(
      /helm rollback .* --kubeconfig=.*/.exec(await output(kit(Undelete, line), 7))?.[0] ?? 'false',
    );
    expect(JSON.parse(await sh('helm history web -o json'))).toMatchObject([
      { status: 'superseded' },
      { status: 'superseded' },
      { status: 'deployed' },
    ]);
    expect(JSON.stringify((await api.get(`${at.deployments}/web`)).spec)).toContain('"good"');
  });

  it('a definition is changed in the version that is served', async () => {
    const path = `${DEFINITIONS}/widgets.example.com`;
    const { spec } = await plane.api.get(path);
    const { metadata } = await plane.api.patch(path, { spec: { names: { shortNames: ['po'] } } });
    await output(kit(Revert, `--rev=${metadata.resourceVersion} --yes --settle=0`));
    expect((await plane.api.get(path)).spec).toEqual(spec);
  });

  it('a kind is changed and deleted in a version that is served, although another is stored', async () => {
    const classes = '/apis/resource.k8s.io/v1/deviceclasses';
    const spec = (expression: string) => ({ selectors: [{ cel: { expression } }] });
    await plane.api.create(classes, { metadata: { name: 'gpu' }, spec: spec('true') });
    const changes = [
      await plane.api.patch(`${classes}/gpu`, { spec: spec('false') }),
      await plane.api.create(classes, { metadata: { name: 'extra' }, spec: {} }),
    ].map(({ metadata }) => metadata.resourceVersion);
    await output(kit(Revert, `--rev=${changes.join()} --yes --settle=0`));
    expect(await plane.api.list(classes)).toMatchObject([{ spec: spec('true') }]);
  });

  it('the advice for a broken webhook gets past it', async () => {
    const { api, line, data } = await changedMap('hooked');
    const hooks = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations';
    const webhook = {
      name: 'broken.example.com',
      admissionReviewVersions: ['v1'],
      sideEffects: 'None',
      // The control plane has no such path, so nothing else is called.
      clientConfig: { url: `${plane.url}/no-webhook` },
      namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'hooked' } },
      rules: [
        { apiGroups: [''], apiVersions: ['v1'], operations: ['UPDATE'], resources: ['configmaps'] },
      ],
    };
    await api.create(hooks, { metadata: { name: 'broken' }, webhooks: [webhook] });
    await untilSettled('the webhook is called', async () =>
      (await kit(Revert, `${line} --dry-run`)).stdout.includes('failed calling webhook'),
    );
    const [flag] = /--kubeconfig=none/.exec(await output(kit(Revert, line), 7)) ?? [];
    await output(kit(Revert, `${line} ${flag}`));
    expect(await data()).toEqual({ is: 'good' });
  });

  it('the server of the kubeconfig may have a path, also for a kubectl that drops it', async () => {
    const { line, data } = await changedMap('rancher');
    const [real, port] = [kubernetesProgram('kubectl'), await freePort()];
    const flags = [`--kubeconfig=${plane.kubeconfig}`, `--port=${port}`, '--api-prefix=/k8s/c-1/'];
    const proxy = execa(real, ['proxy', '--address=127.0.0.1', ...flags], { reject: false });
    cleanup.add(async () => void (proxy.kill() && (await proxy)));
    const origin = `http://127.0.0.1:${port}`;
    await untilSettled('the proxy serves', () =>
      fetch(`${origin}/k8s/c-1/api`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
    const [bin, file] = [join(directory, 'old'), join(directory, 'rancher')];
    await mkdir(bin);
    const config = {
      'current-context': 'r',
      contexts: [{ name: 'r', context: { cluster: 'r' } }],
      clusters: [{ name: 'r', cluster: { server: `${origin}/k8s/c-1` } }],
    };
    await writeFile(file, JSON.stringify(config));
    // Up to 1.33, kubectl sends raw requests to the origin.
    const script = `#!/bin/sh\ncase "$*" in *--raw*) set -- "$@" --server=${origin} ;; esac\nexec ${real} "$@"\n`;
    await writeFile(join(bin, 'kubectl'), script, { mode: 0o755 });
    const done = await output(
      kit(Revert, `${line} --kubeconfig=${file}`, { environment: { PATH: bin } }),
    );
    expect(await data()).toEqual({ is: 'good' });
    await output(kit(Revert, `${undoOf(done).replace('etcdkit revert ', '')} --yes --settle=0`));
    expect(await data()).toEqual({ is: 'bad' });
  });

  it('a created namespace is deleted only without later objects in it', async () => {
    const first = (await revision()) + 1;
    const { api, at } = await changedMap('created');
    const line = `-n=created --rev=${first}..${await revision()} --yes`;
    await api.create(at.configMaps, { metadata: { name: 'later' } });
    expect(await kit(Revert, line)).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('contains configmaps created/later;'),
    });
    await api.delete(`${at.configMaps}/later`);
    await output(kit(Revert, line));
    expect((await api.send('GET', '/api/v1/namespaces/created')).body).toMatch(
      /Terminating|NotFound/,
    );
  });

  it('edit and import are validated too', async () => {
    const { key, data } = await changedMap('others');
    const stdin = await output(kit(Get, `${key} -w=jsonl`));
    const edit = (script: string) =>
      kit(Edit, key, { environment: { EDITOR: `sed -i '${script}'` } });
    await output(edit('s/is: bad/is: edited/'));
    expect(await data()).toEqual({ is: 'edited' });
    await output(kit(Import, '- --overwrite', { stdin }));
    expect(await data()).toEqual({ is: 'bad' });
    await plane.api.patch(`${pathsOf('others').configMaps}/web`, { immutable: true });
    expect(await kit(Import, '- --overwrite', { stdin })).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('the API server refuses'),
    });
  });

  it('the kubeconfig is not used for a copy of the cluster, nor found in the environment', async () => {
    const { line, data } = await changedMap('copy');
    await output(kit(SnapshotSave, `${directory}/copy.db`));
    await output(
      // Without a bump, the copy has the same history.
      runCommand(
        SnapshotRestore,
        [`${directory}/copy.db`, `--data-dir=${directory}/copy`, '--bump-revision=0'],
        {
          program: 'etcdkit',
        },
      ),
    );
    const copy = await startEtcd({ storage: { directory: `${directory}/copy` } });
    cleanup.add(() => copy.stop());
    await createPlace('after-copy');
    const onCopy = `${line} --endpoints=${copy.endpoint}`;
    expect(await kit(Revert, `${onCopy} --kubeconfig=${plane.kubeconfig}`)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('does not use this etcd'),
    });
    await output(
      kit(Revert, onCopy, {
        environment: { KUBECONFIG: plane.kubeconfig, ETCDCTL_KUBECONFIG: plane.kubeconfig },
      }),
    );
    expect(await data()).toEqual({ is: 'bad' });
  });

  it('the kubeconfig may be a pipe, and a write that comes between is kept', async () => {
    const { line, data } = await changedMap('race');
    const [pipe, real] = [join(directory, 'pipe'), kubernetesProgram('kubectl')];
    const rival = `${real} "$1" patch configmap web -n race -p '{"data":{"is":"rival"}}' </dev/null >&2`;
    await writeFile(
      join(directory, 'kubectl'),
      `#!/bin/sh\ncase "$*" in *dryRun*) ;; *replace*) ${rival} ;; esac\nexec ${real} "$@"\n`,
      { mode: 0o755 },
    );
    await execa('mkfifo', [pipe]);
    const [text] = await Promise.all([
      output(kit(Revert, `${line} --kubeconfig=${pipe}`, { environment: { PATH: directory } }), 7),
      writeFile(pipe, await readFile(plane.kubeconfig)),
    ]);
    expect([text, await data()]).toEqual([
      expect.stringContaining('another client has written it'),
      { is: 'rival' },
    ]);
  });
});
