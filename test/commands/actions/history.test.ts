import { describe, expect, it } from 'vitest';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { ActionGrouper } from '../../../src/tools/write/actions/action-grouper.js';
import { objectAt, TERMINATING } from '../kubernetes-restore/scene.js';
import { commandsFor, output } from '../time/support.js';
import {
  type ActionRecord,
  by,
  chart,
  helmRecord,
  ON_TERMINAL,
  ownedPod,
  startScene,
  upgraded,
} from './support.js';

const brief = ({ action, changes }: ActionRecord): string =>
  `${action}: ${changes.map(({ key, object }) => object ?? key).join(' ')}`;

describe('history on a terminal', () => {
  it('shows an upgrade whole, and its command takes it back and keeps what came later', async () => {
    const { scene, pause, run } = await startScene();
    const first = await upgraded(scene, pause);
    const web = JSON.parse((await scene.value('deployments/shop/web')) ?? '');
    await scene.put({
      'deployments/shop/web': JSON.stringify({ ...web, spec: { ...web.spec, replicas: 5 } }),
    });
    const line = `history -n=shop --start-rev=${first}`;
    const screen = await output(run(line, ON_TERMINAL));
    const undo = `etcdkit revert --rev ${first}..${first + 4} --merge --endpoints=${scene.endpoint}`;
    expect(
      screen
        .replace(/\d\d:\d\d:\d\d/g, 'TIME')
        .split('\n')
        .slice(1, 5),
    ).toEqual([
      `TIME  helm upgrade web (1 to 2)  revisions ${first}..${first + 4}`,
      '  ~ deployment/web                  image: shop:1 -> shop:2',
      '  ~ clusterrole/web (outside shop)  rules[0].verbs[0]: (none) -> delete',
      `  undo: ${undo}`,
    ]);
    expect(await output(run(`${line} --fields`, ON_TERMINAL))).toContain('changed /registry/');
    pause();
    await output(run(`${undo} --yes --settle=0`));
    expect(await scene.value('deployments/shop/web')).toMatch(
      /shop:1.*"replicas":5|"replicas":5.*shop:1/,
    );
    expect(await scene.value('clusterroles/web')).not.toContain('delete');
    const after = await output(run(line, ON_TERMINAL));
    expect(after).toMatch(/helm upgrade web .* taken back\n/);
    expect(after).not.toContain(undo);
  });

  it('fits the rollout and the deletion of 1,000 pods on a narrow screen', async () => {
    const { scene, pause, run } = await startScene();
    const pods = (name: string) => Array.from({ length: 1000 }, (_, n) => `pods/shop/${name}-${n}`);
    const write = (paths: string[], isDelete = false) =>
      Promise.all(
        paths.map((path) =>
          isDelete
            ? scene.client.delete(scene.prefix + path)
            : scene.client.put(scene.prefix + path, objectAt(path, ownedPod())),
        ),
      );
    await scene.put({ 'deployments/shop/web': by('kubectl-create', { spec: { image: 'a' } }) });
    await write(pods('old'));
    pause();
    const image = 'b'.repeat(200);
    const first = await scene.put({
      'deployments/shop/web': by('kubectl-set', { spec: { image } }),
    });
    await Promise.all([write(pods('new')), write(pods('old'), true)]);
    const screen = await output(
      run(`history -n=shop --start-rev=${first}`, { ...ON_TERMINAL, columns: 60 }),
    );
    expect(screen).toContain('1 action, and 2000 routine changes');
    expect(screen.split('\n').length).toBeLessThan(12);
    expect(/^ {2}~ deployment\/web .*/m.exec(screen)?.[0]).toHaveLength(60);
  });

  it('leaves the bookkeeping out of the differences of one object, unless it is asked for', async () => {
    const { scene, run } = await startScene();
    const annotations = { 'kubectl.kubernetes.io/last-applied-configuration': '{}' };
    await scene.put({
      'configmaps/shop/a': by('me', { metadata: { annotations }, data: { a: '1' } }),
    });
    const bookkeeping = /last-applied.*managedFields/s;
    for (const line of ['history -n=shop cm/a', 'diff 3']) {
      expect(await output(run(line, ON_TERMINAL), Number(line.startsWith('diff')))).not.toMatch(
        /last-applied|managedFields/,
      );
      expect((await run(`${line} --show-managed-fields`, ON_TERMINAL)).stdout).toMatch(bookkeeping);
      expect((await run(line)).stdout).toMatch(bookkeeping);
    }
  });
});

describe('one action', () => {
  it('is a burst of one writer in one place, with each key once', async () => {
    const { scene, pause, actions } = await startScene();
    const apply = (value: string) => by('kubectl-client-side-apply', { data: { value } });
    await scene.put({
      'configmaps/shop/a': apply('1'),
      'configmaps/other/a': apply('1'),
      'configmaps/shop/b': by('operator'),
      'configmaps/shop/c': apply('1'),
    });
    pause(1);
    await scene.put({ 'configmaps/shop/a': apply('2') });
    pause(3);
    await scene.put({ 'configmaps/shop/d': apply('1') });
    const listed = await actions('-n=shop --start-rev=4');
    expect(listed.map((one) => `${one.revisions} ${brief(one)}`)).toEqual([
      '4,7 kubectl apply: configmap/a configmap/c',
      '6 operator: configmap/b',
      '8 kubectl apply: configmap/a',
      '9 kubectl apply: configmap/d',
    ]);
  });

  it('is a run of Helm, however long it waits, without what others do meanwhile', async () => {
    const { scene, pause, actions } = await startScene();
    await upgraded(scene, pause);
    const first = await scene.put(helmRecord(3, 'pending-rollback'));
    for (let count = 0; count < 40; count++) {
      pause();
      await scene.put({ 'leases/shop/leader': { spec: { count } } });
    }
    await scene.put({ 'configmaps/shop/mine': by('kubectl-create'), ...chart('shop:1', ['get']) });
    pause(60);
    const last = await scene.put({ ...helmRecord(2, 'superseded'), ...helmRecord(3, 'deployed') });
    await scene.delete('deployments/shop/web');
    const listed = await actions(`-n=shop deployment/web --start-rev=${first}`);
    expect(listed.map(({ action, revisions }) => `${revisions} ${action}`)).toEqual([
      `${first},${first + 42}..${last} helm rollback web (2 to 3)`,
      `${last + 1} delete`,
    ]);
  });

  it('is a deletion with its cascade, however long that takes', async () => {
    const { scene, pause, actions } = await startScene();
    await scene.put({
      'configmaps/shop/a': {},
      'deployments/other/web': {},
      'configmaps/other/owned': { owners: ['deployments/other/web'] },
      'configmaps/other/alone': {},
    });
    pause();
    const first = await scene.put({ 'namespaces/shop': TERMINATING });
    for (const path of [
      'deployments/other/web',
      'configmaps/shop/a',
      'configmaps/other/alone',
      'configmaps/other/owned',
      'namespaces/shop',
    ]) {
      pause();
      await scene.delete(path);
    }
    expect((await actions(`--start-rev=${first}`)).map(brief)).toEqual([
      'delete: namespace/shop configmap/a',
      'delete: deployment/web configmap/owned',
      'delete: configmap/alone',
    ]);
  });

  it('never spans a heartbeat of a plain key, which its command would take back', async () => {
    const { scene, actions } = await startScene();
    const { client } = scene;
    await client.put('/other/same', 'value');
    const first = await scene.put({ 'configmaps/shop/a': by('me'), 'events/shop/a': {} });
    await scene.put({ 'configmaps/shop/b': by('me') });
    await client.put('/other/same', 'value');
    await scene.put({ 'configmaps/shop/c': by('me') });
    expect((await actions('-n=shop --limit=1')).map(({ revisions }) => revisions)).toEqual([
      `${first - 1}..${first + 1},${first + 3}`,
    ]);
  });
});

it("folds Patroni's heartbeats, but neither its failover nor a raised limit", async () => {
  const { scene, pause, run, actions } = await startScene();
  const { client } = scene;
  const { ID: lease } = await client.lease.grant({ TTL: 6000 });
  const beat = async (count: number, role: string) => {
    const position = 50_331_649 + 312 * count;
    await client.put('/service/db/members/a', JSON.stringify({ role, xlog_location: position }), {
      lease,
    });
    await client.put(
      '/service/db/status',
      JSON.stringify({ optime: position, slots: { b: position } }),
    );
    const annotations = { renewTime: new Date().toISOString(), optime: String(position) };
    await scene.put({ 'configmaps/shop/db-leader': by('Patroni', { metadata: { annotations } }) });
    await client.put('/app/limits', JSON.stringify({ bytes: 2 ** (30 + count), workers: 4 }));
    pause();
  };
  for (let count = 0; count < 3; count++) await beat(count, 'replica');
  const flags = `--start-rev=${(await scene.revision()) + 1}`;
  await beat(3, 'replica');
  await beat(4, 'primary');
  expect((await actions(flags)).map(brief)).toEqual([
    'put: /app/limits',
    'put: /service/db/members/a',
    'put: /app/limits',
  ]);
  expect(await output(run(`history --fields ${flags}`))).toContain('heartbeats (5)');
});

it('names a key in JSON by its true bytes', async () => {
  const { scene, actions } = await startScene();
  const key = '/app/\x1b[31m"';
  await scene.client.put(key, '');
  const [record] = (await commandsFor(scene.endpoint)('get /app/ --prefix -w=jsonl')).stdout.split(
    '\n',
  );
  const { key: expected, key_encoding } = JSON.parse(record ?? '');
  expect((await actions('/app/ --prefix'))[0]?.changes).toEqual([
    { key: expected, key_encoding, effect: 'created', revision: 4 },
  ]);
});

it('keeps plain keys with estimated times apart, even if they look like a loop', async () => {
  const changes = ['/app/a', '/app/b', '/app/db/c'].map((key, index) => ({
    isDelete: false,
    keyValue: KeyValue.create({ key: Buffer.from(key), modRevision: index + 2, version: 1 }),
    previous: undefined,
    time: { notBefore: 10_000 + 2000 * index, notAfter: 13_000 + 2000 * index },
  }));
  const { scene } = await startScene();
  const grouper = new ActionGrouper({
    source: new ClusterSource({ client: scene.client, name: '' }),
  });
  await grouper.see(changes);
  expect(grouper.actions).toMatchObject([
    { runs: [{ first: 2, last: 2 }], time: { notBefore: 10_000, notAfter: 13_000 } },
    { runs: [{ first: 3, last: 3 }] },
    { runs: [{ first: 4, last: 4 }] },
  ]);
});
