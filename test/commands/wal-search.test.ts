import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { operation } from '../../src/client/transactions.js';
import DumpLogs from '../../src/commands/dump-logs.js';
import WalGrep from '../../src/commands/wal/grep.js';
import WalStat from '../../src/commands/wal/stat.js';
import type { TestEtcd } from '../../src/testing.js';
import { describeReleases } from '../support/describe-releases.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runCommand } from '../support/run-command.js';
import { startEtcd } from '../support/start-etcd.js';
import { tempDir } from '../support/temp-dir.js';

const bytes = (text: string) => Buffer.from(text);

describe('the log of a running member', () => {
  let etcd: TestEtcd;
  let directory = '';

  beforeAll(async () => {
    etcd = await startEtcd({ storage: 'disk' });
    directory = etcd.dataDirectory ?? '';
    const { kv, auth, close } = clientOf();
    await kv.put({ key: bytes('a/x/1'), value: bytes('one') });
    await kv.put({ key: bytes('b/\u001b1'), value: Buffer.alloc(1000) });
    await kv.deleteRange({ key: bytes('a/'), rangeEnd: bytes('a0') });
    await kv.txn({
      success: [
        {
          request: {
            $case: 'requestPut',
            value: {
              key: bytes('a/x/2'),
              value: bytes('two'),
              lease: 0n,
              prevKv: false,
              ignoreValue: false,
              ignoreLease: false,
            },
          },
        },
      ],
    });
    await auth.userAdd({ name: 'root', password: 'secret' });
    await auth.userGrantRole('root', 'root');
    await auth.enable();
    close();
    const root = new Client({
      endpoints: [etcd.endpoint],
      user: 'root',
      password: 'secret',
    });
    await root.kv.put({ key: bytes('c'), value: bytes('three') });
    root.close();
  });

  afterAll(() => etcd?.stop());

  function clientOf() {
    const client = new Client({ endpoints: [etcd.endpoint] });
    return { kv: client.kv, auth: client.auth, close: () => client.close() };
  }

  const grep = async (...argv: string[]) => {
    const { stdout, stderr, exitCode } = await runCommand(WalGrep, [directory, ...argv]);
    return { found: stdout.split('\n').slice(0, -1), stderr, exitCode };
  };

  it('is searched by key, prefix, user and kind', async () => {
    const { found, exitCode } = await grep('--key=a/x/1');
    expect(exitCode).toBe(0);
    expect(found).toEqual([
      expect.stringContaining('put:<key:"a/x/1" value:"one" >'),
      expect.stringContaining('delete_range:<key:"a/" range_end:"a0" >'),
    ]);
    expect((await grep('--prefix=a/x/')).found).toHaveLength(3);
    expect((await grep('--prefix=a/x/', '--kind=txn,compaction')).found).toHaveLength(1);
    expect((await grep('--user=root')).found).toEqual([
      expect.stringContaining('authenticate:'),
      expect.stringContaining('key:"c"'),
    ]);
    expect((await grep('--kind=delete')).found).toHaveLength(1);
    expect((await grep('--kind=conf_change')).found.length).toBeLessThan(2);
    const [line = ''] = (await grep('--key=c', '-w', 'json')).found;
    expect(JSON.parse(line)).toMatchObject({ kind: 'put', username: 'root' });
  });

  it('is searched by revision', async () => {
    const wanted = ['--rev=4..6', '-w', 'json'];
    // The last changes reach the database a little later than they reach the log.
    await expect.poll(async () => (await grep(...wanted)).found).toHaveLength(3);
    const { found } = await grep(...wanted);
    const fields = found.map((line) => JSON.parse(line));
    expect(fields.map(({ kind, revision }) => [kind, revision])).toEqual([
      ['delete_range', 4],
      ['txn', 5],
      ['put', 6],
    ]);
    expect((await grep('--rev=5', '--key=a/x/2')).found).toHaveLength(1);
    const future = await grep('--rev=100..');
    expect(future).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('is 6') });
  });

  it('is searched by wal grep, which exits like grep: 1 for no match, 2 for an error', async () => {
    expect(await grep('--key=nothing')).toEqual({ found: [], stderr: '', exitCode: 1 });
    expect((await grep('--kind=pot')).stderr).toContain('unknown --kind pot');
    const missing = await runCommand(WalGrep, [join(directory, 'missing')]);
    expect(missing).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('no such file') });
  });

  it('shows which keys were written most', async () => {
    const { stdout } = await runCommand(WalStat, [directory, '--depth=1', '-w', 'json']);
    const { prefixes, total } = JSON.parse(stdout);
    expect(prefixes.map(({ prefix_text }: { prefix_text: string }) => prefix_text)).toEqual([
      'b/',
      'a/',
      '',
    ]);
    expect(total).toEqual({ puts: 4, deletes: 1, bytes: 1028 });
    const text = await runCommand(WalStat, [directory, '--separator=1']);
    expect(text.stdout).not.toContain('\u001b');
    expect(text.stdout).toMatch(/total │ +4 │ +1 │/);
  });
});

describeReleases('the writes in transactions of a real etcd', ['main'], (release) => {
  let etcd: RealEtcd;
  beforeAll(async () => {
    etcd = await startRealEtcd({ release });
    const client = new Client({ endpoints: etcd.endpoint });
    const put = (key: string, value: string) => operation.put({ key, value });
    const del = (key: string) => operation.deleteRange({ key });
    await client.kv.txn({
      success: [put('/db', '{"url":"http:\\/\\/m\\u00fcnchen"}'), del('/old')],
    });
    await client.kv.txn({
      success: [operation.txn({ success: [del('/db'), put('/new', 'a\\/b')] })],
    });
    await client.put('/plain', '["say \\"hi\\""]');
    await client.close();
  });
  afterAll(() => etcd.stop());

  it.each([
    ['--kind=put', [2, 3, 4]],
    ['--kind=delete_range', [2, 3]],
    ['--kind=put --key=/db', [2]],
    ['--kind=delete_range --key=/db', [3]],
    ['--kind=delete_range --key=/plain', []],
    ['--kind=txn --key=/db', [2, 3]],
    ['--kind=compaction --key=/db', []],
    ['--value=http://münchen', [2]],
    ['--value="hi"', [4]],
    ['--value=a/b', []],
  ])('are found by wal grep %s', async (flags, revisions) => {
    const { stdout } = await runCommand(WalGrep, [etcd.dataDir, ...flags.split(' '), '-w=json']);
    const entries = stdout.split('\n').slice(0, -1);
    expect(entries.map((line) => JSON.parse(line).revision)).toEqual(revisions);
  });

  it('stay transactions for dump-logs --entry-type', async () => {
    const { stdout } = await runCommand(DumpLogs, [etcd.dataDir, '--entry-type=IRRPut']);
    expect(stdout.match(/key:"[^"]*"/g)).toEqual(['key:"/plain"']);
  });
});

it('wal grep and wal stat say where to find a log if they are given a snapshot or an endpoint', async () => {
  const path = await tempDir();
  const snapshot = join(path, 'backup.db');
  await writeFile(snapshot, 'a snapshot');
  for (const command of [WalGrep, WalStat]) {
    expect((await runCommand(command, [snapshot])).stderr).toContain('a snapshot has no WAL');
    const { stderr } = await runCommand(command, ['127.0.0.1:2379']);
    expect(stderr).toContain('run this on the machine of the member');
  }
});
