import { describe, expect, it } from 'vitest';
import { DEFINITION, type Fields, MICE, objectAt, Scene, TERMINATING } from './scene.js';

const CLAIM = 'persistentvolumeclaims/shop/data';
const OWNER = 'statefulsets/shop/db';
const NEW = { metadata: { uid: 'new' } };

function volume(policy: string, uid = `uid:${CLAIM}`): Fields {
  const claimRef = { namespace: 'shop', name: 'data', uid };
  return { spec: { claimRef, persistentVolumeReclaimPolicy: policy } };
}

/** Does what the printed `kubectl patch` would do. */
async function patchVolume(scene: Scene, stdout: string): Promise<void> {
  const [, name, patch = ''] = /kubectl patch pv (\S+) -p '(.*)'$/m.exec(stdout) ?? [];
  const path = `persistentvolumes/${name}`;
  const object = JSON.parse((await scene.value(path)) ?? '');
  Object.assign(object.spec, JSON.parse(patch).spec);
  await scene.put({ [path]: JSON.stringify(object) });
}

describe('--overwrite', () => {
  it('replaces a claim only once the volume of the present one is retained', async () => {
    const scene = await Scene.start();
    await scene.put({
      [CLAIM]: { spec: { volumeName: 'old' } },
      'persistentvolumes/old': volume('Retain'),
    });
    await scene.deleteNamespace();
    await scene.put({
      'namespaces/shop': {},
      [CLAIM]: { ...NEW, spec: { volumeName: 'used' } },
      'persistentvolumes/used': volume('Delete', 'new'),
    });
    expect((await scene.undelete('-n=shop')).stdout).toContain('used: Kubernetes erases it when');
    const refused = await scene.undelete('-n=shop', '--overwrite');
    expect(refused).toMatchObject({ exitCode: 7, written: [] });
    expect(refused.stdout).toContain('Kubernetes would erase persistentvolumes used');
    await patchVolume(scene, refused.stdout);
    const { stdout, ...outcome } = await scene.undelete('-n=shop', '--overwrite');
    expect(outcome).toMatchObject({ exitCode: 0, written: [CLAIM] });
    expect(stdout).toContain('this releases persistentvolumes used');
  });

  it('names what the replaced object owns, and keeps it if a volume would be erased', async () => {
    const scene = await Scene.start();
    await scene.put({ [OWNER]: {} });
    await scene.delete(OWNER);
    const ownerReferences = [
      { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'db', uid: 'new' },
    ];
    await scene.put({
      [OWNER]: NEW,
      [CLAIM]: { metadata: { ownerReferences }, spec: { volumeName: 'used' } },
      'persistentvolumes/used': volume('Delete'),
    });
    const refused = await scene.undelete('--name=db', '--overwrite');
    expect(refused).toMatchObject({ exitCode: 7, written: [] });
    await patchVolume(scene, refused.stdout);
    const { stdout, ...outcome } = await scene.undelete('--name=db', '--overwrite');
    expect(outcome).toMatchObject({ exitCode: 0, written: [OWNER] });
    expect(stdout).toContain('deletes what the present one owns: persistentvolumeclaims shop/data');
  });

  it('takes a volume from its claim only if the claim is replaced too', async () => {
    const scene = await Scene.start();
    const [path, spec] = ['persistentvolumes/disk', { volumeName: 'disk' }];
    const rev = `--rev=${await scene.put({ [CLAIM]: { spec }, [path]: volume('Retain') })}`;
    await scene.put({ [CLAIM]: { ...NEW, spec }, [path]: volume('Delete', 'new') });
    for (const name of ['disk', 'data']) {
      const outcome = await scene.undelete(`--name=${name}`, rev, '--overwrite');
      expect(outcome).toMatchObject({ exitCode: 7, written: [] });
    }
    const both = await scene.undelete('--name=disk,data', rev, '--overwrite');
    expect(both).toMatchObject({ exitCode: 0, transactions: [[CLAIM, path]] });
  });
});

describe('a claim that is being deleted', () => {
  const spec = { volumeName: 'disk' };

  async function held(more: Parameters<Scene['put']>[0]): Promise<Scene> {
    const scene = await Scene.start();
    await scene.put({
      [CLAIM]: { spec },
      'persistentvolumes/disk': volume('Delete'),
      'secrets/shop/a': {},
    });
    await scene.put(more);
    await scene.put({ [CLAIM]: { spec, ...TERMINATING } });
    return scene;
  }

  it('is saved by the advice', async () => {
    const scene = await held({});
    const { stdout, exitCode } = await scene.undelete('--name=data');
    expect([exitCode, stdout]).toEqual([
      7,
      expect.stringContaining('--overwrite takes the deletion back'),
    ]);
    expect((await scene.undelete('--name=data', '--overwrite')).exitCode).toBe(0);
    expect(await scene.value(CLAIM)).toBe(objectAt(CLAIM, { spec }));
  });

  it.each([[[]], [['--kind=secret']]])(
    'with its namespace keeps its data by the advice: %j',
    async (argv) => {
      const scene = await held({ 'namespaces/shop': TERMINATING });
      await scene.delete('secrets/shop/a');
      const { stdout } = await scene.undelete('-n=shop', ...argv);
      expect(stdout).not.toContain('--overwrite');
      await patchVolume(scene, stdout);
      expect(await scene.value('persistentvolumes/disk')).toContain('Retain');
    },
  );
});

describe('a custom resource and its definition', () => {
  const JERRY = 'example.com/mice/shop/jerry';
  const mice = (versions: string[], spec: object = {}): Fields => ({
    ...MICE,
    spec: { ...(MICE.spec as object), versions: versions.map((name) => ({ name })), ...spec },
  });

  it.each([
    ['is stored as v1, which the definition lacks', mice(['v2'])],
    ['does not fit the scope Cluster', mice(['v1'], { scope: 'Cluster' })],
    ['has the kind Mouse', mice(['v1'], { names: { plural: 'mice', kind: 'Rodent' } })],
  ])('the object is refused if it %s', async (reason, definition) => {
    const scene = await Scene.start();
    await scene.put({
      [DEFINITION]: mice(['v1']),
      [JERRY]: {},
      'secrets/shop/a': { owners: [JERRY] },
    });
    await scene.delete(JERRY, 'secrets/shop/a');
    await scene.put({ [DEFINITION]: definition });
    const { stdout, ...outcome } = await scene.undelete('--name=jerry', '--with-dependencies');
    expect(outcome).toMatchObject({ exitCode: 7, written: [] });
    expect(stdout).toContain(reason);
    await scene.put({ [DEFINITION]: mice(['v1', 'v2']) });
    expect(await scene.undelete('--name=jerry')).toMatchObject({
      exitCode: 0,
      written: { length: 2 },
    });
  });

  it('an old definition is refused if it lacks the version of a newer object', async () => {
    const scene = await Scene.start();
    const revision = await scene.put({ [DEFINITION]: mice(['v1alpha1']) });
    await scene.put({ [DEFINITION]: mice(['v1']), [JERRY]: {} });
    const { stdout, ...outcome } = await scene.undelete(
      '--kind=crd',
      `--rev=${revision}`,
      '--overwrite',
    );
    expect(outcome).toMatchObject({ exitCode: 7, written: [] });
    expect(stdout).toContain('shop/jerry is stored as v1');
  });
});
