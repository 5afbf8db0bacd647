import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { prefixRange } from '../../../src/base/key-range.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { ALL_KEYS } from '../../../src/tools/sources/source.js';
import { planRevert } from '../../../src/tools/write/revert-plan.js';
import { type Fields, objectAt, TERMINATING } from '../../commands/kubernetes-restore/scene.js';
import { tempDir } from '../../support/temp-dir.js';
import { startSite } from './site.js';

const OWNER = { apiVersion: 'v1', kind: 'ConfigMap', name: 'o', uid: 'uid:configmaps/shop/o' };
const MARKS: Readonly<Record<string, Fields>> = {
  status: { status: { seen: 1 } },
  ending: TERMINATING,
  owned: { metadata: { ownerReferences: [{ ...OWNER, controller: true }] } },
  ofC: { owners: ['configmaps/shop/c'] },
  label: { metadata: { labels: { app: 'web' } } },
  anew: { metadata: { uid: 'another' } },
};

/** A history of ConfigMaps from revision 3 on: `NAME=VALUE`, `NAME=VALUE:MARK`, or `NAME` to delete. */
async function siteAfter(history: string) {
  const site = await startSite();
  const put = (path: string, fields = {}, prefix = '/registry/') =>
    site.client.put(prefix + path, objectAt(path, fields));
  const play = async (changes: string): Promise<void> => {
    for (const [name, a, mark = ''] of changes.split(' ').map((each) => each.split(/[=:]/))) {
      if (a === undefined) await site.change(`/registry/configmaps/shop/${name}`);
      else await put(`configmaps/shop/${name}`, { data: { a }, ...MARKS[mark] });
    }
  };
  await put('namespaces/shop');
  await play(history);
  const maps = async (): Promise<string> =>
    (await site.client.list('/registry/configmaps/'))
      .map(({ value }) => JSON.parse(String(value)))
      .map(
        ({ metadata, data }) =>
          `${metadata.name}=${data.a}${metadata.deletionTimestamp ? ':ending' : ''}`,
      )
      .join(' ');
  return { ...site, put, play, maps };
}

it.each([
  ['c=1 c=2 c=3', 'revert --rev=4', 7, 'c=3', 0],
  ['c=1 c=2 c', 'revert --rev=4', 7, '', 0],
  ['c=1 c=2 c=2:ending', 'revert --rev=4', 7, 'c=2:ending', 0],
  ['c=1 c=2 c=2:status', 'revert --rev=4', 0, 'c=1', 0],
  ['c=1 c=2 c=2:status', 'revert --rev=4..5', 0, 'c=1', 1],
  ['c=1 c=1:status c=2', 'revert --rev=4..5', 0, 'c=1', 1],
  ['c=1 c=1:status c=2 c=3', 'revert --rev=4,6', 0, 'c=2', 1],
  ['c=1 c=1:status', 'revert --rev=4', 1, 'c=1', undefined],
  ['c=1 c=1:ending c=2:ending c', 'revert --rev=4', 7, '', 0],
  ['c=1 c=1:ending c=2:ending c', 'revert --rev=4 --merge', 0, 'c=2', 0],
  ['c=1 c=1:ending c=2:ending c', 'revert --rev=5 --merge', 7, '', 0],
  ['c=1 c=1:ending c=2:ending c', 'revert --rev=5', 7, '', 0],
  ['c=1 c=1:ending c=2:ending c', 'revert --rev=4..5', 0, 'c=1', 0],
  ['c=1 c=1:ending c=2:ending', 'revert --rev=5 --merge', 7, 'c=2:ending', 0],
  ['c=1 c=1:ending c=2:ending', 'revert --rev=5 --overwrite', 0, 'c=1', 0],
  ['c=1 c=1:ending c=2:ending c', 'revert --rev=5 --overwrite', 0, 'c=1', 0],
  ['c=1 c=1:ending c=2', 'revert --rev=4', 7, 'c=2', 0],
  ['c=1 c c=2:anew c', 'revert --rev=4..5', 0, 'c=1', 0],
  ['c=1 c c=2:anew c=3:anew', 'revert --rev=4..5', 7, 'c=3', 0],
  ['c=1 c c=2:anew c', 'revert --rev=4 --merge', 7, '', 0],
  ['c=1 c c=2:anew c', 'revert --rev=4 --overwrite', 0, 'c=1', 0],
  ['c=1 c c=1 c', 'revert --rev=4', 0, 'c=1', 0],
  ['o=1 o=2 c=1:owned', 'revert --rev=4..5', 0, 'c=1 o=1', 1],
  ['o=1 c=1:owned c=2:owned', 'revert --rev=5', 0, 'c=1 o=1', 0],
  ['o=1 c=1:owned d=1:ofC o d', 'revert --rev=6', 0, 'c=1 d=1 o=1', 0],
  ['o=1 c=1:owned d=1:ofC o d c=2:anew', 'revert --rev=6', 0, 'c=2 o=1', 0],
  ['o=1 c=1:owned o c', 'revert --rev=5', 0, 'c=1 o=1', 0],
  ['o=1 c=1:owned o c=2:owned', 'revert --rev=5', 0, 'c=2 o=1', 0],
  ['o=1 c=1:owned o c=2:owned c', 'revert --rev=5..6', 7, '', 0],
  ['o=1 c=1:owned o c=2:owned c', 'revert --rev=5..6 --keep-existing', 0, 'o=1', 0],
  ['c=1:label d=1 c=2 d=2', 'revert --rev=5..6 -l=app=web', 0, 'c=1 d=2', 0],
  ['c=1 d=1 c=2 d=2', 'revert --rev=5..6 --name=d', 0, 'c=2 d=1', 0],
  ['c=1 d=1', 'revert --rev=3..4 -n=shop /registry/configmaps/shop/c', 0, 'd=1', 0],
  ['c=1', 'revert --rev=3 --kind=cm,typo', 128, 'c=1', undefined],
  ['c=1 d=1 c d=2 d=2:status d=2:ending d e=1', 'undelete -n=shop --since=1h', 0, 'c=1 d=2 e=1', 0],
  ['c=1 c d=1 d=2 d', 'undelete -n=shop --since=1h', 0, 'c=1 d=2', 0],
  ['c=1 c c=2:anew', 'undelete -n=shop --since=1h', 7, 'c=2', 0],
  ['c=1 c=2 c=3', 'revert --rev=4 --overwrite', 0, 'c=1', 0],
  ['c=1 c=1:ending c=2:ending', 'revert --rev=5 -l=app=web', 1, 'c=2:ending', undefined],
  ['c=1 c=2:label', 'revert --rev=4 -l=app=web', 0, 'c=1', 0],
  ['c=1 d=1 d=2 c=1:status', 'revert --rev=5..6 --name=d', 0, 'c=1 d=1', 0],
  ['c=1 c c=2 c', 'undelete -n=shop --since=1h', 0, 'c=2', 0],
  ['c=1:label d=1 c d', 'undelete -l=app=web --since=1h', 0, 'c=1', 0],
])(
  'after "%s", "%s" exits with %i and leaves "%s"',
  async (history, line, code, after, routine) => {
    const { json, maps } = await siteAfter(history);
    const { exitCode, stderr, left_to_kubernetes } = await json(`${line} -y --settle=0`);
    expect([exitCode, await maps(), left_to_kubernetes], stderr).toEqual([code, after, routine]);
  },
);

it('revert counts the chosen heartbeats, and takes back a plain key beside them', async () => {
  const { json, put, change, contents } = await siteAfter('c=1');
  await change('/registry/configmaps/shop/plain=1', '/registry/configmaps/shop/plain=2');
  for (const name of ['a', 'b']) await put(`leases/shop/${name}`);
  const counts = { exitCode: 0, written: 1, left_to_kubernetes: 1 };
  expect(await json('revert --rev=5..6 -y --dry-run')).toMatchObject(counts);
  expect(await json('revert --rev=5..6 -y')).toMatchObject(counts);
  expect(String(await contents('/registry/configmaps/shop/plain'))).toMatch(/=1$/);
});

it('revert refuses the objects of a second API server, but not a stored manifest', async () => {
  const { run, put, contents } = await siteAfter('c=1');
  await put('namespaces/shop', {}, '/second/');
  for (const prefix of ['/second/', '/files/']) await put('configmaps/shop/c', {}, prefix);
  expect((await run('revert --rev=5..6 -y')).stderr).toMatch(
    /another API server\n.*--registry-prefix/,
  );
  expect((await run('revert --rev=6 -y')).exitCode).toBe(0);
  expect((await run('revert /second/ --rev=4..5 -y --settle=0')).stderr).toContain(
    'kubectl delete',
  );
  expect([(await contents('/second/')).length, await contents('/files/')]).toEqual([1, []]);
});

it.each([
  ['c=1 c=2', 'c=2:ending', false, false],
  ['c=1 c=2', 'c=3', true, true],
  ['c=1 c', 'c=3', false, false],
  ['c=1 c=1:ending', 'c', false, true],
  ['c=1 c=1:ending', 'c=3', false, false],
])(
  'after "%s", with "%s" during the plan and overwrites %s, it is made: %s',
  async (history, meanwhile, overwrites, isMade) => {
    const { client, play } = await siteAfter(history);
    const source = new ClusterSource({ client, name: '' });
    const revisions = await source.revisions();
    await play(meanwhile);
    vi.spyOn(source, 'revisions').mockResolvedValueOnce(revisions);
    const chosen = { source, runs: [{ first: 4, last: 4 }], range: ALL_KEYS, decoding: {} };
    const writes = await planRevert({ ...chosen, into: source, overwrites, nowMillis: 0 }).then(
      ({ objects }) => objects.restore?.writes.size ?? 0,
      () => 0,
    );
    expect(writes).toBe(Number(isMade));
  },
);

it('revert sees what has changed in a gap after the chosen revisions, and after that gap', async () => {
  const { run, play, compact, maps } = await siteAfter('c=1 d=1 e=1 f=1 g=1 c=2 d=2 e=2 f=2 g');
  const file = join(await tempDir(), 'db');
  await run(`save ${file}`);
  await play('c=3 d x=1');
  await compact();
  await play('e=3');
  const line = `revert --rev=8..12 --keep-existing -y --settle=0 --from=${file}`;
  // Nothing that is left proves that the cluster has made these changes of the snapshot.
  expect([(await run(line)).exitCode, await maps()]).toEqual([7, 'c=3 e=3 f=2 x=1']);
  const { stderr } = await run(`${line} --allow-incomplete`);
  expect(stderr).toMatch(
    /c" .* by revision 13 .*\n.*d" .* by revision 15;.*\n.*e" .* at revision 16 /,
  );
  expect(await maps()).toBe('c=3 e=3 f=1 g=1 x=1');
});

it('revert reads no earlier changes, and takes no failed read for the absence of Kubernetes', async () => {
  const source = new ClusterSource({ client: (await siteAfter('c=1 c=2')).client, name: '' });
  const chosen = {
    source,
    runs: [{ first: 4, last: 4 }],
    range: prefixRange(Buffer.from('/registry/')),
  };
  const plan = () => planRevert({ ...chosen, into: source, decoding: {}, nowMillis: 0 });
  const changes = vi.spyOn(source, 'changes');
  await plan();
  expect(changes.mock.calls[0]).toMatchObject([{ from: 4, to: 4 }]);
  const page = source.page.bind(source);
  vi.spyOn(source, 'page').mockImplementation((request) =>
    String(request.range.key) === '/namespaces/' ? Promise.reject(new Error('cut')) : page(request),
  );
  await expect(plan()).rejects.toThrow('cut');
});

it('undelete brings back an event only if a flag says what becomes of its lease', async () => {
  const { client, run, contents } = await siteAfter('c=1');
  await client.put('/registry/events/shop/e', objectAt('events/shop/e'), { lease: 7n });
  await client.lease.revoke(7n);
  for (const [count, flag] of ['', ' --without-leases'].entries()) {
    await run(`undelete /registry/events/ --rev=4 --settle=0${flag}`);
    expect(await contents('/registry/events/')).toHaveLength(count);
  }
});

it.each([
  ['deployments', ' --merge', 1],
  ['configmaps', ' --merge', 0],
  ['deployments', ' --overwrite', 0],
])(
  'a revert of %s with%s has %i warnings that nothing has validated it',
  async (kind, flag, count) => {
    const { put, run } = await siteAfter('c=1');
    for (const spec of [{ a: 1 }, { a: 2 }, { a: 2, b: 1 }])
      await put(`${kind}/shop/web`, { spec });
    const { exitCode, stdout } = await run(`revert --rev=5 -y --settle=0${flag}`);
    expect([exitCode, stdout.match(/has validated/g)?.length ?? 0]).toEqual([0, count]);
  },
);

it('revert takes back a change that it cannot decrypt', async () => {
  const { change, run, contents } = await siteAfter('c=1');
  const [old = '', bad = ''] = ['x', 'y'].map(
    (byte) => `/registry/secrets/shop/s=k8s:enc:aescbc:v1:key1:${byte.repeat(32)}`,
  );
  await change(old, bad);
  await run('revert --rev=5 -y --settle=0');
  expect(await contents('/registry/secrets/')).toEqual([old]);
});

it('revert passes over a heartbeat to the last change, and counts objects in a dry run too', async () => {
  const { put, json, maps } = await siteAfter('c=1 c=2');
  await put('leases/shop/a');
  for (const flag of ['--dry-run', '-y'])
    expect(await json(`revert /registry/ --settle=0 ${flag}`)).toMatchObject({
      written: 1,
      complete: true,
    });
  expect(await maps()).toBe('c=1');
});

it('revert restores what an object needs only on request', async () => {
  const { change, put, run, maps } = await siteAfter('c=1 c');
  await put('namespaces/other');
  await change('/registry/namespaces/shop');
  for (const [flag, after] of [
    ['', ''],
    [' --with-dependencies', 'c=1'],
  ]) {
    await run(`revert --rev=4 -y --settle=0${flag}`);
    expect(await maps()).toBe(after);
  }
});

it('mv advises --force for an object, and then takes its bytes as they are', async () => {
  const { run, maps } = await siteAfter('o=1 c=2:owned');
  const line = 'mv /registry/configmaps/shop/c /registry/configmaps/shop/o --overwrite';
  expect((await run(line)).stderr).toContain('--force');
  expect([(await run(`${line} --force`)).exitCode, await maps()]).toEqual([0, 'c=2']);
});

it('undelete leaves a bitmap of allocations as it is', async () => {
  const { change, json } = await siteAfter('c=1');
  const key = '/registry/ranges/servicenodeports';
  for (const data of ['AAAB', 'AAAC'])
    await change(
      `${key}=${JSON.stringify({ apiVersion: 'v1', kind: 'RangeAllocation', metadata: {}, data })}`,
    );
  expect(await json('undelete /registry/ --rev=4 --overwrite --settle=0')).toMatchObject({
    written: 0,
    not_written: [{ key, outcome: 'bitmap' }],
  });
});

it('into a cluster without namespaces, undelete restores objects, and a backup an exact copy', async () => {
  const [{ run }, empty, file] = [
    await siteAfter('c=1'),
    await startSite(),
    join(await tempDir(), 'db'),
  ];
  await run(`save ${file}`);
  const words = `/registry/configmaps/ --prefix --from=${file} --to=${empty.endpoint} --settle=0`;
  expect(await empty.json(`undelete ${words}`)).toMatchObject({ exitCode: 7, written: 0 });
  expect(await empty.json(`restore ${words}`)).toMatchObject({ exitCode: 0, written: 1 });
});
