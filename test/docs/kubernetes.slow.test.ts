import { delimiter, dirname } from 'node:path';
import { expect, it } from 'vitest';
import { Scene, WEB } from '../commands/kubernetes-restore/scene.js';
import { hasKubernetes, kubernetesProgram, startControlPlane } from '../support/control-plane.js';
import { readDocument } from './markdown.js';
import { runBlocks } from './run-blocks.js';
import { shellBlocks } from './shell-blocks.js';

const PAGE = 'docs/kubernetes.md';
const SETTINGS = {
  'configmaps/shop/settings': { metadata: { namespace: 'shop' }, data: { colour: 'green' } },
};

it('the commands bring back a namespace and an object', async () => {
  const scene = await Scene.start();
  await scene.put({ ...WEB, ...SETTINGS, 'events/shop/started': {} });
  const options = { endpoint: scene.endpoint, cwd: dirname(await scene.backUp()) };
  for (const block of shellBlocks(PAGE, 'Restore a deleted namespace')) {
    await scene.deleteNamespace();
    await runBlocks([block], options);
    expect(await scene.value('configmaps/shop/settings')).toContain('green');
  }
  await scene.delete(...Object.keys(WEB));
  await runBlocks(shellBlocks(PAGE, 'Restore a deleted object or CRD'), options);
  expect(await scene.value('pods/shop/web-1-a')).toBeDefined();
});

it.skipIf(!hasKubernetes)('kubectl shows the objects of a backup', async () => {
  const scene = await Scene.start();
  // A read-only copy must already have what an apiserver creates when it starts.
  const plane = await startControlPlane({
    etcdUrls: [`http://${scene.endpoint}`],
    apiserverFlags: ['--service-cluster-ip-range=10.96.0.0/12'],
  });
  try {
    await plane.api.create('/api/v1/namespaces/shop/configmaps', {
      metadata: { name: 'settings' },
    });
    // A second API server only for this file would double the time of the test.
    const manifest = readDocument('docs/examples/etcd-follow.yaml');
    const created = await plane.kubectl(['create', '--dry-run=server', '-f', '-'], manifest);
    expect(created.stdout, created.stderr).toContain('etcd-follow created');
  } finally {
    await plane.stop();
  }
  const cwd = dirname(await scene.backUp());
  const PATH = [dirname(kubernetesProgram('kubectl')), process.env.PATH].join(delimiter);
  const blocks = shellBlocks(PAGE, 'Browse a backup with kubectl');
  expect(await runBlocks(blocks, { cwd, environment: { PATH } })).toContain('settings');
});
