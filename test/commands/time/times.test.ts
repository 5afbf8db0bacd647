import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startCluster, startEtcd } from '../../../src/testing.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { change, clientOf, server } from '../../tools/cluster/mirror/scene.js';
import { startBackedUp } from '../sources/support.js';
import { commandsFor, mark, output, recordsOf, type Truth, timed, widthOf } from './support.js';

describe('on an etcdkit member', () => {
  async function scene() {
    const etcd = await server();
    await etcd.change('a/1={"on":true,"n":1}', 'a/2=x');
    const first = await mark();
    await etcd.change('a/1={"on":false,"n":1}', 'a/2=x', 'a/3=new', 'a/3=newer');
    const second = await mark();
    await etcd.change('a/2', 'a/3');
    return { ...etcd, first, second, run: commandsFor(etcd.endpoint) };
  }

  it('history shows one line for each change of a period', async () => {
    const { run, first, second } = await scene();
    const text = await output(run(`history --since=${first} --until=${second}`));
    expect(
      text
        .replace(/^(\d{4}-.*\n|\d\d:\S+ {2})/gm, '')
        .split('\n')
        .slice(0, 5),
    ).toEqual([
      'revision 4  changed a/1  on: true -> false',
      'revision 6  created a/3',
      'revision 7  changed a/3  new -> newer',
      '4 changes up to revision 7',
      'folded, and shown by --all: puts of the same value (1)',
    ]);
    expect(await output(run('history --since=1h --all --limit=3'))).toMatch(
      /^\d{4}-.*\n.*revision 7 /,
    );
    expect(await output(run(`history a/2 --time=${first}`))).toMatch(
      /^revision 3: created, 1 byte, (at|between) \d{4}-.*\n.*\+x\n1 change up/,
    );
  });

  it('get, diff and undelete take times', async () => {
    const { run, first, second, contents } = await scene();
    expect(await output(run(`get a/3 --time=${second}`))).toBe('a/3\nnewer\n');
    expect(
      await output(
        run(`get a/ --prefix --keys-only --time=${second} --until=${second} --since=${first}`),
      ),
    ).toBe('a/1\n\na/2\n\na/3\n\n');
    expect(await output(run(`get a/ --prefix --since=${second}`))).toBe('');
    const period = `get a/ --prefix --time=${second} --since=${first} --limit=1`;
    expect(await output(run(`${period} --order=DESCEND`))).toBe('a/3\nnewer\n');
    expect(JSON.parse(await output(run(`${period} -w json`)))).toMatchObject({
      kvs: [{ key: btoa('a/1') }],
      count: 3,
      more: true,
    });
    expect(await output(run(`diff --since=${first} --until=${second} --summary`), 1)).toContain(
      '1 added, 0 removed, 1 changed',
    );
    expect(await output(run(`diff @${second} --summary`), 1)).toContain('0 added, 2 removed');
    expect((await run(`undelete a/ --time=${first}`)).stderr).toMatch(/^Taking revision 3 for /);
    await output(run(`undelete a/ --since=${first}`));
    expect(await contents()).toEqual(['a/1={"on":false,"n":1}', 'a/2=x', 'a/3=newer']);
  });

  it('a time that is compacted, in the future or no time gets a clear line', async () => {
    const { run, first, compact } = await scene();
    await compact();
    for (const line of [
      `get a/1 --time=${first}`,
      `revert a/ --since=${first}`,
      `history --until=${first}`,
    ]) {
      expect(await run(line)).toMatchObject({
        exitCode: 1,
        stdout: '',
        stderr: expect.stringContaining('are compacted'),
      });
    }
    expect((await run('history --since=1h')).stderr).toContain('the changes up to revision 9');
    expect((await run('history --since=2050-01-01T00:00Z')).stderr).toContain('is in the future');
    expect(await run('history --since=10')).toMatchObject({ exitCode: 128 });
    expect((await run('get a --time=1m', { program: 'etcdctl' })).stderr).toContain(
      'unknown flag: --time',
    );
  });

  it("an age is counted from the member's clock if that is off", async () => {
    const { run, etcd, change } = await scene();
    await etcd.clock.advance('40s');
    await change('a/4=late');
    const { stdout, stderr } = await run('history --since=39s');
    expect(stdout).toMatch(/revision 10 .*\n1 change /);
    expect(stderr).toMatch(/the clock of \S+ is \d+ s ahead of this machine's/);
  });
});

/** Whether a listing has each write with bounds that are hardly wider than the client saw it. */
function knowsAll(jsonl: string, writes: readonly Truth[]): boolean {
  const records = recordsOf(jsonl);
  const slowest = Math.max(...writes.map(({ sent, answered }) => answered - sent));
  return writes
    .map((write, index) => widthOf(records[index], write))
    .every((width) => width <= 1000 + slowest);
}

it('the times outlast a restart, and are in the directory and in the log alone', async () => {
  const directory = await tempDir();
  const etcd = await startEtcd({ storage: { directory: join(directory, 'data') } });
  onTestFinished(() => etcd.stop());
  const [client, run] = [clientOf(etcd), commandsFor(etcd.endpoint)];
  const writes: Truth[] = [];
  const marks: string[] = [];
  for (let count = 0; count < 6; count++) {
    marks.push(await mark());
    writes.push(await timed(() => client.put(`key-${count}`, '')));
  }
  await etcd.restart();
  expect(knowsAll(await output(run('history --fields -w=jsonl')), writes)).toBe(true);
  await etcd.stop();
  const log = join(directory, 'log');
  await cp(join(directory, 'data', 'member', 'wal'), log, { recursive: true });
  for (const source of [join(directory, 'data'), log]) {
    expect(knowsAll(await output(run(`history --fields -w=jsonl --from=${source}`)), writes)).toBe(
      true,
    );
    const entries = await output(run(`wal-grep ${source} --since=${marks[2]} --until=${marks[4]}`));
    expect(entries.match(/key-\d/g)).toEqual(['key-2', 'key-3']);
    const early = await output(run(`wal-grep ${source} --time=${marks[2]}`));
    expect(early.match(/key-\d/g)).toEqual(['key-0', 'key-1']);
    await output(run(`wal-grep ${source} --time=${marks[2]} --until=${marks[4]}`), 128);
  }
  // A directory of an earlier release has no record.
  await rm(join(directory, 'data', 'member', 'revision-times'));
  const old = await startEtcd({ storage: { directory: join(directory, 'data') } });
  onTestFinished(() => old.stop());
  const refused = await commandsFor(old.endpoint)(`get key-0 --time=${marks[3]}`);
  expect(refused).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('has no times') });
});

it.each([
  ['entries', []],
  ['a snapshot', ['--snapshot-count=2', '--snapshot-catchup-entries=1']],
])('a member that catches up by %s learns the times from the others', async (_, flags) => {
  const cluster = await startCluster({ flags });
  onTestFinished(() => cluster.stop());
  const [late, other] = cluster.members.filter((member) => member !== cluster.leader);
  if (late === undefined || other === undefined) throw new Error('there are too few members');
  await late.stop();
  const writes: Truth[] = [];
  for (let count = 0; count < 12; count++) {
    await mark();
    writes.push(await timed(() => change(clientOf(other), `key-${count}=`)));
  }
  await late.start();
  await until('it knows the times', async () =>
    knowsAll(await output(commandsFor(late.endpoint)('history --fields -w=jsonl')), writes),
  );
});

it('stored changes have times, also after the cluster has compacted them', async () => {
  const cluster = await startBackedUp();
  onTestFinished(() => cluster.stop());
  const backups = join(await tempDir(), 'backups');
  let since = '';
  const writes: Truth[] = [];
  await cluster.follow(backups, async (stored) => {
    await stored(await cluster.put('early', ''));
    since = await mark();
    writes.push(await timed(async () => stored(await cluster.put('late', 'value'))));
    // A deletion within the uncertainty of the time would be refused.
    await sleep(1500);
    await stored((await cluster.del('late')).header?.revision ?? 0);
  });
  const run = commandsFor(cluster.endpoints.replace('--endpoints=', ''));
  const records = recordsOf(
    await output(run(`history --since=${since} --from=${backups} -w=jsonl`)),
  );
  expect(records.map(({ key }) => key)).toEqual(['late', 'late']);
  expect(widthOf(records[0], writes[0] as Truth)).toBeLessThan(Infinity);
  await cluster.compact();
  await output(run(`undelete late --since=${since} --from=${backups}`));
  expect(await output(run('get late'))).toBe('late\nvalue\n');
});
