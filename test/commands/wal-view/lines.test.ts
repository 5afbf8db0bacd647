import { readdir, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { Client } from '../../../src/client/client.js';
import DumpLogs from '../../../src/commands/dump-logs.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import WalStat from '../../../src/commands/wal/stat.js';
import { recutLog } from '../../support/aged/recut-log.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { startBinary } from '../../support/run-binary.js';
import { runCommand } from '../../support/run-command.js';
import { startEtcd } from '../../support/start-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { edit, writeMember } from '../../tools/replay/written-member.js';
import { piped, rowsOf, screen } from './support.js';

const WEB = '/registry/deployments/shop/web';
const web = (replicas: number) => jsonObject('apps/v1', 'Deployment', { spec: { replicas } });

describe('the readable lines of a WAL', () => {
  it('name Kubernetes objects and their changed fields', async () => {
    const requests = [
      `if 0 ${WEB} ${web(3)}`,
      `if 2 ${WEB} ${web(5)}`,
      `if 2 ${WEB} ${web(9)}`,
      `delif 3 ${WEB}`,
    ];
    expect(rowsOf(await screen(DumpLogs, (await writeMember(requests)).path, '--last=4'))).toEqual([
      '11 2 create deployment/web in shop (66 B)',
      '12 3 update deployment/web in shop spec.replicas: 3 -> 5',
      '13 update deployment/web in shop (66 B) [comparison failed]',
      '14 4 delete deployment/web in shop',
    ]);
    const purged = await writeMember(requests.slice(0, 2), { logFrom: 12 });
    expect(await screen(WalGrep, WEB, '--from', purged.path, '--fields')).toContain(
      '\n      spec.replicas: 3 -> 5\n',
    );
  });

  it('show neither Secrets, passwords nor control characters', async () => {
    const secret = (word: string) =>
      `put /registry/secrets/a/b ${jsonObject('v1', 'Secret', { data: { word } })}`;
    const { path } = await writeMember([
      secret('b2xk'),
      secret('bmV3'),
      'user bob hunter2',
      'put /\x1b[2J \x07',
    ]);
    const text = await screen(DumpLogs, path, '--last=4', '--fields');
    expect(text).toMatch(/data.word: .*hidden.*user add bob\n/s);
    for (const hidden of ['b2xk', 'bmV3', btoa('hunter2'), '\x1b', '\x07'])
      expect(text).not.toContain(hidden);
  });

  it.each(['del /t/', 'revoke 5'])(
    'compare with no value that "%s" has deleted',
    async (deletion) => {
      const { path } = await writeMember(['grant 5', 'put /t/a old 5', deletion, 'put /t/a new']);
      expect(rowsOf(await screen(DumpLogs, path, '--last=1'))).toEqual(['14 4 put /t/a = new']);
    },
  );

  it('call only the first entry of a term an election, and the vote no leader', async () => {
    const { path } = await writeMember(['term 5', 'term 5', 'put /a a'], { id: 2, voters: 3 });
    expect(rowsOf(await screen(DumpLogs, path, '--events', '--last=2'))).toEqual([
      '11 leader election: term 5, after term 2 (m2 voted for m1)',
      '12 empty entry in term 5',
    ]);
  });

  it('keep the mark of an uncommitted entry when they are cut', async () => {
    const requests = ['put /a a', `put /${'long'.repeat(50)} b`];
    const text = await screen(
      DumpLogs,
      (await writeMember(requests, { voters: 3, applied: 10, commit: 11 })).path,
    );
    expect(text).toContain('lacks the last 2 entries');
    expect(text).toMatch(/= a\n.*….*long {2}\[may be uncommitted\]\n += b\n$/);
    const alone = await writeMember(requests, { applied: 10, commit: 11 });
    expect(await screen(DumpLogs, alone.path)).not.toContain('uncommitted');
  });

  it('fold a series of compactions among the events', async () => {
    const { path } = await writeMember([2, 3, 4].flatMap((n) => ['put /a a', `compact ${n}`]));
    expect(await screen(DumpLogs, path, '--events')).toMatch(
      /revision 2\n.* 2 more compactions, up to revision 4\n$/,
    );
  });

  it('replace large values, which a pipe, --full and etcd-dump-logs still get', async () => {
    const value = 'x'.repeat(20_000);
    const { path, log } = await writeMember([`put /k/1 ${value}`, `put /k/2 ${value}`]);
    const search = ['/k/', '--prefix', '--from', log];
    const text = await screen(WalGrep, ...search);
    expect(rowsOf(text)).toEqual(['11 2 put /k/1 (20 kB)', '12 3 put /k/2 (20 kB)']);
    expect((await piped(WalGrep, ...search, '--summary')).stdout).toBe(text);
    expect(JSON.parse((await piped(WalGrep, ...search, '--last=1', '-w=json')).stdout).index).toBe(
      12,
    );
    const full = await piped(DumpLogs, path);
    expect(full.stdout).toContain(value);
    expect(
      await runCommand(DumpLogs, [path, '--full'], { program: 'etcdkit', outIsTerminal: true }),
    ).toEqual(full);
    expect(
      await runCommand(DumpLogs, [path], { program: 'etcd-dump-logs', outIsTerminal: true }),
    ).toEqual(full);
  });

  it('are the same at the end of a large WAL, whether or not all of it is read', async () => {
    const puts = Array.from({ length: 40 }, (_, at) => `put /${at} ${'x'.repeat(300_000)}`);
    const { path, log } = await writeMember([...puts, 'put /a old', 'term 3', 'put /a new'], {
      applied: 49,
    });
    const expected = rowsOf(await screen(DumpLogs, path, '--start-index=49'));
    expect(rowsOf(await screen(DumpLogs, path, '--last=5'))).toEqual(expected);
    await recutLog(dirname(log));
    const text = await screen(DumpLogs, path, '--last=5');
    expect(rowsOf(text)).toEqual(expected);
    expect(text).toContain('Entries 1 to 53, up to term 3; last revision 43.');
  });

  it('are incomplete if damage has hit them, and not if it lies before them', async () => {
    const { path, log } = await writeMember(
      [1, 2, 3, 4, 5].map((n) => `put /${n} v${n}${'.'.repeat(900)}`),
    );
    await edit(log, 'v2.', (bytes, at) => bytes.fill(0, at - 80, at + 600));
    expect((await piped(DumpLogs, path, '--last=5')).exitCode).toBe(7);
    expect((await piped(DumpLogs, path, '--last=1')).exitCode).toBe(0);
  });

  it("have the times of Kubernetes' Leases, which give wal stat its rate", async () => {
    const second = (at: number) => {
      const spec = { holderIdentity: 'cp1', renewTime: `2026-01-15T12:00:0${at}.500000Z` };
      const renewal = `put /registry/leases/kube-system/a ${jsonObject('coordination.k8s.io/v1', 'Lease', { spec })}`;
      return [renewal, ...Array<string>(12).fill('put /a a')];
    };
    const { path, log } = await writeMember([0, 1, 2, 3, 4].flatMap(second));
    expect(await screen(DumpLogs, path, '--end-index=13')).toMatch(
      /Known times: 2026-01-1.* 12 +~\d\d:\d\d:0\d /s,
    );
    expect((await piped(WalStat, log)).stdout).toContain('about 13.0 writes per second');
    expect((await piped(WalStat, (await writeMember(['put /a a'])).log)).stdout).not.toContain(
      'per second',
    );
  });

  it('follow a running member', async () => {
    const directory = await tempDir();
    const etcd = await startEtcd({ storage: { directory } });
    onTestFinished(() => etcd.stop());
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(() => client.close());
    const follow = startBinary('etcdkit', ['wal', 'follow', '--data-dir', directory, '--summary']);
    onTestFinished(() => void follow.child.kill());
    await follow.until('INDEX');
    await client.put('/a', 'new');
    await follow.until('put /a  = new');
    expect(await screen(DumpLogs, directory, '--last=1')).toMatch(
      /etcdkit, cluster version.*put \/a {2}= new/s,
    );
  });
});

describe('the WALs of several members', () => {
  const member = async (id: number, requests: string[], plan = {}) =>
    (await writeMember(['put /a a', ...requests], { id, voters: 3, ...plan })).path;

  it('agree if one is only purged and behind', async () => {
    const text = await screen(
      DumpLogs,
      await member(1, [], { logFrom: 9 }),
      await member(2, ['put /b b']),
    );
    expect(text).toMatch(/^The WALs agree.*Entry 12 only in m2:/s);
    expect(rowsOf(text)).toEqual(['12 3 put /b = b']);
  });

  it('have different histories if committed entries differ within one term', async () => {
    const paths = [
      await member(1, ['put /b x']),
      await member(2, ['put /b y']),
      await member(3, ['put /b y']),
    ];
    expect(await screen(DumpLogs, ...paths)).toMatch(
      /at entry 12\.\nDifferent entries are committed.*of m2 and m3/s,
    );
    expect(JSON.parse((await piped(DumpLogs, ...paths, '-w=json')).stdout).diverges_at_index).toBe(
      12,
    );
  });

  it('are not said to agree without an overlap, or across clusters', async () => {
    const first = await member(1, []);
    expect(await screen(DumpLogs, first, await member(2, ['put /b b'], { logFrom: 12 }))).toContain(
      'cannot be compared',
    );
    expect(await piped(DumpLogs, first, await member(2, [], { cluster: 8 }))).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('different clusters'),
    });
  });
});

it('--last and --events select entries in JSON', async () => {
  const { path } = await writeMember(['put /a a', 'term 3', 'compact 2', 'put /a b']);
  const indexes = async (...flags: string[]) => {
    const { stdout, stderr, exitCode } = await piped(DumpLogs, path, '-w=json', ...flags);
    expect(exitCode, stderr).toBe(0);
    return stdout
      .trim()
      .split('\n')
      .flatMap((line) => JSON.parse(line).index ?? []);
  };
  expect(await indexes('--last=2')).toEqual([13, 14]);
  expect(await indexes('--last=2', '--events')).toEqual([12, 13]);
  expect(await indexes('--last=2', '--entry-type=IRRTxn')).toEqual([11, 14]);
  expect(await indexes('--last=0')).toEqual([]);
  expect(await indexes('--limit=2')).toEqual([13, 14]);
  expect(await indexes('--limit=0')).toEqual(await indexes('--last=99'));
  const grep = (...flags: string[]) => piped(WalGrep, path, ...flags);
  expect(await grep('--limit=1')).toEqual({ ...(await grep('--last=1')), exitCode: 0 });
  expect((await grep('--limit=1', '--last=2')).exitCode).toBe(128);
});

it('wal stat takes its rate from the times at which files were written, not copied', async () => {
  const { log } = await writeMember([1, 2, 3].map((n) => `put /${n} ${'x'.repeat(9000)}`));
  const wal = dirname(log);
  await recutLog(wal);
  const files = (await readdir(wal)).sort().map((name) => join(wal, name));
  const rate = async () =>
    JSON.parse((await piped(WalStat, wal, '-w=json')).stdout).writesPerSecond;
  for (const [at, file] of files.entries()) await utimes(file, 0, 100 + 10 * at);
  expect(await rate()).toBe(0.1);
  expect((await piped(WalStat, wal)).stderr).toContain("from the files' timestamps");
  // No program can set the time of creation.
  const times = vi.spyOn(nodeFs, 'fileTimes');
  onTestFinished(() => times.mockRestore());
  const openFor = (millis: number) => async (file: string) => {
    const modifiedMillis = 100_000 + 10_000 * files.indexOf(file);
    return { createdMillis: modifiedMillis - millis, modifiedMillis };
  };
  times.mockImplementation(openFor(20_000));
  expect(await rate()).toBe(0.1);
  times.mockImplementation(openFor(10_000));
  expect(await rate()).toBeUndefined();
});
