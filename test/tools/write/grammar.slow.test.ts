import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { startEtcd } from '../../../src/testing/start-etcd.js';
import { objectAt, TERMINATING } from '../../commands/kubernetes-restore/scene.js';
import { ONLY_ORIGIN } from '../../commands/time/support.js';
import { tempDir } from '../../support/temp-dir.js';
import { clientOf, SAME_ID } from '../cluster/mirror/scene.js';
import { interfere, startSite } from './site.js';

const words = (text: string): string[] => text.split(' ').filter(Boolean);

it.each([
  ['k=1 k=2 k=3 k2=1', 'revert k -y', 0, 'k=2 k2=1', /^$/],
  ['k=1 k=2 k=2', 'revert k -y', 0, 'k=1', /^$/],
  ['k=1 k=2', 'revert k', 1, 'k=2', /--yes/],
  ['k=1 k2=1', 'revert k --prefix -y', 0, 'k=1', /^$/],
  ['k2=1', 'revert k -y', 1, 'k2=1', /no change of k\n.*--prefix/],
  ['k/1=1 k/2=1 k2=1', 'revert k -y', 1, 'k/1=1 k/2=1 k2=1', /--prefix/],
  ['k=1 k=2 k2=1', 'revert k --start-rev=3 -y', 0, 'k=1 k2=1', /^$/],
  ['k=1 k=2 k2=1', 'revert k --prefix --start-rev=3 -y', 0, 'k=1', /^$/],
  ['k=1 k=2 k2=1', 'revert k --rev=3 -y', 0, 'k=1 k2=1', /^$/],
  ['k=1', 'revert k --prefix --exact -y', 128, 'k=1', /mutually exclusive/],
  ['k=1', 'revert --prefix --rev=2 -y', 128, 'k=1', /needs a key/],
  ['k=1 k k=2 k2=1 k k2', 'undelete k -y', 0, 'k=2', /^$/],
  ['k=1 k k=2', 'undelete k', 7, 'k=2', /exists again/],
  ['k=1 k k=2', 'undelete k --overwrite', 0, 'k=1', /^$/],
  ['k=1 k/1=1 k/1', 'undelete k', 1, 'k=1', /no deletion of k/],
  ['k/1=1 k/2=1 k/1 k/2', 'undelete k/', 0, 'k/1=1 k/2=1', /^$/],
  ['k=1 k2=1 k k2', 'undelete k --rev=3', 0, 'k=1', /^$/],
  ['k=1 k', 'undelete k --rev=3', 1, '', /--rev 2 restores them/],
  ['k/1=1 k/2=1 k/1', 'undelete k/ --rev=4', 1, 'k/2=1', /--rev 3 restores them/],
  ['k/1=1 k/2=1 k/1 k/2', 'undelete k/ --rev=4', 0, 'k/2=1', /--rev 3 restores them/],
  ['k=1 k', 'undelete k --rev=2', 0, 'k=1', /^$/],
  ['a/k=1', 'mv a/k b/ -y', 0, 'b/k=1', /is b\/k/],
  ['a/=1', 'mv a/ b/', 0, 'b/=1', /^$/],
  ['a/k=1', 'mv a/k a/', 128, 'a/k=1', /overlap/],
  ['k=1', 'mv k j --from=some.db', 128, 'k=1', /needs an endpoint/],
  ['k=1', 'cp k', 128, 'k=1', /two keys/],
  ['k=1', 'cp k user:1', 0, 'k=1 user:1=1', /^$/],
  ['k=1', 'cp k other:2379', 128, 'k=1', /--to/],
  ['k=1', 'cp k other:2379 --force', 0, 'k=1 other:2379=1', /^$/],
  ['context:a=1', 'mv context:a context:b', 0, 'context:b=1', /^$/],
  ['k=1 k=2', 'cp k old --rev=2', 0, 'k=2 old=1', /^$/],
  ['k=1', 'del k -y', 0, '', /^$/],
])(
  'after "%s", "%s" exits with %i and leaves "%s"',
  async (history, line, exitCode, after, told) => {
    const { change, run, contents } = await startSite();
    await change(...words(history));
    const result = await run(line);
    // The keys of a history are written in one burst, and so look like one action.
    const others = result.stderr
      .replace(/^From the history .*\n/, '')
      .replace(
        /^Warning: .* seems to include changes.*\n( {2}.*\n)+to include it: .*\n(this covers .*\n)?/m,
        '',
      );
    expect({ ...result, stderr: others }).toMatchObject({
      exitCode,
      stderr: expect.stringMatching(told),
    });
    expect(await contents('')).toEqual(words(after));
  },
);

it('the last change of an object is not its status, and its last deletion is the whole one', async () => {
  const { client, change, run, contents } = await startSite();
  const put = (path: string, more = {}) => client.put(`/registry/${path}`, objectAt(path, more));
  const web = 'deployments/shop/web';
  for (const name of ['shop', 'other']) await put(`namespaces/${name}`);
  await put(web, { spec: { image: 'good' } });
  await put(web, { spec: { image: 'bad' } });
  await put(web, { spec: { image: 'bad' }, status: { ready: 0 } });
  expect((await run(`revert /registry/${web} -y --settle=0`)).stdout).toContain('bad -> good');
  const before = await contents('');
  await put('namespaces/shop', TERMINATING);
  await change(`/registry/${web}`, '/registry/namespaces/shop');
  expect(await run('undelete /registry/namespaces/shop --settle=0')).toMatchObject({ exitCode: 0 });
  expect(await contents('')).toEqual(before);
});

it('finds a last change that is compacted, and names a gap', async () => {
  const { change, compact, run, contents } = await startSite();
  const file = join(await tempDir(), 'old.db');
  await change('a/j=1', 'a/k=1', 'a/k=2');
  await run(`save ${file}`);
  await change('a/j=2', 'a/j=3', 'b=1');
  await compact();
  expect((await run('revert a/k -y')).stderr).toMatch(/after revision 7\n.*--from/);
  expect(await run(`revert a/k -y --from=${file}`)).toMatchObject({
    exitCode: 0,
    stderr: ONLY_ORIGIN,
  });
  expect((await run(`revert a/j -y --from=${file}`)).stderr).toContain('gap at revisions 5 to 7');
  expect(await contents()).toEqual(['a/j=3', 'a/k=1']);
  await run(`revert a/j -y --from=${file} --rev=5..7`);
  expect(await contents()).toEqual(['a/j=1', 'a/k=1']);
});

it("undelete finds the last deletion in a member's log", async () => {
  const dataDir = join(await tempDir(), 'member');
  const member = await startEtcd({ flags: [`--data-dir=${dataDir}`] });
  const client = clientOf(member);
  await client.put('a/k', '1');
  await client.delete('a/k');
  await client.put('b', '1');
  await client.kv.compact({ revision: 4 });
  await member.stop();
  const { run, contents } = await startSite();
  expect(await run(`undelete a/none --from=${dataDir}`)).toMatchObject({ exitCode: 1 });
  expect(await run(`undelete a/k --from=${dataDir}`)).toMatchObject({ exitCode: 0 });
  expect(await contents('')).toEqual(['a/k=1']);
});

describe('with a second cluster', () => {
  async function sites(flags: string[] = []) {
    const [own, other] = [await startSite(flags), await startSite(flags)];
    own.environment.HOME = own.environment.XDG_CONFIG_HOME = await tempDir();
    own.environment.EDITOR = 'echo new >';
    await own.run(`context other --endpoints=${other.endpoint}`);
    await own.change('a/k=own');
    await other.change('b/k=other');
    const both = async () => `${await own.contents('')} | ${await other.contents('')}`;
    return { own, other, both };
  }

  it.each([
    ['cp a/k context:other', 'a/k=own | a/k=own,b/k=other'],
    ['cp a/ c/ --prefix --to=context:other', 'a/k=own | b/k=other,c/k=own'],
    ['cp b/k --from=context:other', 'a/k=own,b/k=other | b/k=other'],
    ['mv a/ --prefix --to=context:other', ' | a/k=own,b/k=other'],
    ['mv b/k --from=context:other', 'a/k=own,b/k=other | '],
    ['undelete a/ --rev=2 --to=context:other', 'a/k=own | a/k=own,b/k=other'],
    ['revert --rev=2 --to=context:other', 'a/k=own | '],
    ['edit b/k --to=context:other', 'a/k=own | b/k=new'],
    ['import - --to=context:other', 'a/k=own | b/k=other,c/k=1'],
  ])('"%s" leaves "%s", and can be undone', async (line, after) => {
    const { own, both } = await sites();
    const before = await both();
    const { exitCode, stderr, undo } = await own.json(`${line} -y`, { stdin: '{"c/k":1}' });
    expect([exitCode, await both()], stderr).toEqual([0, after]);
    await own.undo(undo);
    expect(await both()).toBe(before);
  });

  it.each([
    ['', '@9'],
    ['--without-leases', ''],
  ])('mv takes a leased key to the other cluster, with the flags "%s"', async (flag, lease) => {
    const { own, both } = await sites();
    await own.client.lease.grant({ ID: 9n, TTL: 3600 });
    await own.change('a/l=1@9');
    expect((await own.run(`mv a/ --prefix --to=context:other ${flag}`.trim())).exitCode).toBe(0);
    expect(await both()).toBe(` | a/k=own,a/l=1${lease},b/k=other`);
  });

  it('mv deletes nothing while the target lacks a lease that it may not grant', async () => {
    const { own, both } = await sites();
    await own.client.lease.grant({ ID: 9n, TTL: 3600 });
    await own.change('a/l=1@9');
    expect(await own.run('mv a/ --prefix --to=context:other --with-leases=false')).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('--without-leases'),
    });
    expect(await both()).toBe('a/k=own,a/l=1@9 | b/k=other');
  });

  it('mv keeps an original that changes while it is copied', async () => {
    const { own, both } = await sites();
    interfere('before', 'a/k', () => own.change('a/k=new'));
    expect((await own.run('mv a/k --to=context:other --without-leases')).exitCode).toBe(7);
    expect(await both()).toBe('a/k=new | a/k=own,b/k=other');
  });

  it('mv refuses the same cluster by another name, but not another with the same ID', async () => {
    const { own, other, both } = await sites(SAME_ID);
    expect((await own.run(`mv a/k --to=${own.endpoint}`)).stderr).toContain('the same cluster');
    await own.run('mv a/k --to=context:other');
    expect(await both()).toBe(' | a/k=own,b/k=other');
    for (const { client } of [own, other])
      expect((await client.lease.list()).leases).toHaveLength(2);
  });

  it('restore --to takes a list of endpoints in any form', async () => {
    const { own, other, both } = await sites();
    const file = join(await tempDir(), 'own.db');
    await own.run(`save ${file}`);
    await own.run(`restore ${file} --prefix=a/ --to=${other.endpoint},http://${other.endpoint}`);
    expect(await both()).toBe('a/k=own | a/k=own,b/k=other');
  });

  it('cp reads a snapshot', async () => {
    const { own, other, both } = await sites();
    const file = join(await tempDir(), 'other.db');
    await other.run(`save ${file}`);
    await own.run(`cp b/ --prefix --from=${file}`);
    expect(await both()).toBe('a/k=own,b/k=other | b/k=other');
  });
});
