import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { backedUp } from '../commands/sources/support.js';
import { jsonLines, Site } from '../commands/timelines/site.js';
import { missingLine, shellBlocks, stepsOf } from '../docs/shell-blocks.js';
import { hasKubernetes, startControlPlane } from '../support/control-plane.js';
import { collectionsOf } from '../support/kubernetes-shop.js';
import { startRealEtcd } from '../support/real-etcd.js';
import { realRelease } from '../support/real-programs.js';

const MAPS = collectionsOf('shop').configMaps;
const release = realRelease(6);

it.skipIf(!hasKubernetes || release === undefined)(
  'backups and history go on after a control plane is restored as the guides say',
  async () => {
    const site = await Site.start(true);
    let etcd = await startRealEtcd({ release, dataDir: site.newPath() });
    const { ports, endpoint } = etcd;
    await site.use(backedUp({ endpoint, stop: () => etcd.kill() }));
    const settings = {
      etcdUrls: [`http://${endpoint}`],
      apiserverFlags: ['--etcd-compaction-interval=0'],
    };
    let plane = await startControlPlane(settings);
    onTestFinished(() => plane.stop());
    await plane.api.create('/api/v1/namespaces', { metadata: { name: 'shop' } });
    await plane.api.create(MAPS, { metadata: { name: 'limits' }, data: { cpu: '200' } });
    let [typo, restored] = [0, 0];
    await site.follow(async () => {
      const patched = await plane.api.patch(`${MAPS}/limits`, { data: { cpu: '2' } });
      typo = Number(patched.metadata.resourceVersion);
      restored = await site.revision();
      await plane.api.create(MAPS, { metadata: { name: 'orders' }, data: { paid: '7' } });
      await plane.api.create(MAPS, { metadata: { name: 'unwanted' } });
      await plane.stop();
    });
    await etcd.kill();

    const directory = site.newPath();
    const here = (command: string): string =>
      command
        .trim()
        .replace(' backups', ' STORE')
        .replace('--data-dir restored', `--data-dir ${directory} --rev ${restored}`)
        .replace('1201', String(restored + 1));
    await site.succeed(
      here(shellBlocks('docs/restoring.md', 'External etcd of Kubernetes').at(-1)?.text ?? ''),
    );
    const [member = ''] = await readdir(directory);
    etcd = await startRealEtcd({ release, ports, dataDir: join(directory, member) });
    plane = await startControlPlane(settings);
    expect((await plane.api.send('GET', `${MAPS}/orders`)).status).toBe(404);
    await site.changeKey();
    for (const { commands, shown } of shellBlocks('docs/restoring.md', 'After a restore').flatMap(
      stepsOf,
    )) {
      const { stdout } = await site.succeed(here(commands));
      expect(missingLine(shown, stdout), stdout).toBeUndefined();
    }
    expect((await readdir(site.store)).filter((name) => /\.db\.(gz|zst)$/.test(name))).toEqual([]);

    await site.follow(() => plane.api.create(MAPS, { metadata: { name: 'later' } }));
    await site.member.client.kv.compact({ revision: await site.revision() });
    await site.succeed(`backup prune ${site.store} --keep-within=14d`);
    const actions = await site.actions(`--namespace=shop --start-rev=${typo}`);
    const undo = actions.find(({ changes }) => changes.some(({ revision }) => revision === typo));
    await site.succeed(`${undo?.command} --yes`);
    expect(await plane.api.list(MAPS)).toMatchObject([
      { metadata: { name: 'later' } },
      { data: { cpu: '200' } },
      { data: { paid: '7' } },
    ]);
    const drills = jsonLines(
      (await site.succeed('backup verify STORE --all --drill -w=json')).stdout,
    );
    expect(drills.filter(({ isSound }) => isSound).length).toBeGreaterThanOrEqual(2);
  },
);
