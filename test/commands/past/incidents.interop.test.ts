import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { compare, operation } from '../../../src/client/transactions.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { uiForTest } from '../../support/ui.js';
import { PERSON } from '../actions/support.js';
import { backedUp } from '../sources/support.js';
import { output, undoOf } from '../time/support.js';
import { workplace } from './support.js';

const KINDS: Record<string, object> = {
  namespaces: { apiVersion: 'v1', kind: 'Namespace' },
  configmaps: { apiVersion: 'v1', kind: 'ConfigMap' },
  leases: { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease' },
};
const PRICES = '/registry/configmaps/shop/prices';

/** A real etcd with the namespace `shop`, whose Lease has a clock that began an hour ago. */
async function start() {
  const { home, run: bare } = await workplace();
  const etcd = await startRealEtcd();
  const cluster = backedUp(etcd);
  onTestFinished(() => cluster.stop());
  const revisions = new Map<string, number>();
  /** Writes as an API server does. */
  const write = async (path: string, fields: object = {}, more: object = {}) => {
    const [directory = '', ...names] = path.split('/');
    const [name, namespace] = names.reverse();
    const key = `/registry/${path}`;
    const metadata = { name, namespace, uid: name, ...more };
    const { header } = await cluster.client.kv.txn({
      compare: [compare(key, 'modRevision', '=', revisions.get(key) ?? 0)],
      success: [
        operation.put({ key, value: JSON.stringify({ ...KINDS[directory], metadata, ...fields }) }),
      ],
      failure: [operation.range({ key })],
    });
    revisions.set(key, header?.revision ?? 0);
    return header?.revision ?? 0;
  };
  let clock = Date.now() - 3_600_000;
  const beats = async (count: number) => {
    for (let left = count; left > 0; left--) {
      clock += 10_000;
      const spec = { holderIdentity: 'node', renewTime: new Date(clock).toISOString() };
      await write('leases/kube-system/scheduler', { spec });
    }
    return new Date(clock).toISOString();
  };
  const map = (name: string, is: string) => write(`configmaps/shop/${name}`, { data: { is } });
  const value = async (key: string) =>
    (await cluster.client.kv.range({ key })).kvs[0]?.value.toString();
  const deleteShop = async () => {
    await write('namespaces/shop', {}, { deletionTimestamp: new Date().toISOString() });
    for (const key of [PRICES, '/registry/namespaces/shop']) await cluster.del(key);
  };
  for (const name of ['default', 'shop']) await write(`namespaces/${name}`);
  await map('prices', 'good');
  const backups = join(home, 'backups');
  await output(bare(`context set prod ${cluster.endpoints} --backups=${backups}`));
  const run = (line: string) => bare(`${line} ${cluster.endpoints}`);
  return { etcd, cluster, backups, bare, run, map, beats, value, deleteShop };
}

describe.skipIf(!hasRealEtcd)('on a real etcd that has compacted', () => {
  it('a context shows a bad apply with its time, and the printed command takes it back', async () => {
    const { cluster, backups, bare, run, map, value } = await start();
    expect((await run('revert -n shop --since=10m')).stderr).toMatch(/backup follow.*--from/);
    let [since, bad] = ['', 0];
    await cluster.follow(backups, async (stored) => {
      await stored(await map('hours', 'early'));
      since = new Date().toISOString();
      await sleep(1100);
      bad = await map('prices', 'bad');
      await map('stray', 'bad');
      await stored(await map('hours', 'later'));
    });
    const plan = `revert -n shop --since=${since} --from=${backups} --dry-run`;
    expect(await output(run(plan))).toContain(`revisions ${bad} to ${bad + 2}`);
    await cluster.compact();
    const inContext = (line: string) => output(bare(`${line} --context=prod`));
    // The compaction has taken the last revision, which the follower did not store.
    const shown = await output(bare('history -n shop --since=yesterday --context=prod'), 7);
    expect(shown).toMatch(new RegExp(`^[\\d:]{8}  revision ${bad}  changed .*good -> bad$`, 'm'));
    expect(await inContext(`get ${PRICES} --time=${since}`)).toContain('good');
    expect(await inContext(`ls /registry/ --since=${since}`)).not.toContain('namespaces');
    const search = `grep -l good|bad --history --since=${since} ${PRICES} --prefix --context=prod`;
    expect(await output(bare(search), 7)).toBe(`${PRICES}@${bad}\n`);
    const advice = /^to take a change back: (.*)/m.exec(shown)?.[1] ?? '';
    const done = await output(
      bare(`${advice.replace('REVISION', `${bad}..${bad + 1}`)} --yes --settle=0s`),
    );
    expect(await value(PRICES)).toContain('good');
    expect(await value('/registry/configmaps/shop/stray')).toBeUndefined();
    expect(await value('/registry/configmaps/shop/hours')).toContain('later');
    await output(bare(`${undoOf(done)} --yes --settle=0s`));
    expect(await value(PRICES)).toContain('bad');
  });

  it('the page refuses the times that get refuses', async () => {
    const { cluster, run, map, beats } = await start();
    const between = (time: string) => new Date(Date.parse(time) + 5000).toISOString();
    const compacted = between(await beats(2));
    await map('prices', 'later');
    await cluster.compact();
    const kept = between(await beats(3));
    await beats(2);
    const ui = await uiForTest(cluster.endpoints);
    const { stderr } = await run(`get ${PRICES} --time=${compacted}`);
    const refusal = /the keys of .* are compacted/.exec(stderr)?.[0] ?? 'no refusal by get';
    await expect(ui.ask('point', { at: compacted })).rejects.toThrow(refusal);
    const { revision } = await ui.ask('point', { at: kept });
    expect((await ui.ask('value', { key: PRICES, rev: `${revision}` })).value?.text).toContain(
      'later',
    );
    expect(await output(run(`get ${PRICES} --time=${kept}`))).toContain('later');
    // The changes of an incident are listed as far as they are left.
    expect((await ui.ask('point', { until: compacted })).latest).toBeLessThan(revision);
  });

  it('a change between two backups is shown, and is taken back with its gap', async () => {
    const { cluster, backups, run, map, value } = await start();
    await map('hours', 'early');
    await cluster.backUp(backups);
    const since = new Date().toISOString();
    const bad = await map('prices', 'bad');
    await map('hours', 'bad');
    await cluster.compact();
    await cluster.backUp(backups);
    await map('hours', 'later');
    await cluster.compact();
    const shown = await output(run(`history -n shop --since=${since} --from=${backups}`), 7);
    expect(shown).toContain(
      `net of revisions ${bad}..${bad + 2}  changed ${PRICES}  data.is: good -> bad`,
    );
    const revert = (revisions?: string, flag = '') =>
      run(`revert -n shop --rev=${revisions} --from=${backups} --yes --settle=0s${flag}`);
    const whole = /(\S+) can be reverted as a whole/.exec((await revert(`${bad}`)).stderr)?.[1];
    const { stdout, stderr, exitCode } = await revert(whole);
    expect([exitCode, stdout + stderr]).toEqual([7, expect.stringContaining('changed again by')]);
    // The cluster has compacted its history, so nothing proves that it continues the backups.
    await output(revert(whole, ' --keep-existing'), 7);
    expect(await value(PRICES)).toContain('bad');
    await output(revert(whole, ' --keep-existing --allow-incomplete'));
    expect(await value(PRICES)).toContain('good');
    expect(await value('/registry/configmaps/shop/hours')).toContain('later');
  });

  it('undelete --since finds a deletion in an older backup', async () => {
    const { cluster, backups, run, beats, value } = await start();
    const since = await beats(4);
    await beats(2);
    await cluster.del(PRICES);
    await cluster.backUp(backups);
    await cluster.compact();
    await cluster.backUp(backups);
    await output(
      run(`undelete -n shop --since=${since} --from=${backups} --settle=0s --allow-incomplete`),
    );
    expect(await value(PRICES)).toContain('good');
  });

  it.each(['a gap', 'a backup', 'the log'])(
    'a namespace whose deletion is in %s comes back',
    async (place) => {
      const { etcd, cluster, backups, bare, value, deleteShop } = await start();
      if (place === 'a gap') await cluster.backUp(backups);
      await deleteShop();
      if (place === 'a backup') await cluster.backUp(backups);
      await cluster.compact();
      const from = place === 'the log' ? ` --from=${etcd.dataDir}` : '';
      const line = `undelete -n shop --context=prod --settle=0s${from}`;
      if (place === 'a gap') {
        await output(bare(line), 7);
        expect(await output(bare(line, { ...PERSON, stdin: 'n\n' }), 1)).toContain(
          'Plan: 2 objects',
        );
      }
      const { exitCode, stdout, stderr } = await bare(line, { ...PERSON, stdin: 'y\n' });
      const origin = place === 'the log' ? `the WAL of ${etcd.dataDir}` : `the backup ${backups}`;
      expect([exitCode, stderr]).toEqual([0, expect.stringContaining(origin)]);
      expect(stderr.includes('may be outdated')).toBe(place === 'a gap');
      expect(stdout).not.toContain(etcd.endpoint);
      expect(await value(PRICES)).toContain('good');
      expect(await value('/registry/namespaces/shop')).not.toContain('deletionTimestamp');
    },
  );

  it('a purged log shows a change, which is taken back only with the value before it', async () => {
    const { etcd, cluster, backups, run, map, beats, value } = await start();
    for (const key of ['/plain', '/old/a']) await cluster.put(key, 'older than the log');
    const log = join(etcd.dataDir, 'member', 'wal');
    const files = async () => (await readdir(log)).filter((name) => name.endsWith('.wal'));
    const padding = { failure: [operation.put({ key: 'pad', value: Buffer.alloc(1_400_000) })] };
    await beats(3);
    while ((await files()).length < 2) await cluster.client.kv.txn(padding);
    await rm(join(log, (await files())[0] ?? ''));
    const since = await beats(20);
    await beats(20);
    const revision = await map('prices', 'bad');
    await beats(70);
    await cluster.client.kv.compact({ revision: revision + 40, physical: true });
    const { stdout } = await run(`history -n shop --since=${since} --from=${etcd.dataDir}`);
    expect(stdout).toContain(`changed ${PRICES}`);

    await cluster.backUp(backups);
    await cluster.put('/unrelated', '');
    const line = `revert --rev=${await cluster.put('/plain', 'bad')} --yes --from=${etcd.dataDir}`;
    await cluster.compact();
    expect((await run(line)).stderr).toContain('does not show what /plain was');
    expect(await value('/plain')).toBe('bad');
    await output(run(`${line} --from=${backups}`));
    expect(await value('/plain')).toBe('older than the log');

    await cluster.put('/old/b', 'in the log');
    const { header } = await cluster.client.kv.deleteRange({ key: '/old/', rangeEnd: '/old0' });
    await cluster.compact();
    const from = `--from=${etcd.dataDir}`;
    const stderr = expect.stringContaining('does not name older keys');
    expect(
      await run(`history /old/ --prefix --start-rev=${header?.revision} ${from}`),
    ).toMatchObject({ stderr, exitCode: 7 });
    const reverted = await run(`revert --rev=${header?.revision} --yes ${from}`);
    expect(reverted.exitCode, reverted.stdout).not.toBe(0);
  });
});
