import { cp, readdir, rename, rm, truncate, utimes, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { create } from 'tar';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { errnoError } from '../../../src/base/platform/errno.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { openSource, planRestore } from '../../../src/tools.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { tempDir } from '../../support/temp-dir.js';
import {
  flip,
  type WrittenMember,
  writeMember,
  zeroPage,
} from '../../tools/replay/written-member.js';
import { startMember } from '../past/support.js';
import { etcdkit } from '../stored-state/support.js';
import { movableClock } from '../time/support.js';

const NO_WAL = 'has no WAL that can be read';
const WRITES = ['put /mode first', 'put /other x', 'put /mode second'];

/** A crashed member whose database has the revisions 2 and 3. Its WAL, elsewhere, has 4. */
async function splitMember(writes = WRITES, applied = 12) {
  const { path, log, database } = await writeMember(writes, { applied });
  const wal = `${path}-wal`;
  await rename(dirname(log), wal);
  return { path, wal, database };
}

/** Root may open every file, so the refusal is staged. */
function forbid(file: string): void {
  const { open } = nodeFs;
  const spy = vi.spyOn(nodeFs, 'open').mockImplementation(async (path, options) => {
    if (path === file) throw errnoError('EACCES', 'open', path);
    return open.call(nodeFs, path, options);
  });
  onTestFinished(() => spy.mockRestore());
}

async function target() {
  const { client, endpoints } = await startMember();
  const run = (line: string) => etcdkit(line, endpoints, ...PATIENT_FLAGS);
  const value = async (key: string) => (await client.kv.range({ key })).kvs[0]?.value.toString();
  return { run, value, endpoint: endpoints.replace('--endpoints=', '') };
}

describe('a data directory without its WAL', () => {
  it.each(['get /mode', 'ls', 'grep first', 'history /mode', 'holders', 'top', 'member list'])(
    'is read by "%s" with the exit code 7, whose advice removes it',
    async (line) => {
      const { path, wal } = await splitMember();
      const { stderr, exitCode } = await etcdkit(`${line} --from=${path}`);
      expect([stderr.split(NO_WAL).length - 1, exitCode], stderr).toEqual([1, 7]);
      expect(stderr).toContain('--wal-dir');
      const advised = await etcdkit(`${line} --from=${path} --wal-dir=${wal}`);
      expect(advised.stderr).not.toMatch(/WAL|Error/);
    },
  );

  it.each(['hashkv', 'snapshot status'])('fails "%s", whose advice mends it', async (line) => {
    const { path, wal } = await splitMember();
    const { stderr, exitCode } = await etcdkit(line, path);
    expect([stderr, exitCode]).toEqual([expect.stringContaining(NO_WAL), 7]);
    const advice = /"etcdkit (salvage .*)"/.exec(stderr)?.[1] ?? '';
    await etcdkit(advice.replace('WAL_DIR', wal).replace('NEW.db', `${path}.db`));
    const answer = { stdout: expect.stringContaining(', 4, '), exitCode: 0 };
    expect(await etcdkit(line, `${path}.db`)).toMatchObject(answer);
  });

  it('is refused by "exec --seed", which says nothing of a whole directory', async () => {
    const seeded = async ({ path }: { path: string }) =>
      etcdkit(`exec --seed=${path} --`, process.execPath, '--eval=0');
    const stderr = expect.stringContaining(NO_WAL);
    expect(await seeded(await splitMember())).toMatchObject({ stderr, exitCode: 7 });
    expect(await seeded(await writeMember(WRITES))).toMatchObject({ stderr: '', exitCode: 0 });
  });

  it('is no doubt for a revision that the database has, and explains a later one', async () => {
    const { path } = await splitMember();
    expect(await etcdkit(`get /mode --rev=3 --from=${path}`)).toMatchObject({ stderr: '' });
    expect((await etcdkit(`get /mode --rev=4 --from=${path}`)).stderr).toContain(NO_WAL);
    expect((await etcdkit(`diff --rev=2 --to=3 --from=${path}`)).stderr).toBe('');
    expect((await etcdkit(`diff --rev=3 --to=${path} --from=${path}`)).stderr).toContain(NO_WAL);
  });

  it('is no doubt beside a source that goes further', async () => {
    const { path } = await splitMember();
    const [earlier, later] = [await writeMember(WRITES.slice(0, 1)), await writeMember(WRITES)];
    const beside = (other: string) => etcdkit(`get /mode --from=${path} --from=${other}`);
    expect(await beside(later.path)).toMatchObject({ stdout: '/mode\nsecond\n', stderr: '' });
    expect((await beside(earlier.path)).stderr).toContain(NO_WAL);
  });

  it('is named beside a later source, if revisions between the two are missing', async () => {
    const { path } = await splitMember();
    const later = await writeMember([...WRITES, 'put /mode third', 'compact 5'], { logFrom: 15 });
    const { stderr } = await etcdkit(`history /mode --from=${path} --from=${later.path}`);
    expect(stderr).toContain(NO_WAL);
  });

  it('is no doubt while its member runs, or for a copy of the database', async () => {
    const home = await tempDir();
    const member = await startMember(join(home, 'm'), [`--wal-dir=${join(home, 'wal')}`]);
    await member.put('/a', 'b');
    expect((await etcdkit(`get /a --from=${join(home, 'm')}`)).stderr).toBe('');
    await cp((await splitMember()).database, join(home, 'copy.db'));
    expect((await etcdkit(`get /a --from=${join(home, 'copy.db')}`)).stderr).toBe('');
  });

  it('has the times that an etcdkit member has recorded', async () => {
    const home = await tempDir();
    const member = await startMember(join(home, 'm'), [`--wal-dir=${join(home, 'wal')}`]);
    await member.put('/a', 'b');
    await member.stop();
    const { stdout } = await etcdkit(`history /a --since=1h -w=jsonl --from=${join(home, 'm')}`);
    expect(stdout).toContain('time_not_before');
  });

  it('does not let history claim that nothing has changed', async () => {
    const { path } = await splitMember([...WRITES, 'put /new x']);
    const { stdout, stderr } = await etcdkit(`history /new --from=${path}`);
    expect(stdout + stderr).toContain('no change is known');
  });
});

describe.each([
  ['undelete /mode', '/mode'],
  ['cp /mode /copy', '/copy'],
])('%s from a database that may be out of date', (line, key) => {
  it('writes nothing, and both ways that it names work', async () => {
    const { path, wal } = await splitMember();
    const { run, value } = await target();
    const refused = await run(`${line} --from=${path}`);
    expect([refused.exitCode, await value(key)]).toEqual([7, undefined]);
    expect(refused.stderr.split(NO_WAL)).toHaveLength(2);
    await run(`${line} --from=${path} --wal-dir=${wal}`);
    expect(await value(key)).toBe('second');
    await run(`del ${key}`);
    const accepted = await run(`${line} --from=${path} ${/--rev \d+/.exec(refused.stderr)}`);
    expect([accepted.exitCode, await value(key)], accepted.stderr).toEqual([0, 'first']);
  });

  it('takes the database if the user has named the file itself', async () => {
    const { path, database } = await splitMember();
    const { run, value } = await target();
    expect((await run(`${line} --from=${path}`)).stderr).toContain('its file in member/snap');
    const { stderr, exitCode } = await run(`${line} --from=${database}`);
    expect([exitCode, await value(key)], stderr).toEqual([0, 'first']);
  });
});

describe('a time in a database that may be out of date', () => {
  /** Like {@link splitMember}, with times. The database lacks the last two of the changes. */
  async function timedMember() {
    const pass = movableClock();
    const home = await tempDir();
    const [path, wal] = [join(home, 'm'), join(home, 'wal')];
    const database = join(path, 'member', 'snap', 'db.lmdb');
    const times: string[] = [];
    const run = async (...lines: string[]) => {
      const { endpoints, stop } = await startMember(path, [`--wal-dir=${wal}`]);
      for (const line of lines) {
        await etcdkit(line, endpoints, ...PATIENT_FLAGS);
        await pass(60_000);
        times.push(new Date(nodeClock.wallMillis()).toISOString());
        await pass(60_000);
      }
      await stop();
    };
    await run('put /mode first', 'del /mode', 'put /mode second');
    await cp(database, join(home, 'earlier'));
    await run('put /mode third', 'del /mode');
    await cp(join(home, 'earlier'), database);
    // `@3` stands for a time between the revisions 3 and 4.
    const lineOf = (words: string) =>
      `${words.replace(/@(\d)/g, (_, revision) => `${times[revision - 2]}`)} --from=${path}`;
    return { lineOf, wal };
  }

  it.each([
    ['undelete /mode --time=@5', '/mode'],
    ['undelete /mode --since=@2', '/mode'],
    ['undelete /mode --since=@2 --until=@6', '/mode'],
    ['cp /mode /copy --time=@5', '/copy'],
  ])('writes nothing if it reaches past the last change: %s', async (words, key) => {
    const { lineOf, wal } = await timedMember();
    const line = lineOf(words);
    const { run, value } = await target();
    const refused = await run(line);
    expect([refused.exitCode, await value(key)], refused.stderr).toEqual([7, undefined]);
    expect(refused.stderr).toContain('--rev 4, without a time');
    await run(`${line} --wal-dir=${wal}`);
    expect(await value(key)).toBe('third');
  });

  it.each([
    ['undelete /mode --time=@2', '/mode'],
    ['undelete /mode --since=@2 --until=@3', '/mode'],
    ['cp /mode /copy --time=@2', '/copy'],
  ])('is taken if the database has a later change: %s', async (words, key) => {
    const { lineOf } = await timedMember();
    const { run, value } = await target();
    const { exitCode, stderr } = await run(lineOf(words));
    expect([exitCode, await value(key)], stderr).toEqual([0, 'first']);
  });
});

it('an estimated time is refused if it may lie past the last change, and taken otherwise', async () => {
  const at = (second: number) => `2026-01-15T12:00:${second}Z`;
  const renew = (second: number) => {
    const spec = { holderIdentity: 'cp1', renewTime: at(second).replace('Z', '.000000Z') };
    const lease = jsonObject('coordination.k8s.io/v1', 'Lease', { spec });
    return `put /registry/leases/kube-system/kube-scheduler ${lease}`;
  };
  const stored = ['put /mode first', ...[10, 15, 20, 25].map(renew), 'put /other x'];
  const { path } = await splitMember([...stored, 'put /mode second', renew(30)], 16);
  const { run, value } = await target();
  for (const flags of [`--time=${at(35)}`, `--since=${at(17)} --until=${at(35)}`]) {
    const { stderr, exitCode } = await run(`undelete /mode ${flags} --from=${path}`);
    expect([stderr, exitCode]).toEqual([expect.stringContaining('nothing was written'), 7]);
  }
  await run(`undelete /mode --time=${at(17)} --from=${path}`);
  expect(await value('/mode')).toBe('first');
});

describe('a running member whose database is no longer written', () => {
  /** The member acknowledges `second`, and keeps it from its database as a hung one does. */
  async function hungMember(idleSeconds: number) {
    const path = await tempDir();
    const earlier = await startMember(path);
    await earlier.put('/mode', 'first');
    await earlier.stop();
    const member = await startMember(path, ['--backend-batch-interval=1h']);
    await member.put('/mode', 'second');
    const database = join(path, 'member', 'snap', 'db.lmdb');
    const now = Date.now();
    await utimes(database, now / 1000, now / 1000 - idleSeconds);
    const clock = vi.spyOn(nodeClock, 'wallMillis').mockReturnValue(now);
    onTestFinished(() => clock.mockRestore());
    return { path, database, member };
  }

  it('is read with the changes in its WAL', async () => {
    const { path } = await hungMember(5);
    const { run, value } = await target();
    expect(await run(`cp /mode /copy --from=${path}`)).toMatchObject({ exitCode: 0 });
    expect(await value('/copy')).toBe('second');
  });

  it('is read as it is, if that began within the last second', async () => {
    const { path } = await hungMember(0.5);
    const answer = { stdout: '/mode\nfirst\n', stderr: '' };
    expect(await etcdkit(`get /mode --from=${path}`)).toMatchObject(answer);
  });

  it('is hashed with the changes in its WAL, unless its file is named', async () => {
    const { path, database } = await hungMember(5);
    const at = (revision: number) => ({
      stdout: expect.stringContaining(`, ${revision}, `),
      stderr: '',
    });
    expect(await etcdkit('hashkv', path)).toMatchObject(at(3));
    expect(await etcdkit('hashkv', database)).toMatchObject(at(2));
    const stored = { stdout: '/mode\nfirst\n', stderr: '', exitCode: 0 };
    expect(await etcdkit(`get /mode --from=${database}`)).toEqual(stored);
  });

  it('is not copied from, if its WAL is damaged', async () => {
    const { path, member } = await hungMember(5);
    await member.put('/last', 'x');
    const wal = join(path, 'member', 'wal');
    await flip(
      join(wal, `${(await readdir(wal)).find((name) => name.endsWith('.wal'))}`),
      'second',
    );
    const { run, value } = await target();
    const stderr = expect.stringContaining('damaged or incomplete');
    expect(await run(`cp /mode /copy --from=${path}`)).toMatchObject({ stderr, exitCode: 7 });
    expect(await value('/copy')).toBeUndefined();
  });

  it('is no doubt if its WAL shows that it is only idle', async () => {
    for (const flags of [[], [`--wal-dir=${await tempDir()}`]]) {
      const path = await tempDir();
      const earlier = await startMember(path, flags);
      await earlier.put('/mode', 'first');
      await earlier.stop();
      await startMember(path, [...flags, '--backend-batch-interval=1h']);
      await utimes(join(path, 'member', 'snap', 'db.lmdb'), 0, 0);
      expect(await etcdkit(`get /mode --from=${path}`, ...flags)).toMatchObject({ stderr: '' });
      expect((await etcdkit('hashkv', path)).exitCode).toBe(flags.length === 0 ? 0 : 7);
    }
  });

  function beforeCopy(action: (path: string) => Promise<unknown>): void {
    const { open } = nodeFs;
    const spy = vi.spyOn(nodeFs, 'open').mockImplementation(async (path, options) => {
      if (path.includes('caught-up')) {
        spy.mockRestore();
        await action(path);
      }
      return open.call(nodeFs, path, options);
    });
    onTestFinished(() => spy.mockRestore());
  }

  it('gets a warning instead, if there is no room for a copy', async () => {
    const { path } = await hungMember(5);
    beforeCopy((copy) => Promise.reject(errnoError('ENOSPC', 'open', copy)));
    expect(await etcdkit(`get /mode --from=${path}`)).toMatchObject({
      stdout: '/mode\nfirst\n',
      stderr: expect.stringContaining('lacks later changes'),
    });
  });

  it('is read as it is, if it goes on meanwhile', async () => {
    const { path, member } = await hungMember(5);
    // A stop commits what the member holds back.
    beforeCopy(() => member.put('/mode', 'third').then(() => member.stop()));
    const answer = { stdout: '/mode\nthird\n', stderr: '' };
    expect(await etcdkit(`get /mode --from=${path}`)).toMatchObject(answer);
  });
});

it("backup restore warns of a member's database, and not of a copy", async () => {
  const { database } = await splitMember();
  const copy = join(await tempDir(), 'copy.db');
  await cp(database, copy);
  const { run, endpoint } = await target();
  const toFiles = async () => `--skip-hash-check --data-dir=${join(await tempDir(), 'new')}`;
  for (const flags of [toFiles, async () => `--to=${endpoint} --prefix=/ --dry-run`]) {
    const restored = await run(`backup restore ${database} ${await flags()}`);
    expect([restored.stderr.split(NO_WAL).length - 1, restored.exitCode]).toEqual([1, 0]);
    expect((await run(`backup restore ${copy} ${await flags()}`)).stderr).not.toContain('WAL');
  }
});

it('the exported restore refuses a directory without its WAL, unless it is given a revision', async () => {
  const { path } = await splitMember();
  const cluster = await openSource((await target()).endpoint);
  const [alone, chosen] = [await openSource(path), await openSource(path, { revision: 3 })];
  try {
    await expect(planRestore(alone, cluster)).rejects.toThrow(NO_WAL);
    expect(await planRestore(chosen, cluster)).toEqual({ revision: 1 });
  } finally {
    for (const source of [cluster, alone, chosen]) await source.close();
  }
});

describe.each<[string, (member: WrittenMember) => Promise<unknown>, string]>([
  ['is cut off', ({ log }) => truncate(log, 200), 'before its database'],
  ['is empty', ({ log }) => truncate(log, 0), 'before its database'],
  ['has only zeros', ({ log }) => writeFile(log, Buffer.alloc(4096)), 'before its database'],
  ['is damaged', ({ log }) => flip(log, 'second'), 'damaged or incomplete after entry 12'],
  ['is closed to this user', async ({ log }) => forbid(log), 'EACCES'],
  [
    "is another member's",
    async ({ log }) =>
      cp((await writeMember(WRITES.with(2, 'put /mode third'), { id: 9 })).log, log),
    'does not list',
  ],
])('a data directory whose WAL %s', (_, spoil, words) => {
  it('is read with the exit code 7, and is neither restored nor copied', async () => {
    const member = await writeMember([...WRITES, 'put /last x'], { applied: 12 });
    await spoil(member);
    const stderr = expect.stringContaining(words);
    const from = `--from=${member.path}`;
    expect(await etcdkit(`get /mode ${from}`)).toEqual({
      stdout: '/mode\nfirst\n',
      stderr,
      exitCode: 7,
    });
    expect(await etcdkit(`hashkv ${from}`)).toMatchObject({ stderr, exitCode: 7 });
    const restored = await etcdkit(
      `snapshot restore ${member.path} --skip-hash-check --data-dir=${member.path}.new`,
    );
    expect(restored).toMatchObject({ stderr, exitCode: 7 });
    const { run, value } = await target();
    expect(await run(`undelete /mode ${from}`)).toMatchObject({ stderr, exitCode: 7 });
    expect(await value('/mode')).toBeUndefined();
  });
});

it('a member that its database does not list yet is read with its WAL', async () => {
  const { path, database } = await writeMember(WRITES, { id: 2, voters: 2, applied: 0 });
  await cp((await writeMember(WRITES, { applied: 1 })).database, database);
  const { stdout, stderr } = await etcdkit(`get /mode --from=${path}`);
  expect([stdout, stderr]).toEqual(['/mode\nsecond\n', '']);
});

it('messages about an archive name the archive', async () => {
  const { path, database, log } = await writeMember([...WRITES, 'put /last x'], { applied: 12 });
  await flip(log, 'second');
  const archive = `${path}.tgz`;
  await create({ file: archive, gzip: true, cwd: path }, ['member']);
  const restored = await etcdkit(
    `snapshot restore ${archive} --skip-hash-check --data-dir=${path}.new`,
  );
  expect(restored.stderr).toContain(`etcdkit salvage ${archive} `);
  await zeroPage(database, 'first');
  await create({ file: archive, gzip: true, cwd: path }, ['member']);
  expect((await etcdkit(`ls --from=${archive}`)).stderr).toContain(
    `${archive}/member/snap/db is damaged`,
  );
});

it('a value that a purged WAL leaves in doubt is neither shown nor copied', async () => {
  const older = ['put /old x', 'put /gone x'];
  const doubtful = ['put /key bad', 'either /old /key good'];
  const { path } = await writeMember(
    [...older, ...doubtful, 'put /key last', 'put /old y', 'compact 7'],
    { logFrom: 13 },
  );
  const { run, value } = await target();
  for (const line of ['get /key', 'cp /key /key', 'undelete /key --exact']) {
    const { stderr } = await run(`${line} --rev=5 --from=${path}`);
    expect(stderr, line).toContain('does not show what /key was');
  }
  expect(await value('/key')).toBeUndefined();
  const { stdout } = await etcdkit(`history /key --start-rev=6 -w=jsonl --from=${path}`);
  expect([stdout.includes('last'), stdout.includes('bad')]).toEqual([true, false]);
});

it('a value that a purged WAL proves is shown, although an old lease has ended with unknown keys', async () => {
  const older = ['grant 1', 'put /event x 1'];
  const logged = [
    'put /key first',
    'put /key second',
    'put /kept x',
    'revoke 1',
    'put /key last',
    'compact 7',
  ];
  const { path } = await writeMember([...older, ...logged], { logFrom: 13 });
  const { stdout } = await etcdkit(`history / --prefix --start-rev=4 -w=jsonl --from=${path}`);
  expect(stdout).toContain('"prev_value":"first"');
});

describe('diff --wal-dir', () => {
  it('belongs to the data directory, on either side', async () => {
    const { path, wal, database } = await splitMember();
    const copy = join(await tempDir(), 'copy.db');
    await cp(database, copy);
    for (const sides of [`--from=${copy} --to=${path}`, `--from=${path} --to=${copy}`]) {
      const { stdout, stderr, exitCode } = await etcdkit(`diff ${sides} --wal-dir=${wal}`);
      expect([stdout, stderr, exitCode]).toEqual([expect.stringContaining('second'), '', 1]);
    }
  });

  it('finds its directory under another spelling of the path', async () => {
    const [one, other] = [await splitMember(), await writeMember(WRITES)];
    const sides = `diff --from=${one.path}/ --to=${other.path}`;
    const found = await etcdkit(`${sides} --wal-dir=${relative('.', one.path)}=${one.wal}`);
    expect(found).toEqual({ stdout: '', stderr: '', exitCode: 0 });
  });

  it('is never applied to another member', async () => {
    const [one, other] = [
      await splitMember(),
      await splitMember(WRITES.with(2, 'put /mode third')),
    ];
    const sides = `diff --from=${one.path} --to=${other.path} --wal-dir=${one.wal}`;
    expect(await etcdkit(sides)).toMatchObject({ exitCode: 128, stdout: '' });
    const { stdout } = await etcdkit(`${sides} --wal-dir=${other.wal}`);
    expect(stdout).toMatch(/-second\n\+third/);
    const joined = `diff --from=${one.path} --from=${other.path} --to=2 --wal-dir=${one.path}=${one.wal}`;
    expect((await etcdkit(joined)).stderr).toContain('only one data directory');
  });
});

describe('history of a data directory, without a start', () => {
  const revisionsOf = async (line: string) => {
    const { stdout, stderr, exitCode } = await etcdkit(`history ${line} --summary`);
    const revisions = [...stdout.matchAll(/^revision (\d+)/gm)].map(([, at]) => Number(at));
    return { revisions, exitCode, said: stdout + stderr };
  };
  /** The WAL begins after the grant of a lease, and cannot tell what the end of that has deleted. */
  const purged = (...writes: string[]) =>
    writeMember(['put /quiet x', 'grant 7', 'put /lock x 7', ...writes], { logFrom: 14 });

  it.each(['/db', '/d --prefix'])('has what only the WAL has of %s', async (keys) => {
    const { path } = await writeMember(['put /db x', 'del /db', 'put /other x', 'compact 4']);
    const found = await revisionsOf(`${keys} --from=${path}`);
    expect(found).toMatchObject({ revisions: [2, 3], exitCode: 0 });
  });

  it.each([
    ['/db', [5, 6]],
    ['/d --prefix', [5, 6]],
    ['/quiet', [2]],
    ['/q --prefix', []],
  ])('succeeds for %s, although the WAL is purged', async (keys, revisions) => {
    const { path } = await purged('revoke 7', 'put /db x', 'put /db y', 'compact 6');
    expect(await revisionsOf(`${keys} --from=${path}`)).toMatchObject({ revisions, exitCode: 0 });
  });

  // As after a restore, the WAL begins after revision 3, which has written /h.
  it.each([
    ['/h', 'put /h newer', [4], 4],
    ['/h', 'put /other x', [3], 3],
    ['/ --prefix', 'put /other x', [4, 5], 4],
  ])('of %s is complete from the revision that it names, after "%s"', async (...row) => {
    const [keys, write, revisions, first] = row;
    const requests = ['put /h old', 'put /h new', write, 'compact 4', 'put /last x'];
    const { path } = await writeMember(requests, { logFrom: 13 });
    const from = (start: number) => revisionsOf(`${keys} --from=${path} --start-rev=${start}`);
    const said = expect.stringContaining(`those before revision ${first} are compacted`);
    expect(await revisionsOf(`${keys} --from=${path}`)).toEqual({ revisions, said, exitCode: 0 });
    expect(await from(first)).toMatchObject({ revisions, exitCode: 0 });
    expect(await from(first - 1)).toMatchObject({ revisions, exitCode: 7 });
  });

  it('keeps a value of the database, whatever the WAL leaves in doubt', async () => {
    const { path } = await purged(
      'was x /lock y',
      'revoke 7',
      'put /db x',
      'put /db y',
      'compact 6',
    );
    expect(await revisionsOf(`/quiet --from=${path}`)).toMatchObject({ revisions: [2] });
  });

  it.each([
    ['may have ended with its lease', ['revoke 7']],
    ['has a request of unknown outcome', ['delif 3 /lock', 'was x /quiet y']],
  ])('does not say "no changes" of a key that %s', async (_, writes) => {
    const { path } = await purged(...writes, 'put /db x', 'put /db y', 'compact 6');
    const { exitCode, said } = await revisionsOf(`/lock --from=${path}`);
    expect([exitCode, said]).toEqual([7, expect.stringMatching(/^no change is known.*wal grep/s)]);
  });
});

describe('grep --history of a data directory', () => {
  const LEAK = [
    'put /old x',
    'put /old y',
    'put /key leaked',
    'put /key other',
    'put /old z',
    'compact 6',
  ];

  it('finds in a purged WAL what was compacted, and says that the rest is lost', async () => {
    const { path } = await writeMember(LEAK, { logFrom: 12 });
    const found = await etcdkit(`grep --history leaked --from=${path}`);
    expect([found.stdout, found.exitCode]).toEqual(['/key@4: leaked\n', 7]);
    expect(found.stderr).toContain('the log begins after');
    expect((await etcdkit(`grep --history absent --from=${path}`)).exitCode).toBe(7);
  });

  it('names the command that finds the requests whose outcome is unknown', async () => {
    const unclear = [
      'put /key x',
      'put /a x',
      'was x /key leaked',
      'was y /a z',
      ...LEAK.slice(3, 5),
      'compact 6',
    ];
    const { path } = await writeMember(unclear, { logFrom: 13 });
    const { stdout, stderr } = await etcdkit(`grep --history leaked --from=${path}`);
    expect([stdout, stderr]).toEqual(['', expect.stringContaining('"wal grep --value"')]);
    expect((await etcdkit(`wal grep --value=leaked --from=${path}`)).stdout).toContain('/key');
  });

  it('searches the database and says so, if the disk has no room for the versions of the WAL', async () => {
    const large = Array.from({ length: 300 }, () => `put /large ${'x'.repeat(50_000)}`);
    const { path } = await writeMember([...LEAK, ...large, 'compact 306']);
    // Only the reserve is free, of which the index of the database may take a little.
    const space = { freeBytes: 100_000_000, totalBytes: 1e12 };
    vi.spyOn(nodeFs, 'diskSpace').mockResolvedValue(space);
    vi.spyOn(nodeFs, 'diskSpaceSync').mockReturnValue(space);
    onTestFinished(() => void vi.restoreAllMocks());
    expect(await etcdkit(`grep --history other --from=${path}`)).toEqual({
      stdout: '/key@5: other\n',
      stderr: expect.stringContaining('the WAL may have compacted changes, but is not read'),
      exitCode: 7,
    });
  });

  it('searches the database and says so, if the WAL is damaged or gone', async () => {
    const { path, log } = await writeMember(LEAK);
    await flip(log, 'leaked');
    const search = () => etcdkit(`grep --history other --from=${path}`);
    const expected = {
      stdout: '/key@5: other\n',
      stderr: expect.stringMatching(/wal|WAL/),
      exitCode: 7,
    };
    expect(await search()).toEqual(expected);
    await rm(log);
    expect(await search()).toEqual(expected);
  });
});
