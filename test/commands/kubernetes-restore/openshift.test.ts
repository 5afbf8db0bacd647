import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import DataDu from '../../../src/commands/data/du.js';
import Diff from '../../../src/commands/diff.js';
import Get from '../../../src/commands/get.js';
import Grep from '../../../src/commands/grep.js';
import History from '../../../src/commands/history.js';
import Manifests from '../../../src/commands/manifests.js';
import Revert from '../../../src/commands/revert.js';
import SnapshotSave from '../../../src/commands/snapshot/save.js';
import { BinaryWriter } from '../../../src/protocol/proto/wire/writer.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { Scene } from './scene.js';

const ROUTE = '/openshift.io/routes/shop/web';
const CONFIG = '/openshift.io/deploymentconfigs/shop/web';
const OTHERS = [
  '/openshift.io/routes/other/web',
  // It only looks as if it were in a namespace.
  '/openshift.io/oauth/clients/web',
  // It lies between the two prefixes.
  '/locks/routes/shop/web',
];

/** Encodes protobuf whose fields are all texts or messages. */
function message(fields: Readonly<Record<number, string | Buffer>>): Buffer {
  const writer = new BinaryWriter();
  for (const [number, value] of Object.entries(fields))
    writer.uint32((Number(number) << 3) | 2).bytes(Buffer.from(value));
  return writer.finish();
}

function stored(key: string, host = 'old.example'): Buffer {
  const [group, kind] = key === CONFIG ? ['apps', 'DeploymentConfig'] : ['route', 'Route'];
  const [namespace = '', name = ''] = key.split('/').slice(-2);
  const label = message({ 1: 'app', 2: 'web' });
  const metadata = message({ 1: name, 3: namespace, 5: `uid:${key}`, 11: label });
  const type = message({ 1: `${group}.openshift.io/v1`, 2: kind });
  const object = message({ 1: metadata, 2: message({ 1: host }) });
  return Buffer.concat([Buffer.from('k8s\0'), message({ 1: type, 2: object })]);
}

async function project(prefix = '/kubernetes.io/') {
  const scene = await Scene.start(prefix);
  const owner = { apiVersion: 'apps.openshift.io/v1', kind: 'DeploymentConfig', name: 'web' };
  const start = await scene.put({
    'configmaps/shop/owned': {
      metadata: { ownerReferences: [{ ...owner, uid: `uid:${CONFIG}` }] },
    },
  });
  for (const key of [ROUTE, CONFIG, ...OTHERS]) await scene.client.put(key, stored(key));
  return {
    scene,
    start,
    run: (command: Parameters<typeof runCommand>[0], ...argv: string[]) =>
      runCommand(command, [`--endpoints=${scene.endpoint}`, ...argv], { program: 'etcdkit' }),
    valueAt: async (key: string) => (await scene.client.get(key))?.value,
    async drop() {
      await scene.put({
        'namespaces/shop': { metadata: { deletionTimestamp: '2026-01-31T12:00:00Z' } },
      });
      for (const key of [ROUTE, CONFIG, ...OTHERS]) await scene.client.kv.deleteRange({ key });
      await scene.delete('configmaps/shop/owned', 'namespaces/shop');
    },
  };
}

describe("the objects below OpenShift's second prefix", () => {
  it.each([
    [['--namespace=shop'], [CONFIG, ROUTE]],
    [
      ['--namespace=shop', '--registry-prefix=/kubernetes.io', '--selector=app=web'],
      [CONFIG, ROUTE],
    ],
    [['--kind=dc'], [CONFIG]],
    [['--kind=routes.route.openshift.io'], [OTHERS[0], ROUTE]],
    [['--kind=oauthclients'], [OTHERS[1]]],
    [['--namespace=clients'], []],
  ])('are selected by %j', async (flags, keys) => {
    const { run } = await project();
    const { stdout, stderr } = await run(Get, '--keys-only', ...flags);
    expect(stdout.match(/^\/(openshift|locks).*/gm) ?? [], stderr).toEqual(keys);
  });

  it('belong to no other registry', async () => {
    const { run } = await project('/registry/');
    expect((await run(Get, '--keys-only', '--namespace=shop')).stdout).not.toContain(ROUTE);
  });

  it('are seen by each command that reads a namespace', async () => {
    const { run, start } = await project();
    const directory = await tempDir();
    const snapshot = join(directory, 'snapshot.db');
    await run(SnapshotSave, snapshot);
    const results = [
      await run(History, '--namespace=shop', '-w=json'),
      await run(Diff, '--namespace=shop', `--rev=${start}`, '--summary'),
      await run(Grep, 'old.example', '--namespace=shop'),
      await run(Grep, 'old.example', '--namespace=shop', '--history'),
      await runCommand(DataDu, [`--from=${snapshot}`, '--namespace=shop', '--by=key']),
      await run(Manifests, '--namespace=shop', `--to=${directory}/manifests`),
    ];
    for (const { stdout, stderr } of results) {
      const text = stdout + stderr;
      expect(text.includes(ROUTE) || text.includes(btoa(ROUTE)), text).toBe(true);
      expect(text).not.toMatch(/other\/web|locks/);
    }
  });

  it.each(['history', 'backup'])('return with their namespace from its %s', async (source) => {
    const { scene, valueAt, drop } = await project();
    const backups = source === 'backup' ? await scene.backUp() : undefined;
    await drop();
    const outcome = await (backups === undefined
      ? scene.undelete('--namespace=shop')
      : scene.restore(backups, '--namespace=shop'));
    expect(outcome).toMatchObject({
      exitCode: 0,
      written: ['configmaps/shop/owned', 'namespaces/shop'],
    });
    for (const key of [ROUTE, CONFIG]) expect(await valueAt(key)).toEqual(stored(key));
    for (const key of OTHERS) expect(await valueAt(key)).toBeUndefined();
  });

  it.each([[ROUTE], ['--kind=route'], ['--namespace=shop']])('are reverted by %s', async (what) => {
    const { scene, run, valueAt } = await project();
    await scene.client.put(ROUTE, stored(ROUTE, 'new.example'));
    const change = `--rev=${await scene.revision()}`;
    const result = await run(Revert, what, change, '--yes', '--settle=0', '--kubeconfig=none');
    expect(result.exitCode, result.stdout + result.stderr).toBe(0);
    expect(await valueAt(ROUTE)).toEqual(stored(ROUTE));
  });

  it('are found as the last change of an object', async () => {
    const { scene, run, valueAt } = await project();
    await scene.client.put(ROUTE, stored(ROUTE, 'new.example'));
    const flags = ['--namespace=shop', '--yes', '--settle=0', '--kubeconfig=none'];
    const result = await run(Revert, 'route/web', ...flags);
    expect(result.exitCode, result.stdout + result.stderr).toBe(0);
    expect(await valueAt(ROUTE)).toEqual(stored(ROUTE));
  });

  it.each([[[ROUTE]], [['--namespace=shop', 'route/web']]])('return alone by %j', async (argv) => {
    const { scene, valueAt } = await project();
    await scene.client.kv.deleteRange({ key: ROUTE });
    expect((await scene.undelete(...argv)).exitCode).toBe(0);
    expect(await valueAt(ROUTE)).toEqual(stored(ROUTE));
  });
});
