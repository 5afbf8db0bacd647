import { describe, expect, it } from 'vitest';
import { DEFINITION, MICE, objectAt, Scene, TERMINATING, WEB } from './scene.js';

const WEB_PATHS = Object.keys(WEB).sort();
const SHOP_PATHS = [...WEB_PATHS, 'namespaces/shop'].sort();

describe('undelete --namespace', () => {
  it.each(['/registry/', '/clusters/one/'])(
    'finds the state before the deletion under %s',
    async (prefix) => {
      const scene = await Scene.start(prefix);
      await scene.put({ ...WEB, 'secrets/shop/old': {}, 'secrets/other/retired': {} });
      await scene.delete('secrets/shop/old');
      const revision = await scene.put({ 'events/shop/started': {}, 'leases/shop/leader': {} });
      await scene.deleteNamespace();
      await scene.delete('secrets/other/retired');

      const dry = await scene.undelete('-n', 'shop', '--dry-run');
      expect(dry).toMatchObject({ exitCode: 0, written: [] });
      expect(dry.stdout).toContain('    + pods shop/web-1-a\n');
      const { stdout, exitCode, written } = await scene.undelete('--namespace=shop');
      expect(stdout).toBe(`Plan: 4 objects from revision ${revision} of ${scene.endpoint}
  step 1: deployments (1), replicasets (1)
  step 2: pods (1)
  step 3: namespaces (1)
Left out: events shop/started, leases shop/leader: Kubernetes makes them again
4 objects restored, and still there after 0s
`);
      expect([exitCode, written]).toEqual([0, SHOP_PATHS]);
      expect(await scene.value('namespaces/shop')).toBe(objectAt('namespaces/shop'));
    },
  );

  it.each([['--namespace=shop'], ['/registry/']])(
    '%s goes back from the middle of a deletion',
    async (what) => {
      const scene = await Scene.start();
      await scene.put({ ...WEB, 'namespaces/shop': TERMINATING });
      await scene.delete('pods/shop/web-1-a');
      const middle = await scene.put({ 'deployments/shop/web': TERMINATING });
      await scene.deleteNamespace();
      expect(await scene.undelete(what, `--rev=${middle}`)).toMatchObject({
        exitCode: 0,
        written: SHOP_PATHS,
      });
      for (const path of SHOP_PATHS) expect(await scene.value(path)).not.toContain('deletionTime');
    },
  );

  it('leaves out what was being deleted before the namespace was', async () => {
    const scene = await Scene.start();
    await scene.put({ 'pods/shop/old': {} });
    await scene.put({ 'pods/shop/old': TERMINATING });
    await scene.deleteNamespace();
    const { stdout, ...outcome } = await scene.undelete('--namespace=shop');
    expect(outcome).toMatchObject({ exitCode: 0, written: ['namespaces/shop'] });
    expect(stdout).toContain('Left out: pods shop/old: their deletion had begun earlier');
  });

  it('takes each of several namespaces from before its own deletion', async () => {
    const scene = await Scene.start();
    await scene.put({ 'secrets/shop/a': {} });
    await scene.deleteNamespace();
    await scene.put({ 'secrets/other/b': {} });
    await scene.deleteNamespace('other');
    expect((await scene.undelete('--namespace=shop,typo')).written).toEqual([]);
    expect((await scene.undelete('--namespace=shop,other')).written).toHaveLength(4);
  });

  it('completes a restore that was interrupted', async () => {
    const scene = await Scene.start();
    await scene.put(WEB);
    await scene.deleteNamespace();
    await scene.put({ 'deployments/shop/web': {} });
    expect(await scene.undelete('--namespace=shop')).toMatchObject({
      exitCode: 0,
      written: SHOP_PATHS.slice(1),
    });
    expect(await scene.undelete('--namespace=shop')).toMatchObject({ exitCode: 0, written: [] });
  });

  it('leaves out the old pods of a controller that was never deleted', async () => {
    const scene = await Scene.start();
    const pod = { owners: ['statefulsets/shop/db'] };
    await scene.put({ 'statefulsets/shop/db': {}, 'pods/shop/db-0': pod });
    const revision = await scene.put({ ...WEB, 'secrets/shop/a': {} });
    await scene.delete('pods/shop/web-1-a', 'pods/shop/db-0', 'secrets/shop/a');
    await scene.put({ 'pods/shop/db-0': { ...pod, metadata: { uid: 'new' } } });
    expect(await scene.undelete('--namespace=shop', `--rev=${revision}`)).toMatchObject({
      exitCode: 0,
      written: ['secrets/shop/a'],
    });
  });

  it('says why it finds no deletion', async () => {
    const scene = await Scene.start();
    expect(await scene.undelete('--namespace=shop')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('has seen no deletion of the namespace shop\n'),
    });
    await scene.put({ 'namespaces/shop': TERMINATING });
    await scene.compact();
    await scene.deleteNamespace();
    expect(await scene.undelete('--namespace=shop')).toMatchObject({
      exitCode: 1,
      written: [],
      stderr: expect.stringContaining('began before the oldest revision'),
    });
  });
});

describe('undelete --name', () => {
  it('gives the revision that brings back the old object after its successor is deleted', async () => {
    const scene = await Scene.start();
    const path = 'configmaps/shop/prices';
    const revision = await scene.put({ [path]: {} });
    await scene.delete(path);
    expect((await scene.undelete('-n=shop', '--kind=cm')).stderr).toContain('--name selects');
    await scene.put({ [path]: { metadata: { uid: 'new' } } });
    expect(await scene.undelete('--name=prices')).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining(`repeat the command with --rev ${revision},`),
    });
    await scene.delete(path);
    await scene.undelete('--name=prices', `--rev=${revision}`);
    expect(await scene.value(path)).toBe(objectAt(path));
  });

  it('writes nothing if one name or namespace of a list matches nothing', async () => {
    const scene = await Scene.start();
    const revision = await scene.put(WEB);
    await scene.delete(...WEB_PATHS);
    for (const [text, ...argv] of [
      ['no deletion of a selected object named wbe', '--name=web,wbe'],
      ['no selected object named wbe at', '--name=web,wbe', `--rev=${revision}`],
      ['named web in the namespace shpo', '--name=web', '--namespace=shop,shpo'],
      ['named web of the kind deplyo', '--name=web', '--kind=deplyo'],
    ] as const) {
      const stderr = expect.stringContaining(text);
      expect(await scene.undelete(...argv)).toMatchObject({ exitCode: 1, written: [], stderr });
    }
  });

  it('brings back what the object owned, and nothing else', async () => {
    const scene = await Scene.start();
    await scene.put({ ...WEB, 'secrets/shop/web': {}, 'deployments/shop/api': {} });
    await scene.delete(...Object.keys(WEB), 'secrets/shop/web', 'deployments/shop/api');
    expect(await scene.undelete('--kind=deploy', '--name=web')).toMatchObject({
      exitCode: 0,
      written: WEB_PATHS,
    });
  });

  it('goes back to before a deletion in the foreground', async () => {
    const scene = await Scene.start();
    await scene.put(WEB);
    const metadata = { ...TERMINATING.metadata, finalizers: ['foregroundDeletion'] };
    await scene.put({ 'deployments/shop/web': { metadata } });
    await scene.delete(...Object.keys(WEB).reverse());
    expect((await scene.undelete('--name=web')).written).toEqual(WEB_PATHS);
    expect(await scene.value('deployments/shop/web')).toBe(objectAt('deployments/shop/web'));
  });

  it('brings back a definition before the objects that went with it', async () => {
    const scene = await Scene.start();
    await scene.put({ [DEFINITION]: MICE, 'example.com/mice/shop/jerry': {} });
    await scene.put({ [DEFINITION]: { ...MICE, ...TERMINATING } });
    await scene.delete('example.com/mice/shop/jerry', DEFINITION);
    const { transactions } = await scene.undelete('--kind=crd', '--name=mice.example.com');
    expect(transactions).toEqual([[DEFINITION], ['example.com/mice/shop/jerry']]);
  });
});

describe('from backups', () => {
  it('both commands look in older backups if the latest is from after the deletion', async () => {
    const scene = await Scene.start();
    await scene.put({ ...WEB, 'secrets/other/retired': {} });
    await scene.backUp();
    await scene.delete('secrets/other/retired');
    await scene.deleteNamespace();
    await scene.compact();
    const backups = await scene.backUp();
    expect(await scene.restore(backups, '--namespace=shop')).toMatchObject({
      exitCode: 0,
      written: SHOP_PATHS,
    });
    await scene.delete(...WEB_PATHS);
    expect((await scene.undelete(`--from=${backups}`, '--name=web')).written).toEqual(WEB_PATHS);
    await scene.delete(...WEB_PATHS);
    expect(await scene.restore(backups, '--name=web,api')).toMatchObject({
      exitCode: 1,
      written: [],
    });
    expect((await scene.restore(backups, '--name=web,web-1')).written).toEqual(WEB_PATHS);
    expect(await scene.restore(backups, '--namespace=typo')).toMatchObject({ exitCode: 1 });
  });

  it('a range of keys is ordered, with the owners from outside the range', async () => {
    const scene = await Scene.start();
    await scene.put(WEB);
    const backups = await scene.backUp();
    await scene.delete(...WEB_PATHS);
    const pods = await scene.undelete('/registry/pods/', `--from=${backups}`);
    expect(pods).toMatchObject({ exitCode: 7, written: [] });
    expect(pods.stdout).toContain('Needed, but not selected: replicasets shop/web-1');
    expect(await scene.restore(backups, '--prefix=/registry/')).toMatchObject({
      exitCode: 0,
      transactions: [['deployments/shop/web', 'replicasets/shop/web-1'], ['pods/shop/web-1-a']],
    });
  });

  it('a cluster without namespaces gets an exact copy', async () => {
    const [scene, empty] = [await Scene.start(), await Scene.start('/elsewhere/')];
    await scene.put({
      'leases/shop/leader': {},
      'pods/shop/orphan': WEB['pods/shop/web-1-a'] ?? {},
    });
    const { exitCode, stdout } = await empty.restore(await scene.backUp(), '--prefix=/registry/');
    expect([exitCode, stdout]).toEqual([0, expect.stringContaining('4 keys put back')]);
  });
});

it.each([
  [['--kind=pods'], '--kind needs --name, or --rev'],
  [['--kind=deplyoment', '--rev=2'], 'unknown --kind deplyoment'],
  [['--namespace=shop', '/registry/'], 'cannot be used with a prefix'],
  [['--namespace=shop', '--exact'], 'cannot be used with --exact'],
  [['--registry-prefix=/registry', '--rev=2'], '--registry-prefix needs'],
  [['--namespace='], 'empty'],
  [['--namespace=shop', '--settle=-1s'], 'negative'],
])('undelete %j is refused', async (argv, message) => {
  const { exitCode, stderr } = await (await Scene.start()).undelete(...argv);
  expect([exitCode, stderr]).toEqual([128, expect.stringContaining(message)]);
});
