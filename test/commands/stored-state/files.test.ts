import { createHash } from 'node:crypto';
import { cp, readdir, readFile, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { create } from 'tar';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startEtcdProcess } from '../../support/etcd-process.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { flip, type MemberPlan, writeMember, zeroPage } from '../../tools/replay/written-member.js';
import { etcdkit } from './support.js';

/** The entries 11 to 16. */
const REQUESTS = [
  'user alice x',
  'grant 1',
  'put /a first 1',
  'user bobby x',
  'was first /b b',
  'user carol x',
];
const ALL = 'alice\nbobby\ncarol\n';
const member = (plan: MemberPlan = {}) => writeMember(REQUESTS, plan);
const users = (path: string, ...flags: string[]) => etcdkit('user list --from', path, ...flags);
const sure = (stdout: string) => ({ stdout, stderr: '', exitCode: 0 });
const saying = (text: string, exitCode: number) => ({
  stderr: expect.stringContaining(text),
  exitCode,
});

async function contents(path: string) {
  const entries = await readdir(path, { recursive: true, withFileTypes: true });
  const files = entries
    .filter((each) => each.isFile())
    .map((each) => join(each.parentPath, each.name));
  return Promise.all(
    files.map(async (file) => [
      file,
      createHash('sha256')
        .update(await readFile(file))
        .digest('hex'),
    ]),
  );
}

describe('members, leases, alarms and users with --from', () => {
  it('come from a purged member, its archive or its WAL directory', async () => {
    const { path, log } = await member({ applied: 12, logFrom: 12 });
    await create({ file: `${path}.tgz`, gzip: true, cwd: path }, ['member']);
    for (const source of [path, `${path}.tgz`, join(path, 'member'), dirname(log)])
      expect(await users(source), source).toEqual(sure(ALL));
    expect(await users(log)).toMatchObject(saying('name the data directory', 128));
  });

  it.each([
    ['simple', 'granted with TTL(600s), remaining(unknown), attached keys([/a])'],
    ['json', '"ttl":null,"granted-ttl":600'],
    ['jsonl', '"ttl":null'],
    ['yaml', 'ttl: null'],
    ['fields', '"TTL" : unknown'],
  ])('mark the remaining time with -w %s', async (format, text) => {
    const { path } = await member();
    expect((await etcdkit(`lease timetolive 1 --keys -w ${format} --from`, path)).stdout).toContain(
      text,
    );
  });

  it('fail for an uncommitted request only if it concerns the answer', async () => {
    const { path } = await member({ voters: 3, applied: 13, commit: 15 });
    const result = await users(path);
    expect(result).toMatchObject({ stdout: 'alice\nbobby\n', ...saying('may be uncommitted', 7) });
    const [, advice = ''] = /"etcdkit (.*)"/.exec(result.stderr) ?? [];
    expect((await etcdkit(advice)).stdout).toContain('carol');
    expect((await etcdkit('member list --from', path)).stderr).toBe('');
  });

  it('are incomplete only if the WAL is damaged where the database needs it', async () => {
    const [behind, current] = [await member({ applied: 12 }), await member({ applied: 15 })];
    for (const { log } of [behind, current]) await flip(log, 'first');
    expect(await users(behind.path)).toMatchObject({
      stdout: 'alice\n',
      ...saying('incomplete', 7),
    });
    expect(await etcdkit('user get carol --from', behind.path)).toMatchObject(
      saying('after entry 12', 1),
    );
    expect(await users(current.path)).toEqual(sure(ALL));
  });

  it.each([
    [{ applied: 11, logFrom: 14 }, 'after entry 11', 7],
    [{ logTo: 13 }, 'the WAL ends at entry 13', 7],
    [{ applied: 0, logFrom: 14 }, 'the database is missing', 1],
  ])('fail if database and WAL do not meet: %j', async (plan, text, exitCode) => {
    expect(await users((await member(plan)).path)).toMatchObject(saying(text, exitCode));
  });

  it('report a damaged database, and that of another cluster', async () => {
    const damaged = await member();
    await zeroPage(damaged.database, 'bobby');
    expect(await users(damaged.path)).toMatchObject(saying(damaged.database, 1));
    const { path, database } = await member({ id: 3, voters: 3 });
    await cp((await member()).database, database);
    expect(await users(path)).toMatchObject(saying('another cluster', 7));
    await cp((await member({ applied: 12 })).database, database);
    expect(await users(path)).toMatchObject(saying('another cluster', 7));
  });

  it('ask for a WAL that is elsewhere', async () => {
    const { path, log, database } = await member({ applied: 12 });
    expect(await users(database)).toEqual(sure('alice\n'));
    await rename(dirname(log), `${path}.log`);
    expect(await users(path)).toMatchObject({ stdout: 'alice\n', ...saying('--wal-dir', 7) });
    expect(await users(path, `--wal-dir=${path}.log`)).toEqual(sure(ALL));
  });

  it('refuse flags that would have no effect', async () => {
    const { path } = await member();
    for (const [result, text] of [
      [await users(path, '--rev=2'), '--rev needs a directory or bucket'],
      [await users(path, '--from=other'), '--from'],
      [await users(`${path}-typo`), `${path}-typo`],
      [await users(''), 'empty'],
      [await etcdkit('user list --time=1h'), '--time needs --from'],
      [await runLine('etcdctl', ['user', 'list', '--from', path]), 'unknown flag: --from'],
    ] as const) {
      expect(`${result.stderr}`).toContain(text);
      expect(result.exitCode).not.toBe(0);
    }
  });

  it('come from an endpoint, backups, a snapshot and a killed etcdkit, which stay unchanged', async () => {
    const root = await tempDir();
    const [data, backups, snapshot] = [
      join(root, 'data'),
      join(root, 'backups'),
      join(root, 's.db'),
    ];
    const server = await startEtcdProcess(data, ['--backend-batch-interval=1h']);
    onTestFinished(async () => void (await server.kill('SIGKILL')));
    for (const line of [
      'put a a',
      'user add alice:x',
      'put b b',
      `backup run --to ${backups}`,
      `snapshot save ${snapshot}`,
      'user add bobby:x',
    ])
      expect(await etcdkit(line, `--endpoints=${server.endpoint}`)).toMatchObject({ exitCode: 0 });
    const { stdout } = await etcdkit('member list -w json --from', server.endpoint);
    expect(stdout).toContain('peerURLs');
    await server.kill('SIGKILL');
    const before = await contents(root);

    for (const source of [data, backups])
      expect(await etcdkit('member list -w json --from', source)).toMatchObject({ stdout });
    expect(await users(data)).toEqual(sure('alice\nbobby\n'));
    expect(await users(snapshot)).toEqual(sure('alice\n'));
    expect(await etcdkit('lease list -w fields --from', snapshot)).toMatchObject(
      saying('unknown, and shown as 0', 0),
    );
    expect((await users(backups)).stderr).not.toContain('Warning');
    expect(await users(backups, '--rev=2')).toMatchObject(saying('different at revision 2', 7));
    expect(await etcdkit('lease list --rev=2 --from', backups)).toMatchObject(
      saying('without keys', 7),
    );
    expect(await contents(root)).toEqual(before);

    await flip(snapshot, 'alice');
    expect(await users(snapshot)).toMatchObject(saying('does not match its hash', 1));
  });

  it('leave unknown what backups lack of a lease at an earlier revision', async () => {
    const root = await tempDir();
    const server = await startEtcdProcess(join(root, 'data'), []);
    onTestFinished(async () => void (await server.kill('SIGKILL')));
    const send = async (line: string) =>
      (await etcdkit(line, `--endpoints=${server.endpoint}`)).stdout;
    const grant = async () => (await send('lease grant 900')).split(' ')[1];
    const [ended, kept, keyless] = [await grant(), await grant(), await grant()];
    const backups = join(root, 'backups');
    for (const line of [
      `put a a --lease=${ended}`,
      `put b b --lease=${kept}`,
      `lease revoke ${ended}`,
      `backup run --to ${backups}`,
    ])
      await send(line);
    const ask = (id?: string, flag = '--rev=3') =>
      etcdkit(`lease timetolive ${id} ${flag} --from`, backups);
    expect((await ask(ended)).stdout).toContain('TTL(unknown)');
    expect((await ask(kept)).stdout).toContain('TTL(900s)');
    expect(await ask(keyless)).toMatchObject({ stdout: '', ...saying('whether it existed', 1) });
    expect((await ask(ended, '--rev=4')).stdout).toContain('already expired');
  });
});
