import { createCipheriv } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { DEFINITION, type Fields, MICE, objectAt, Scene, TERMINATING, WEB } from './scene.js';

const CLAIM = 'persistentvolumeclaims/shop/data';
const VOLUME = 'persistentvolumes/disk';

function volume(policy: string, uid = `uid:${CLAIM}`): Fields {
  const claimRef = { namespace: 'shop', name: 'data', uid };
  return { spec: { claimRef, persistentVolumeReclaimPolicy: policy } };
}

/** Starts a member, puts objects into it, and deletes the namespace `shop`. */
async function deleted(objects: Parameters<Scene['put']>[0]): Promise<Scene> {
  const scene = await Scene.start();
  await scene.put(objects);
  await scene.deleteNamespace();
  return scene;
}

describe('the order', () => {
  it('has what is referred to first, and owners with or before what they own', async () => {
    const scene = await deleted({
      ...WEB,
      'statefulsets/shop/db': {},
      'pods/shop/db-0': { owners: ['statefulsets/shop/db'] },
      'secrets/shop/a': {},
      'serviceaccounts/shop/default': {},
      'configmaps/shop/of-namespace': { owners: ['namespaces/shop'] },
    });
    const report = JSON.parse((await scene.undelete('--namespace=shop', '-w=json')).stdout);
    expect(report).toMatchObject({ complete: true, restored: 9, not_restored: [] });
    const steps: { name: string }[][] = report.steps;
    expect(steps.map((step) => step.map(({ name }) => name))).toEqual([
      ['default', 'a', 'web', 'web-1', 'db', 'db-0'],
      ['web-1-a'],
      ['shop', 'of-namespace'],
    ]);
  });

  it('is the same without a selection, which warns of the namespaces', async () => {
    const scene = await Scene.start();
    const revision = await scene.put({ ...WEB, 'secrets/other/a': {}, 'plain/key': 'text' });
    await scene.deleteNamespace();
    await scene.delete('secrets/other/a', 'plain/key');
    const outcome = await scene.undelete('/registry/', `--rev=${revision}`, '-w=json');
    expect(outcome.stderr).toContain('touch 2 Kubernetes namespaces (other, shop)');
    expect(JSON.parse(outcome.stdout)).toMatchObject({ written: 6, kubernetes: [{ restored: 5 }] });
    expect(outcome.transactions).toEqual([
      ['plain/key'],
      ['secrets/other/a'],
      ['deployments/shop/web', 'replicasets/shop/web-1'],
      ['pods/shop/web-1-a'],
      ['namespaces/shop'],
    ]);
  });

  it('gives each object of a resource its own revision, and the owner that of its active ReplicaSet', async () => {
    const pods = Array.from({ length: 40 }, (_, index) => `pods/shop/p${index}`);
    const scene = await deleted({
      ...WEB,
      'replicasets/shop/web-0': { owners: ['deployments/shop/web'], spec: { replicas: 0 } },
      ...Object.fromEntries(pods.map((path) => [path, { owners: ['replicasets/shop/web-1'] }])),
    });
    const [first, ...others] = (await scene.undelete('--namespace=shop')).transactions;
    expect(first).toEqual(['deployments/shop/web', 'replicasets/shop/web-1']);
    expect(others.map(({ length }) => length)).toEqual(Array(43).fill(1));
  });

  it('holds when the server allows only small transactions', async () => {
    const scene = await Scene.start('/registry/', ['--max-txn-ops=1']);
    await scene.put(WEB);
    await scene.deleteNamespace();
    const { transactions } = await scene.undelete('--namespace=shop');
    expect(transactions.flat()).toEqual([...Object.keys(WEB), 'namespaces/shop']);
  });
});

describe('cluster-wide objects', () => {
  it('are named, and restored when asked for', async () => {
    const scene = await deleted({
      [DEFINITION]: MICE,
      'example.com/mice/shop/jerry': {},
      'secrets/shop/cheese': { owners: ['example.com/mice/shop/jerry'] },
      [CLAIM]: { spec: { volumeName: 'disk' } },
      [VOLUME]: volume('Delete'),
      'persistentvolumes/unrelated': {},
    });
    await scene.delete(DEFINITION, VOLUME, 'persistentvolumes/unrelated');
    const first = await scene.undelete('--namespace=shop');
    expect(first).toMatchObject({ exitCode: 7, written: ['namespaces/shop', CLAIM] });
    expect(first.stdout).toContain(
      'Needed, but not selected: persistentvolumes disk, for persistentvolumeclaims shop/data',
    );
    expect(first.stdout).toContain('shop/jerry, secrets shop/cheese: it needs customresourced');
    expect(first.stderr).toContain('--with-dependencies');

    await scene.delete(CLAIM);
    const second = await scene.undelete('--namespace=shop', '--with-dependencies');
    expect(second.stdout).toContain('its data may have been erased');
    expect(second).toMatchObject({
      exitCode: 0,
      transactions: [
        [DEFINITION],
        [CLAIM, VOLUME],
        ['example.com/mice/shop/jerry', 'secrets/shop/cheese'],
      ],
    });
  });

  it('a volume that has gone to another claim is reported and left alone', async () => {
    const scene = await deleted({ [CLAIM]: { spec: { volumeName: 'disk' } } });
    await scene.put({ [VOLUME]: volume('Retain', 'another') });
    const { stdout, ...outcome } = await scene.undelete('--namespace=shop', '--with-dependencies');
    expect(outcome).toMatchObject({ exitCode: 7, written: ['namespaces/shop', CLAIM] });
    expect(stdout).toContain('persistentvolumes disk now belongs to another claim');
  });

  it('a volume that would be erased does not return without its claim', async () => {
    const scene = await deleted({ [CLAIM]: {}, [VOLUME]: volume('Delete') });
    await scene.delete(VOLUME);
    const outcome = await scene.undelete('--kind=pv', '--name=disk');
    expect(outcome).toMatchObject({ exitCode: 7, written: [] });
  });
});

it('leaves out what Kubernetes would delete at once', async () => {
  const finished = { type: 'Complete', status: 'True', lastTransitionTime: '2020-01-01T00:00:00Z' };
  const scene = await deleted({
    ...WEB,
    'pods/shop/web-1-a': { ...WEB['pods/shop/web-1-a'], spec: { nodeName: 'gone' } },
    'minions/gone': {},
    'jobs/shop/done': { spec: { ttlSecondsAfterFinished: 60 }, status: { conditions: [finished] } },
    'pods/shop/done-a': { owners: ['jobs/shop/done'] },
  });
  await scene.delete('minions/gone');
  const { stdout, ...outcome } = await scene.undelete('--namespace=shop');
  expect(stdout).toContain('jobs shop/done, pods shop/done-a: the Job has finished');
  expect(stdout).toContain('pods shop/web-1-a: their nodes are gone');
  expect(outcome).toMatchObject({ exitCode: 0, written: { length: 3 } });
});

describe('an incomplete restore', () => {
  it('keeps a namespace that exists again, and what is in it', async () => {
    const scene = await deleted({ ...WEB, 'secrets/shop/a': {} });
    const metadata = { uid: 'new' };
    await scene.put({ 'namespaces/shop': { metadata }, 'deployments/shop/web': { metadata } });
    expect(await scene.undelete('--namespace=shop')).toMatchObject({ exitCode: 7, written: [] });
    const { stdout, ...outcome } = await scene.undelete('--namespace=shop', '--keep-existing');
    expect(outcome).toMatchObject({ exitCode: 7, written: ['secrets/shop/a'] });
    expect(stdout).toContain('deployments shop/web, namespaces shop: it exists again');
    expect(stdout).toContain('pods shop/web-1-a: it needs deployments shop/web');
    expect(await scene.undelete('--namespace=shop', '--overwrite')).toMatchObject({ exitCode: 0 });
    expect(await scene.value('deployments/shop/web')).toBe(objectAt('deployments/shop/web'));
  });

  it('writes nothing into a namespace that is still being deleted', async () => {
    const scene = await Scene.start();
    await scene.put({ 'secrets/shop/a': {}, 'namespaces/shop': TERMINATING });
    await scene.delete('secrets/shop/a');
    const { stdout, ...outcome } = await scene.undelete('--namespace=shop', '--overwrite');
    expect(outcome).toMatchObject({ exitCode: 7, written: [] });
    expect(stdout).toContain('secrets shop/a: namespaces shop is still being deleted');
  });

  it.each([
    ['the value is not a Kubernetes object', { 'configmaps/shop/a': 'text' }],
    ['the value is damaged', { 'configmaps/shop/a': objectAt('configmaps/shop/a').slice(0, -9) }],
    [
      'its owner Deployment lost is neither in the cluster nor at revision',
      { 'configmaps/shop/a': { owners: ['deployments/shop/lost'] } },
    ],
    ['its owners form a cycle', { 'configmaps/shop/a': { owners: ['configmaps/shop/a'] } }],
    [
      'its owners form a cycle',
      {
        'configmaps/shop/a': { owners: ['configmaps/shop/b'] },
        'configmaps/shop/b': { owners: ['configmaps/shop/a'] },
      },
    ],
  ])('says: %s', async (reason, objects) => {
    const scene = await deleted({ ...objects, 'secrets/shop/fine': {} });
    const { stdout, ...outcome } = await scene.undelete('--namespace=shop');
    expect(stdout).toMatch(new RegExp(`^Not restored: configmaps shop/a.*: ${reason}`, 'm'));
    expect(outcome).toMatchObject({
      exitCode: 7,
      written: ['namespaces/shop', 'secrets/shop/fine'],
      stderr: expect.stringContaining('not everything was written'),
    });
  });

  it('shows names from the data as text', async () => {
    const scene = await deleted({ 'configmaps/shop/\u001b[2J': { owners: ['jobs/shop/\u009b'] } });
    const { stdout } = await scene.undelete('--namespace=shop');
    expect(stdout).toContain(String.raw`"configmaps shop/\x1b[2J": its owner "Job \u009b"`);
  });
});

describe('encrypted Secrets', () => {
  const SECRET = Buffer.alloc(32, 7);
  const PATH = 'secrets/shop/a';
  const RISK = 'every list of secrets fails';

  function encrypted(path: string, fields: Fields = {}, keyName = 'key1', key = SECRET): Buffer {
    const iv = Buffer.alloc(16);
    const cipher = createCipheriv('aes-256-cbc', key, iv);
    const prefix = Buffer.from(`k8s:enc:aescbc:v1:${keyName}:`);
    return Buffer.concat([prefix, iv, cipher.update(objectAt(path, fields)), cipher.final()]);
  }

  async function configuration(provider: string, names = ['key1']): Promise<string> {
    const path = join(await tempDir(), 'encryption.yaml');
    const providers = [
      { [provider]: { keys: names.map((name) => ({ name, secret: SECRET.toString('base64') })) } },
    ];
    const type = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
    await writeFile(
      path,
      JSON.stringify({ ...type, resources: [{ resources: ['secrets'], providers }] }),
    );
    return `--encryption-provider-config=${path}`;
  }

  it('return byte for byte without the key, but not with a key of the wrong provider', async () => {
    const scene = await deleted({ [PATH]: encrypted(PATH) });
    const wrong = await scene.undelete('--namespace=shop', await configuration('secretbox'));
    expect(wrong).toMatchObject({ exitCode: 7, written: ['namespaces/shop'] });
    expect(wrong.stdout).toContain('secrets shop/a: the configuration lacks the aescbc key key1');
    const blind = await scene.undelete('--namespace=shop');
    expect(blind).toMatchObject({ exitCode: 0, written: [PATH] });
    expect(blind.stdout).toContain('Warning: secrets shop/a: not decrypted');
    expect((await scene.client.get(scene.prefix + PATH))?.value).toEqual(encrypted(PATH));
  });

  it('need the configuration if the cluster has moved on to another key', async () => {
    const other = 'secrets/other/b';
    const scene = await deleted({ [PATH]: encrypted(PATH), [other]: encrypted(other, {}, 'key2') });
    expect(await scene.undelete('--namespace=shop')).toMatchObject({
      exitCode: 7,
      written: ['namespaces/shop'],
    });
    const old = await scene.undelete('--namespace=shop', await configuration('aescbc'));
    expect(old).toMatchObject({ exitCode: 7, written: [] });
    expect(old.stdout).toContain("is not the API server's: it lacks the aescbc key key2");
    const both = await configuration('aescbc', ['key2', 'key1']);
    const outcome = await scene.undelete('--namespace=shop', both);
    expect(outcome).toMatchObject({ exitCode: 0, written: [PATH] });
  });

  it.each([
    ['aescbc', 'aescbckey-2027-01-10T07:05:11Z', 'aescbckey-2027-01-10T07:41:30Z'],
    ['secretbox', 'secretboxkey-2027-01-10T07:05:11Z', 'secretboxkey-2027-01-10T07:05:12Z'],
    ['aesgcm', 'team:1', 'team:2'],
  ])(
    'of the %s key %s return beside their like, but not beside %s',
    async (provider, own, next) => {
      // Encrypted bytes may begin like the rest of a name.
      const sealed = (name: string, start: string) =>
        Buffer.from(`k8s:enc:${provider}:v1:${name}:${start.padEnd(48, '\xff')}`, 'latin1');
      const beside = async (name: string) => {
        const scene = await deleted({
          [PATH]: sealed(own, ''),
          'secrets/other/b': sealed(name, 'x:'),
        });
        return scene.undelete('--namespace=shop');
      };
      expect(await beside(own)).toMatchObject({ exitCode: 0, written: ['namespaces/shop', PATH] });
      expect(await beside(next)).toMatchObject({
        exitCode: 7,
        written: ['namespaces/shop'],
        stdout: expect.stringContaining(
          `it needs the ${provider} key ${own}, which no such object`,
        ),
      });
    },
  );

  it('are refused, or with no configuration doubted, if the cluster has another key of that name', async () => {
    const other = 'secrets/other/b';
    const [scene, target] = [await Scene.start(), await Scene.start()];
    await scene.put({ [PATH]: encrypted(PATH), [other]: encrypted(other) });
    await target.put({ [other]: encrypted(other, {}, 'key1', Buffer.alloc(32, 8)) });
    const backups = await scene.backUp();
    const refused = await target.restore(backups, '--name=a', await configuration('aescbc'));
    expect(refused).toMatchObject({ exitCode: 7, written: [] });
    expect((await target.restore(backups, '--name=a')).stdout).toContain(RISK);
    await scene.delete(PATH);
    expect((await scene.restore(backups, '--name=a')).stdout).not.toContain(RISK);
  });

  it.each([
    ['the same key', SECRET, 0],
    ['another key of that name', Buffer.alloc(32, 8), 7],
  ])(
    "are checked with a context's configuration, if the cluster has %s",
    async (_, key, exitCode) => {
      const other = 'secrets/other/b';
      const [scene, target] = [await Scene.start(), await Scene.start()];
      await scene.put({ [PATH]: encrypted(PATH) });
      await target.put({ [other]: encrypted(other, {}, 'key1', key) });
      const file = `--contexts-file=${join(await tempDir(), 'contexts.yaml')}`;
      const settings = [`--endpoints=${target.endpoint}`, await configuration('aescbc')];
      await runLine('etcdkit', ['context', 'set', 'prod', file, ...settings]);
      const argv = [await scene.backUp(), '--to=context:prod', '--name=a', '--settle=0', file];
      const result = await runLine('etcdkit', ['backup', 'restore', ...argv]);
      expect(result.exitCode, `${result.stdout}${result.stderr}`).toBe(exitCode);
      expect(`${result.stdout}`).not.toContain('not decrypted');
      expect((await target.value(PATH)) !== undefined).toBe(exitCode === 0);
    },
  );

  it.each([
    ['no other Secret shows the keys', { [PATH]: encrypted(PATH) }],
    ['all others are encrypted', { [PATH]: {}, 'secrets/other/b': encrypted('secrets/other/b') }],
  ])('say what is at risk if %s', async (_, objects) => {
    const { stdout } = await (await deleted(objects)).undelete('--namespace=shop', '--dry-run');
    expect(stdout).toContain(RISK);
  });

  it('follow their owner only with the key', async () => {
    const scene = await Scene.start();
    const owner = 'deployments/shop/web';
    await scene.put({ [owner]: {}, [PATH]: encrypted(PATH, { owners: [owner] }) });
    await scene.delete(owner, PATH);
    expect(await scene.undelete('--name=web')).toMatchObject({
      exitCode: 7,
      written: [],
      stderr: expect.stringContaining('--encryption-provider-config shows their owners'),
    });
    expect((await scene.undelete('--name=web', '--allow-incomplete')).written).toEqual([owner]);
    const outcome = await scene.undelete('--name=web', await configuration('aescbc'));
    expect(outcome.written).toEqual([PATH]);
  });
});
