import { describe, expect, it } from 'vitest';
import { objectAt, Scene } from './scene.js';

const CLAIM = 'persistentvolumeclaims/shop/data';
const VOLUME = 'persistentvolumes/disk';
const ACCOUNT = 'serviceaccounts/shop/operator';
const MAP = 'configmaps/shop/app';
const NEW = { metadata: { uid: 'new' } };

describe('a repeated run', () => {
  it.each([
    ['--name=data'],
    ['--namespace=shop', '--rev=REV'],
    ['--name=data', '--from=BACKUPS'],
    ['/registry/persistentvolumeclaims/', '--rev=REV'],
  ])('finds the volume that is still missing: %s %s', async (...words) => {
    const scene = await Scene.start();
    const revision = await scene.put({ [CLAIM]: { spec: { volumeName: 'disk' } }, [VOLUME]: {} });
    const backups = await scene.backUp();
    const argv = words.map((word) =>
      word.replace('REV', `${revision}`).replace('BACKUPS', backups),
    );
    await scene.delete(CLAIM, VOLUME);
    expect(await scene.undelete(...argv)).toMatchObject({ exitCode: 7, written: [CLAIM] });
    for (const written of [[VOLUME], []]) {
      expect(await scene.undelete(...argv, '--with-dependencies')).toMatchObject({
        exitCode: 0,
        written,
      });
    }
  });

  it('follows a workload to what it uses, through objects that are there', async () => {
    const scene = await Scene.start();
    const volumes = [{ persistentVolumeClaim: { claimName: 'data' } }];
    const containers = [{ envFrom: [{ configMapRef: { name: 'app' } }] }];
    const web = 'deployments/shop/web';
    await scene.put({
      [web]: { spec: { template: { spec: { volumes, containers } } } },
      [CLAIM]: { spec: { volumeName: 'disk' } },
      [VOLUME]: {},
      [MAP]: {},
    });
    await scene.delete(web, MAP, VOLUME);
    expect(await scene.undelete('--name=web')).toMatchObject({ exitCode: 7, written: [web] });
    expect(await scene.undelete('--name=web', '--with-dependencies')).toMatchObject({
      exitCode: 0,
      written: [MAP, VOLUME],
    });
  });
});

describe('what names a restored object', () => {
  const account = { kind: 'ServiceAccount', namespace: 'shop', name: 'operator' };
  const BINDING = 'clusterrolebindings/operator';
  const roleRef = { kind: 'ClusterRole', name: 'operator' };

  it.each([
    account,
    { kind: 'User', name: 'system:serviceaccount:shop:operator' },
    { kind: 'Group', name: 'system:serviceaccounts:shop' },
  ])('the bindings of a $kind are needed, with their roles', async (subject) => {
    const scene = await Scene.start();
    const needed = {
      [BINDING]: { roleRef, subjects: [subject] },
      'clusterroles/operator': {},
      'rolebindings/other/read': { roleRef: { kind: 'Role', name: 'read' }, subjects: [subject] },
      'roles/other/read': {},
    };
    const unrelated = { roleRef, subjects: [{ ...account, namespace: 'other' }] };
    await scene.put({ [ACCOUNT]: {}, ...needed, 'clusterrolebindings/unrelated': unrelated });
    await scene.deleteNamespace();
    await scene.delete(...Object.keys(needed), 'clusterrolebindings/unrelated');
    const { stdout, exitCode } = await scene.undelete('-n=shop');
    expect([exitCode, stdout]).toEqual([
      7,
      expect.stringContaining('not selected: clusterrolebindings'),
    ]);
    expect(await scene.undelete('-n=shop', '--with-dependencies')).toMatchObject({
      exitCode: 0,
      written: Object.keys(needed),
    });
  });

  it('a binding that was deleted earlier is named, and returns with the printed revision', async () => {
    const scene = await Scene.start();
    await scene.put({ [ACCOUNT]: {}, [BINDING]: { roleRef, subjects: [account] } });
    await scene.delete(BINDING, ACCOUNT);
    const { stdout, written } = await scene.undelete(
      '--kind=sa',
      '--name=operator',
      '--with-dependencies',
    );
    expect(written).toEqual([ACCOUNT]);
    const [, revision] = /^Warning: clusterrolebindings.*--rev (\d+) has it/m.exec(stdout) ?? [];
    const again = await scene.undelete(
      '--kind=sa',
      '--name=operator',
      '--with-dependencies',
      `--rev=${revision}`,
    );
    expect(again.written).toEqual([BINDING]);
  });

  it('a webhook of a Service is named, but not restored', async () => {
    const scene = await Scene.start();
    const hook = 'validatingwebhookconfigurations/check';
    const webhooks = [{ clientConfig: { service: { namespace: 'shop', name: 'check' } } }];
    await scene.put({ 'services/specs/shop/check': {}, [hook]: { webhooks } });
    await scene.deleteNamespace();
    await scene.delete(hook);
    const { stdout, written } = await scene.undelete('-n=shop', '--with-dependencies');
    expect(written).not.toContain(hook);
    expect(stdout).toMatch(/^Warning: validatingwebhookconfigurations.* check: it used services/m);
  });
});

describe('an object that has changed', () => {
  it.each(['--name=app', '--namespace=shop'])(
    'is reported for %s, and reset by --overwrite',
    async (what) => {
      const scene = await Scene.start();
      await scene.put({ [MAP]: { data: { a: 'good' } } });
      const backups = await scene.backUp();
      await scene.put({ [MAP]: { data: { a: 'good' }, status: { seen: 1 } } });
      expect((await scene.restore(backups, what)).exitCode).toBe(0);
      await scene.put({ [MAP]: { data: { a: 'evil' } } });
      const { stdout, ...outcome } = await scene.restore(backups, what);
      expect(outcome).toMatchObject({ exitCode: 7, written: [] });
      expect(stdout).toMatch(/configmaps shop\/app: it differs.*--overwrite/);
      expect(await scene.restore(backups, what, '--overwrite')).toMatchObject({
        exitCode: 0,
        written: [MAP],
      });
      expect(await scene.restore(backups, what)).toMatchObject({ exitCode: 0, written: [] });
    },
  );

  it('is listed beside the objects that are restored', async () => {
    const scene = await Scene.start();
    const revision = await scene.put({ 'secrets/shop/a': { data: { a: 'YQ==' } }, [MAP]: {} });
    await scene.put({ 'secrets/shop/a': { data: { a: 'Yg==' } } });
    await scene.delete(MAP);
    const line = ['-n=shop', `--rev=${revision}`, '-w=json'];
    expect(await scene.undelete(...line)).toMatchObject({ exitCode: 7, written: [] });
    const { stdout, exitCode } = await scene.undelete(...line, '--keep-existing');
    expect([exitCode, JSON.parse(stdout)]).toMatchObject([
      0,
      { restored: 1, changed: [{ name: 'a' }] },
    ]);
  });
});

describe('a latest backup from after the loss', () => {
  it.each([true, false])('gives way to the earlier namespace; compacted: %s', async (compacts) => {
    const scene = await Scene.start();
    await scene.put({ [MAP]: {} });
    if (compacts) await scene.backUp();
    await scene.deleteNamespace();
    await scene.put({ 'namespaces/shop': NEW });
    if (compacts) await scene.compact();
    await scene.backUp();
    const from = `--from=${await scene.backUp()}`;
    expect(await scene.undelete('-n=shop', from)).toMatchObject({ exitCode: 7, written: [] });
    const kept = await scene.undelete('-n=shop', from, '--keep-existing');
    expect(kept).toMatchObject({ exitCode: 0, written: [MAP] });
    for (const written of [['namespaces/shop'], []]) {
      expect(await scene.undelete('-n=shop', from, '--overwrite')).toMatchObject({
        exitCode: 0,
        written,
      });
    }
    expect(await scene.value('namespaces/shop')).toBe(objectAt('namespaces/shop'));
  });

  it.each([true, false])(
    'fails with the revision that has more if the namespace has stayed; compacted: %s',
    async (compacts) => {
      const scene = await Scene.start();
      await scene.put({ [MAP]: {} });
      await scene.backUp();
      await scene.delete(MAP);
      await scene.put({ 'secrets/other/later': {} });
      if (compacts) await scene.compact();
      const backups = await scene.backUp();
      const { stderr, ...outcome } = await scene.undelete('-n=shop', `--from=${backups}`);
      expect(outcome).toMatchObject({ exitCode: 1, written: [] });
      const [, revision] = /configmaps shop\/app; --rev (\d+)/.exec(stderr) ?? [];
      const older = await scene.undelete('-n=shop', `--from=${backups}`, `--rev=${revision}`);
      expect(older).toMatchObject({ exitCode: 0, written: [MAP] });
    },
  );

  it('is not assumed when a finished restore is repeated', async () => {
    const scene = await Scene.start();
    await scene.put({ 'secrets/shop/retired': {} });
    await scene.backUp();
    await scene.deleteNamespace();
    await scene.put({ 'namespaces/shop': NEW, [MAP]: {} });
    const from = `--from=${await scene.backUp()}`;
    await scene.delete(MAP);
    for (const written of [[MAP], []]) {
      expect(await scene.undelete('-n=shop', from)).toMatchObject({ exitCode: 0, written });
    }
  });
});
