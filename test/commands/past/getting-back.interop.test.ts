import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { change, contentsOf } from '../../tools/cluster/mirror/scene.js';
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

  it('without times, a series begins after the last write', async () => {
    const { untimed, change, contents } = await start();
    await change('a/1', 'a/5=new', 'a/3', 'b=other', 'a/2', 'a/4');
    const { exitCode, stderr } = await untimed('undelete a/');
    expect([exitCode, await contents()]).toEqual([0, [...ALL.slice(1), 'a/5=new']]);
    expect(stderr).toContain('Deleted earlier, and not restored: 1 key (a/1)');
  });

  it('the deletion of a whole prefix is an event of its own', async () => {
    const { cluster, untimed, change, contents } = await start();
    await change('a/1');
    await cluster.client.kv.deleteRange({ key: 'a/', rangeEnd: 'a0' });
    await output(untimed('undelete a/'));
    expect(await contents()).toEqual(ALL.slice(1));
  });

  it('deletions that a compaction has cut off from a series are named', async () => {
    const { cluster, run, change, contents } = await start();
    await change('a/1', 'a/2');
    await cluster.compact();
    await change('a/3', 'a/4');
    const { stderr } = await run('undelete a/');
    const [, flag] = /not restored: 2 keys .*\n(--rev \d+)/.exec(stderr) ?? [];
    await output(run(`undelete a/ ${flag}`));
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
