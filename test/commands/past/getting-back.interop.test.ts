import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { prefixRange } from '../../../src/index.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { change, contentsOf, server } from '../../tools/cluster/mirror/scene.js';
import { lineFor } from '../../tools/write/site.js';
import { PERSON } from '../actions/support.js';
import { backedUp } from '../sources/support.js';
import { output } from '../time/support.js';
import { workplace } from './support.js';

const KEYS = ['a/1', 'a/2', 'a/3', 'a/4'];
const ALL = KEYS.map((key) => `${key}=good`);

/** A real etcd, which has no times, with a context that names last night's backup. */
async function start() {
  const { home, run: bare } = await workplace();
  const cluster = backedUp(await startRealEtcd());
  onTestFinished(() => cluster.stop());
  const backups = join(home, 'backups');
  await output(bare(`context set prod ${cluster.endpoints} --backups=${backups}`));
  await change(cluster.client, ...ALL);
  await cluster.backUp(backups);
  const run: typeof bare = (line, options) => bare(`${line} --context=prod`, options);
  return {
    cluster,
    backups,
    bare,
    run,
    /** Without the backup, which shows that all that follows it was done within seconds. */
    untimed: (line: string) => bare(`${line} ${cluster.endpoints}`),
    change: (...changes: string[]) => change(cluster.client, ...changes),
    contents: () => contentsOf(cluster.client),
  };
}

describe.skipIf(!hasRealEtcd)('with the backups of a context', () => {
  it('one overwritten key gets the value of last night, and its neighbours stay', async () => {
    const { cluster, bare, change, contents } = await start();
    await change('a/1=bad', 'a/10=new', 'a/2=newer');
    await cluster.compact();
    const line = 'restore a/1 --to=context:prod';
    expect(await bare(line)).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('--overwrite'),
    });
    expect(await bare(`${line} --overwrite`)).toMatchObject({
      exitCode: 0,
      stderr: expect.stringMatching(/^From the backup .* made .* ago, at revision 5\.\n$/),
    });
    expect(await contents()).toEqual(['a/1=good', 'a/10=new', 'a/2=newer', ...ALL.slice(2)]);
    await output(bare('restore a/typo --to=context:prod'), 1);
  });

  it('all that a script has deleted comes back', async () => {
    const { run, change, contents } = await start();
    await change(...KEYS);
    await output(run('undelete a/'));
    expect(await contents()).toEqual(ALL);
  });

  it('so does what it has deleted on a busy cluster, and by directories', async () => {
    const { cluster, untimed, change, contents } = await start();
    await change('a/x/1=1', 'a/x/2=2');
    await cluster.client.kv.deleteRange(prefixRange('a/x/'));
    for (const key of KEYS) {
      await Promise.all(Array.from({ length: 260 }, () => change('b=other')));
      await change(key);
    }
    await output(untimed('undelete a/'));
    expect(await contents()).toEqual([...ALL, 'a/x/1=1', 'a/x/2=2']);
  });

  /** `all` stands for the deletion of the prefix by one request. */
  async function after(steps: string) {
    const site = await start();
    for (const step of steps.split(' ')) {
      if (step === 'all') await site.cluster.client.kv.deleteRange(prefixRange('a/'));
      else if (step === 'compact') await site.cluster.compact();
      else await site.change(step);
    }
    return site;
  }

  describe.each([
    ['a write in the middle of the deletions', 'a/1 a/4=other a/4=good a/3 b=other a/2 a/4', 1],
    ['a deletion before that of the prefix', 'a/1 all', 1],
    ['a compaction in the middle of the deletions', 'a/1 a/2 compact a/3 a/4', 2],
    ['a compaction and a write', 'a/1 a/2 compact a/4=other a/4=good a/3 a/4', 2],
    ['a second deletion of a prefix that was partly back', 'all a/3=good a/4=good all', 2],
  ])('%s leaves the choice', (_, steps, earlier) => {
    it.each(['only', 'all'])('to restore %s', async (choice) => {
      const { run, bare, contents } = await after(steps);
      const { exitCode, stderr } = await run('undelete a/');
      expect([exitCode, await contents()], stderr).toEqual([128, []]);
      await output(bare(lineFor(`restore ${choice}`, stderr).replace('etcdkit ', '')));
      expect(await contents()).toEqual(ALL.slice(choice === 'all' ? 0 : earlier));
    });
  });

  it.each([
    [
      'an old deletion, a write, and the deletion of the prefix',
      'a/1 a/4=other a/4=good all',
      ALL.slice(1),
    ],
    ['an old deletion whose key is back', 'a/1 a/1=good a/1 a/2', ALL],
    ['a compaction before all deletions', 'b=1 compact a/1 a/2', ALL],
  ])('%s leave no doubt', async (_, steps, restored) => {
    const { run, contents } = await after(steps);
    await output(run('undelete a/'));
    expect(await contents()).toEqual(restored);
  });

  describe.each([
    ['a changed key', 'a/1=newer all', ['a/1=newer', ...ALL.slice(1)]],
    ['a new key', 'a/5=new all', [...ALL, 'a/5=new']],
    ['a new key that is deleted last', 'a/5=new a/1 a/2 a/3 a/4 a/5', [...ALL, 'a/5=new']],
  ])('--from does not pass over %s that the cluster knows', (_, steps, later) => {
    it.each([
      ['the keys as', '', later],
      ['the older', ' --overwrite', ALL],
    ])('and its line restores %s', async (choice, flag, restored) => {
      const { backups, untimed, bare, contents } = await after(steps);
      const { exitCode, stderr } = await untimed(`undelete a/ --from=${backups}${flag}`);
      expect([exitCode, await contents()], stderr).toEqual([128, []]);
      await output(bare(lineFor(`restore ${choice}`, stderr).replace('etcdkit ', '')));
      expect(await contents()).toEqual(restored);
    });
  });

  it('the lines for the later values and for the rest bring back both', async () => {
    const { backups, untimed, bare, contents } = await after('a/1 compact a/2=newer all');
    const { stderr } = await untimed(`undelete a/ --from=${backups} --overwrite`);
    for (const purpose of ['restore the keys', 'add'])
      await output(bare(lineFor(purpose, stderr).replace('etcdkit ', '')));
    expect(await contents()).toEqual(ALL.with(1, 'a/2=newer'));
  });

  it.each(['ENDPOINT', 'context:prod'])('the later values are those of --to=%s', async (to) => {
    const { cluster, backups, bare, contents } = await after('a/1=newer all');
    const other = await server();
    await other.change('a/1=foreign', 'a/1');
    const target = to.replace('ENDPOINT', cluster.endpoints.replace('--endpoints=', ''));
    const line = `undelete a/ --from=${backups} --to=${target} --endpoints=${other.endpoint}`;
    await output(
      bare(lineFor('restore the keys', (await bare(line)).stderr).replace('etcdkit ', '')),
    );
    expect([await contents(), await other.contents()]).toEqual([ALL.with(0, 'a/1=newer'), []]);
  });

  it.each([
    ['no key has changed', 'all'],
    ['a key has changed back', 'a/1=other a/1=good all'],
    ['a temporary key has come and gone', 'a/tmp=1 a/tmp all'],
    ['the later values are compacted', 'a/1=newer all b=1 compact'],
  ])('--from is taken at its word if %s', async (_, steps) => {
    const { backups, untimed, contents } = await after(steps);
    for (const _ of ['first', 'repeated']) await output(untimed(`undelete a/ --from=${backups}`));
    expect(await contents()).toEqual(ALL);
  });

  it.each([
    ['a/1=bad', 0],
    ['a/new=bad', 0],
    ['a/1=bad', 3],
  ])('a revert of %s is not undone by its repetition after a compaction', async (bad, others) => {
    const { cluster, untimed, change, contents } = await start();
    const writes = Array.from({ length: others }, () => 'b=other');
    await change(bad, ...writes);
    const line = `revert ${bad.split('=')[0]} --yes`;
    await output(untimed(line));
    await change(...writes);
    await cluster.client.kv.compact({ revision: 6 + others });
    await output(untimed(line), 128);
    expect(await contents()).toEqual(ALL);
  });

  it.each([
    ['the first value of its key', 'compact a/4=bad'],
    ['a value that is older than the history', 'a/4=good b=1 b=2 compact a/4=bad'],
  ])('a first revert after a compaction returns to %s', async (_, steps) => {
    const { untimed, contents } = await after(steps);
    await output(untimed('revert a/4 --yes'));
    expect(await contents()).toEqual(ALL);
  });

  it.each([true, false])(
    'a series is called doubtful only if it begins with the history: %s',
    async (isCut) => {
      const { cluster, backups, untimed, change, contents } = await start();
      await change('a/1', 'a/2');
      await cluster.compact();
      await change(...(isCut ? [] : ['a/4=good', 'a/4=newer', 'a/4=good']), 'a/3', 'a/4');
      const { stderr } = await untimed('undelete a/');
      expect(stderr.includes('may have begun before revision 9'), stderr).toBe(isCut);
      await output(untimed(`undelete a/ --from=${backups}`));
      expect(await contents()).toEqual(ALL);
    },
  );

  it.each([
    ['a person', '', { ...PERSON, stdin: 'y\n' }, 0],
    ['a person who declines', '', { ...PERSON, stdin: 'n\n' }, 1],
    ['a script', '', {}, 7],
    ['a script with --yes', ' --yes', {}, 0],
    ['a script with --allow-incomplete', ' --allow-incomplete', {}, 0],
  ])('values from before a gap are called outdated to %s', async (_, flag, streams, code) => {
    const { cluster, run, change, contents } = await start();
    await change('a/1=newer', ...KEYS, 'b=1');
    await cluster.compact();
    const { exitCode, stderr } = await run(`undelete a/${flag}`, streams);
    expect(stderr).toMatch(/From the backup .* ago, at revision 5\.\n.*may be outdated/);
    expect([exitCode, await contents()], stderr).toEqual([code, code === 0 ? ALL : []]);
  });

  it('a revert of a change that only the backups have is not taken back by its repetition', async () => {
    const { cluster, backups, run, change, contents } = await start();
    await cluster.follow(backups, async (stored) => {
      await change('a/1=bad');
      await stored(await cluster.put('b', '1'));
      await cluster.client.kv.compact({ revision: 7 });
      await stored(await cluster.put('b', '2'));
    });
    await output(run('revert a/1 --yes'));
    await output(run('revert a/1 --yes'), 128);
    expect(await contents()).toEqual(ALL);
  });
});
