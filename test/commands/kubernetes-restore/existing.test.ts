import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import Import from '../../../src/commands/import.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { encrypted } from '../kubernetes/support.js';
import { commandsFor, output } from '../time/support.js';
import { type Fields, objectAt, Scene } from './scene.js';

/* What is done to existing objects without an API server. */

const [WEB, JOB, MAP] = ['deployments/shop/web', 'jobs/shop/web', 'configmaps/shop/web'] as const;
const SERVICE = 'services/specs/shop/web';
const COMPLETE = { conditions: [{ type: 'Complete', status: 'True' }] };
const mounting = (replicas: number): Fields => ({
  spec: { replicas, template: { spec: { volumes: [{ configMap: { name: 'web' } }] } } },
});

const revert = (scene: Scene, flags: string, environment = {}) =>
  commandsFor(scene.endpoint)(`revert ${flags} --yes --settle=0`, { environment });
const read = async (scene: Scene, path: string) => JSON.parse((await scene.value(path)) ?? '');

describe.each(['revert', 'undelete', 'import'] as const)('%s', (command) => {
  /** Stores versions of an object, and asks for the first. */
  async function reset(path: string, first: Fields | Buffer, ...later: (Fields | Buffer)[]) {
    const scene = await Scene.start();
    const revision = await scene.put({ [path]: first });
    const stdin = await output(commandsFor(scene.endpoint)(`get /registry/${path} -w=jsonl`));
    for (const version of later) await scene.put({ [path]: version });
    const run = {
      revert: () => revert(scene, `--rev=${revision + 1}`),
      undelete: () => scene.undelete('--name=web', `--rev=${revision}`, '--overwrite'),
      import: () =>
        runCommand(Import, ['-', '--overwrite', `--endpoints=${scene.endpoint}`], { stdin }),
    }[command];
    const { exitCode, stdout, stderr } = await run();
    // A second run has nothing to add.
    expect((await run()).exitCode).toBe(exitCode);
    return {
      scene,
      exitCode,
      text: stdout + stderr,
      writes: (await scene.revision()) - revision - later.length,
    };
  }

  it('keeps a finished Job finished, and its generation for a label', async () => {
    const job = (team: string, status: object) => ({
      metadata: { generation: 1, labels: { team } },
      status,
    });
    const { scene, ...result } = await reset(
      JOB,
      job('sales', { active: 1 }),
      job('typo', { active: 1 }),
      job('typo', COMPLETE),
    );
    expect(result).toMatchObject({ exitCode: 0, writes: 1 });
    expect(await read(scene, JOB)).toEqual(JSON.parse(objectAt(JOB, job('sales', COMPLETE))));
  });

  it('raises the generation with a spec', async () => {
    const web = (image: string, generation: number) => ({
      metadata: { generation },
      spec: { image },
    });
    const { scene } = await reset(WEB, web('good', 4), web('bad', 5));
    expect(await read(scene, WEB)).toMatchObject(web('good', 6));
  });

  it.each<[string, Fields | Buffer, Fields | Buffer, RegExp | undefined]>([
    [
      SERVICE,
      { spec: { ports: [{}] } },
      { spec: { ports: [{ nodePort: 30005 }] } },
      /port 30005.*kubectl patch services web -n shop/,
    ],
    [
      SERVICE,
      { spec: { ports: [{ port: 1, nodePort: 30005 }] } },
      { spec: { ports: [{ port: 2, nodePort: 30005 }] } },
      undefined,
    ],
    [
      JOB,
      { spec: { completions: 1 } },
      { spec: { completions: 2 } },
      /spec.completions.*kubectl patch/,
    ],
    [JOB, { spec: { parallelism: 1 } }, { spec: { parallelism: 2 } }, undefined],
    [MAP, {}, { immutable: true }, /immutable.*kubectl delete/],
    [MAP, { immutable: true }, { immutable: true, metadata: { labels: { a: '' } } }, undefined],
    [JOB, encrypted('one'), encrypted('two'), /status cannot be kept/],
    ['secrets/shop/web', encrypted('one'), encrypted('two'), undefined],
  ])('writes only what is safe: %# %s', async (path, before, after, refusal) => {
    const expected = refusal
      ? { exitCode: 7, writes: 0, text: expect.stringMatching(refusal) }
      : { exitCode: 0, writes: 1 };
    const { scene: _, ...result } = await reset(path, before, after);
    expect(result).toMatchObject(expected);
  });
});

it('a pod keeps the node that it has got since', async () => {
  const scene = await Scene.start();
  const path = 'pods/shop/web';
  const owner = {
    apiVersion: 'batch/v1',
    kind: 'Job',
    name: 'web',
    uid: `uid:${JOB}`,
    controller: true,
  };
  const pod = (team: string, spec: object) => ({
    kind: 'Pod',
    metadata: {
      ownerReferences: [owner],
      labels: { team },
      managedFields: [{ manager: `kubectl-${team}` }],
    },
    spec,
  });
  await scene.put({ [JOB]: {}, [path]: pod('sales', {}) });
  const revision = await scene.put({ [path]: pod('typo', {}) });
  await scene.put({ [path]: pod('typo', { nodeName: 'a' }) });
  expect(await output(revert(scene, `--rev=${revision}`))).not.toContain('has validated');
  expect(await read(scene, path)).toMatchObject({
    metadata: { labels: { team: 'sales' } },
    spec: { nodeName: 'a' },
  });
});

it.each([true, false])(
  'a deleted Job runs again only if it had not finished: %s',
  async (finishes) => {
    const scene = await Scene.start();
    const pod = 'pods/shop/web-a';
    const revision = await scene.put({
      [JOB]: { status: { active: 1 } },
      [pod]: { owners: [JOB] },
    });
    if (finishes) await scene.put({ [JOB]: { status: COMPLETE } });
    await scene.delete(JOB, pod);
    const { stdout, written } = await scene.undelete('--name=web', `--rev=${revision}`);
    expect([written, (await read(scene, JOB)).status, stdout.includes('runs again')]).toEqual(
      finishes ? [[JOB], COMPLETE, false] : [[JOB, pod], { active: 1 }, true],
    );
  },
);

it.each([
  [WEB, 1],
  ['namespaces/other', 2],
])(
  'the successor of %s is deleted first, unless that destroys its contents',
  async (path, version) => {
    const scene = await Scene.start();
    const first = (await scene.put({ [path]: {} })) + 1;
    await scene.delete(path);
    const last = await scene.put({ [path]: { metadata: { uid: 'new' } } });
    const owned = { metadata: { ownerReferences: [{ uid: 'new' }] } };
    await scene.put({ 'replicasets/shop/bad': owned, 'replicasets/other/bad': owned });
    const text = await output(revert(scene, `--rev=${first}..${last}`));
    expect(text.includes('Kubernetes deletes')).toBe(version === 1);
    expect(await scene.client.get(`/registry/${path}`)).toMatchObject({
      version,
      value: Buffer.from(objectAt(path)),
    });
  },
);

it('import replaces another object only if that owns nothing', async () => {
  const scene = await Scene.start();
  await scene.put({ [WEB]: {}, [MAP]: {}, 'replicasets/shop/web-1': { owners: [WEB] } });
  const stdin = [WEB, MAP]
    .map((path) =>
      JSON.stringify({
        key: `/registry/${path}`,
        value: objectAt(path, { metadata: { uid: 'old' } }),
      }),
    )
    .join('\n');
  const run = () =>
    runCommand(Import, ['-', '--overwrite', `--endpoints=${scene.endpoint}`], { stdin });
  const uids = () =>
    Promise.all([WEB, MAP].map(async (path) => (await read(scene, path)).metadata.uid));
  expect(await run()).toMatchObject({
    exitCode: 7,
    stderr: expect.stringContaining('kubectl delete deployments web'),
  });
  expect(await uids()).toEqual([`uid:${WEB}`, 'old']);
  await scene.delete(WEB);
  await output(run());
  expect(await uids()).toEqual(['old', 'old']);
});

it('a deleted CronJob remembers its last run', async () => {
  const [scene, path] = [await Scene.start(), 'cronjobs/shop/web'];
  const cronJob = (schedule: string, lastScheduleTime: string) => ({
    spec: { schedule },
    status: { lastScheduleTime },
  });
  await scene.put({ [path]: cronJob('@daily', 'Monday') });
  const backups = await scene.backUp();
  await scene.put({ [path]: cronJob('@hourly', 'Tuesday') });
  await scene.compact();
  await scene.delete(path);
  await output(scene.restore(backups, '--name=web'));
  expect(await read(scene, path)).toMatchObject(cronJob('@daily', 'Tuesday'));
});

describe('a created object', () => {
  it('stays as long as another uses it', async () => {
    const scene = await Scene.start();
    const first = (await scene.put({ [WEB]: { spec: { replicas: 2 } } })) + 1;
    const span = `--rev=${first}..${await scene.put({ [MAP]: {}, [WEB]: mounting(2) })}`;
    await scene.put({ [WEB]: mounting(5) });
    expect(await revert(scene, span)).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('still used by deployments shop/web'),
    });
    expect(await scene.value(MAP)).toBeDefined();
    await output(revert(scene, `${span} --merge`));
    expect([await scene.value(MAP), (await read(scene, WEB)).spec]).toEqual([
      undefined,
      { replicas: 5 },
    ]);
  });

  it('goes if its user has done without it before', async () => {
    const scene = await Scene.start();
    await output(revert(scene, `--rev=${await scene.put({ [WEB]: mounting(1), [MAP]: {} })}`));
    expect(await scene.value(MAP)).toBeUndefined();
  });

  it.each([
    ['Delete', 7],
    ['Retain', 0],
  ])(
    'that owns a volume with the policy %s gives %i',
    async (persistentVolumeReclaimPolicy, exitCode) => {
      const scene = await Scene.start();
      const revision = await scene.put({ [WEB]: {} });
      await scene.put({
        'persistentvolumeclaims/shop/data': { owners: [WEB], spec: { volumeName: 'disk' } },
        'persistentvolumes/disk': { spec: { persistentVolumeReclaimPolicy } },
      });
      await output(revert(scene, `--rev=${revision}`), exitCode);
      expect((await scene.value(WEB)) === undefined).toBe(exitCode === 0);
    },
  );

  it('with a node port is left to kubectl, also by backup restore', async () => {
    const scene = await Scene.start();
    const backups = await scene.backUp();
    const revision = await scene.put({
      [MAP]: {},
      [SERVICE]: { spec: { ports: [{ nodePort: 30005 }] } },
    });
    const results = [
      await revert(scene, `--rev=${revision}`),
      await scene.restore(backups, '--all-keys', '--delete-created'),
    ];
    for (const { exitCode, stdout, stderr } of results) {
      expect([exitCode, stdout + stderr]).toEqual([
        7,
        expect.stringContaining('kubectl delete services web -n shop'),
      ]);
    }
    expect([await scene.value(MAP), await scene.value(SERVICE)]).toEqual([
      undefined,
      expect.any(String),
    ]);
  });
});

it('a Helm release never gets two deployed revisions', async () => {
  const scene = await Scene.start();
  const path = 'secrets/shop/sh.helm.release.v1.web.v';
  const record = (status: string) => ({ metadata: { labels: { status } } });
  const before = await scene.put({ [`${path}9`]: record('deployed') });
  await scene.put({ [`${path}9`]: record('superseded'), [`${path}10`]: record('deployed') });
  expect(await scene.undelete('--release=web', `--rev=${before}`, '--overwrite')).toMatchObject({
    exitCode: 7,
    written: [],
    stdout: expect.stringContaining('helm rollback web 9 -n shop'),
  });
  await output(revert(scene, `--release=web --start-rev=${before + 1}`));
  expect([await read(scene, `${path}9`), await scene.value(`${path}10`)]).toMatchObject([
    record('deployed'),
    undefined,
  ]);
});

it('nothing is written if the kubeconfig cannot be used', async () => {
  const [scene, PATH] = [await Scene.start(), await tempDir()];
  const revision = await scene.put({ plain: 'text', [MAP]: {} });
  const failure = async () => {
    const { exitCode, stderr } = await revert(
      scene,
      `--rev=${revision - 1}..${revision} --kubeconfig=${PATH}/config`,
      { PATH, KUBERNETES_MASTER: 'ambient' },
    );
    expect([exitCode > 0, await scene.revision()]).toEqual([true, revision]);
    return stderr;
  };
  expect(await failure()).toContain('no such file');
  await writeFile(join(PATH, 'config'), '');
  expect(await failure()).toContain('not on the PATH');
  await writeFile(join(PATH, 'kubectl'), '#!/bin/sh\necho "$2$KUBERNETES_MASTER" >> "$0.calls"\n', {
    mode: 0o755,
  });
  expect(await failure()).toContain('names no server');
  expect(await readFile(join(PATH, 'kubectl.calls'), 'utf8')).toBe('config\n');
});
