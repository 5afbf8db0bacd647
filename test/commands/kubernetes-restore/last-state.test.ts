import { describe, expect, it } from 'vitest';
import { commandsFor, mark, output } from '../time/support.js';
import { DEFINITION, type Fields, MICE, Scene, TERMINATING } from './scene.js';

/* An object returns as it last was, without the chosen changes. */

const [MAP, WEB, MOUSE] = ['configmaps/shop/db', 'deployments/shop/web', 'example.com/mice/shop/m'];

async function start() {
  const scene = await Scene.start();
  await scene.put({ [DEFINITION]: MICE });
  return {
    scene,
    run: (line: string) => commandsFor(scene.endpoint)(`${line} --yes --settle=0`),
    read: async (path: string) => JSON.parse((await scene.value(path)) ?? 'null'),
  };
}

describe('a deleted object', () => {
  it('has the value of its deletion, not that of the first deletion of the period', async () => {
    const { scene, run, read } = await start();
    await scene.put({ [MAP]: { data: { password: 'old' } }, 'configmaps/shop/scratch': {} });
    const since = await mark();
    await scene.delete('configmaps/shop/scratch');
    await scene.put({ [MAP]: { data: { password: 'new' } } });
    await scene.deleteNamespace();
    await output(run(`undelete -n=shop --since=${since}`));
    expect((await read(MAP)).data).toEqual({ password: 'new' });
    expect(await read('configmaps/shop/scratch')).not.toBeNull();
  });

  it('brings what it owned as that last was, although only its own kind is selected', async () => {
    const { scene, run, read } = await start();
    const owned = (password: string): Fields => ({ owners: [WEB], data: { password } });
    await scene.put({ [WEB]: {}, [MAP]: owned('old'), 'deployments/shop/scratch': {} });
    const since = await mark();
    await scene.delete('deployments/shop/scratch');
    await scene.put({ [MAP]: owned('new') });
    await scene.delete(WEB, MAP);
    await output(run(`undelete --kind=deploy --since=${since}`));
    expect((await read(MAP)).data).toEqual({ password: 'new' });
  });

  it('keeps a change that lies between the chosen change and the chosen deletion', async () => {
    const { scene, run, read } = await start();
    await scene.put({ [MAP]: { data: { host: 'good', password: 'old' } } });
    const bad = await scene.put({ [MAP]: { data: { host: 'bad', password: 'old' } } });
    await scene.put({ [MAP]: { data: { host: 'bad', password: 'new' } } });
    await scene.delete(MAP);
    await output(run(`revert --rev=${bad},${bad + 2}`), 7);
    await output(run(`revert --rev=${bad},${bad + 2} --merge`));
    expect((await read(MAP)).data).toEqual({ host: 'good', password: 'new' });
  });

  it.each(['revert -n=shop --start-rev=NEXT', 'undelete --name=m --rev=FIRST'])(
    'has its last status after %s',
    async (line) => {
      const { scene, run, read } = await start();
      const first = await scene.put({ [MOUSE]: { spec: { a: 1 }, status: { phase: 'Pending' } } });
      await scene.put({ [MOUSE]: { spec: { a: 2 }, status: { phase: 'Pending' } } });
      await scene.put({ [MOUSE]: { spec: { a: 2 }, status: { phase: 'Succeeded' } } });
      await scene.delete(MOUSE);
      await output(run(line.replace('FIRST', `${first}`).replace('NEXT', `${first + 1}`)));
      expect(await read(MOUSE)).toMatchObject({ spec: { a: 1 }, status: { phase: 'Succeeded' } });
    },
  );
});

describe('a change during a pending deletion', () => {
  const mouse = (size: number, finalizers: string[], isMarked = true): Fields => ({
    metadata: { finalizers, ...(isMarked && TERMINATING.metadata) },
    spec: { size },
  });

  it.each([
    ['revert --rev=MARK --merge', false],
    ['revert --rev=MARK --merge', true],
    ['undelete --name=m', true],
    ['undelete -n=shop --since=1h', true],
  ])('stays after %s (the deletion has ended: %s)', async (line, hasEnded) => {
    const { scene, run, read } = await start();
    await scene.put({ [MOUSE]: mouse(10, ['a', 'b'], false) });
    const marked = await scene.put({ [MOUSE]: mouse(10, ['a', 'b']) });
    await scene.put({ [MOUSE]: mouse(50, ['a', 'b']) });
    await scene.put({ [MOUSE]: mouse(50, ['a']) });
    if (hasEnded) await scene.delete(MOUSE);
    expect((await run(`revert --rev=${marked}`)).stderr).toContain('--merge keeps those');
    for (const _ of ['once', 'again']) await output(run(line.replace('MARK', `${marked}`)));
    const { metadata, spec } = await read(MOUSE);
    expect([spec, metadata.finalizers, metadata.deletionTimestamp]).toEqual([
      { size: 50 },
      ['a', 'b'],
      undefined,
    ]);
  });
});

describe('a scaling after a bad image', () => {
  const web = (image: string, replicas: number, manager: string): Fields => ({
    metadata: {
      managedFields: [
        { manager, subresource: 'scale', fieldsV1: { 'f:spec': { 'f:replicas': {} } } },
      ],
    },
    spec: { image, replicas },
  });

  it.each([
    ['kube-controller-manager', false, 12],
    ['kube-controller-manager', true, 12],
    ['kubectl', false, 3],
  ])('by %s (then deleted: %s) leaves %i replicas', async (manager, isDeleted, replicas) => {
    const { scene, run, read } = await start();
    await scene.put({ [WEB]: web('good', 3, manager) });
    const first = await scene.put({ [WEB]: web('bad', 3, manager) });
    await scene.put({ [WEB]: web('bad', 12, manager) });
    if (isDeleted) await scene.delete(WEB);
    await output(run(`revert -n=shop --start-rev=${first}`));
    expect((await read(WEB)).spec).toEqual({ image: 'good', replicas });
  });

  it.each([
    ['notes it as its own', { currentReplicas: 3, desiredReplicas: 12 }, 12],
    ['only finds it done', { currentReplicas: 12, desiredReplicas: 12 }, 3],
  ])('without a field manager, whose autoscaler %s', async (_, status, replicas) => {
    const { scene, run, read } = await start();
    const scaler = 'horizontalpodautoscalers/shop/any';
    const spec = { scaleTargetRef: { kind: 'Deployment', name: 'web' } };
    await scene.put({ [scaler]: { spec }, [WEB]: { spec: { image: 'good', replicas: 3 } } });
    const first = await scene.put({ [WEB]: { spec: { image: 'bad', replicas: 3 } } });
    await scene.put({
      [WEB]: { spec: { image: 'bad', replicas: 12 } },
      [scaler]: { spec, status },
    });
    await scene.put({ [scaler]: { spec, status: { currentReplicas: 12, desiredReplicas: 12 } } });
    await output(run(`revert --kind=deploy --start-rev=${first}`));
    expect((await read(WEB)).spec).toEqual({ image: 'good', replicas });
  });
});
