import { link, mkdir, readdir, stat, symlink, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import DataDu from '../../../src/commands/data/du.js';
import History from '../../../src/commands/history.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { writeMember, zeroPage } from '../../tools/replay/written-member.js';
import { startMember } from '../past/support.js';
import { etcdkit } from '../stored-state/support.js';

const show = (command: Parameters<typeof runCommand>[0], line: string, columns = 80) =>
  runCommand(command, line.split(' '), {
    program: 'etcdkit',
    outIsTerminal: true,
    columns,
    environment: { NO_COLOR: '1' },
  });

describe.each([80, 120])('a long value that changes at its end, in %i columns', (columns) => {
  const URL_KEY = 'traefik/http/services/web/loadbalancer/servers/0/url';
  const image = (tag: string) => {
    const containers = [
      { name: 'web', image: `europe-west1-docker.pkg.dev/acme/shop/checkout:${tag}` },
    ];
    const spec = { template: { spec: { containers } } };
    return `put /registry/deployments/shop/checkout ${jsonObject('apps/v1', 'Deployment', { spec })}`;
  };

  it.each([
    [History, '--start-rev=4 --actions'],
    [History, '--start-rev=4 --fields'],
    [WalGrep, '--rev=4..5'],
  ])('shows the change: %o %s', async (command, flags) => {
    const url = (port: number) => `put ${URL_KEY} http://127.0.0.1:${port}`;
    const { path } = await writeMember([url(9001), image('v1.41.0'), url(9009), image('v1.42.0')]);
    const { stdout } = await show(command, `${flags} --from=${path}`, columns);
    expect(stdout).toMatch(/:9001 -> .*:9009/);
    expect(stdout).toMatch(/:v1\.41\.0 -> .*:v1\.42\.0/);
    expect(stdout.split('\n').filter((line) => line.length > columns)).toEqual([]);
  });

  it('shows its first value in wal grep, behind a long key', async () => {
    const { path } = await writeMember([`put ${URL_KEY} http://127.0.0.1:9001`]);
    const { stdout } = await show(WalGrep, `--rev=2 --from=${path}`, columns);
    expect(stdout).toMatch(columns === 80 ? /url\n +=.*:9001\n/ : /url +=.*:9001\n/);
  });
});

it('wal grep keeps the end of a key that is too long for its line', async () => {
  const key = (at: number) => `/services${'/production'.repeat(8)}/instance-${at}/config`;
  const { path } = await writeMember([`put ${key(1)} x`, `put ${key(2)} x`]);
  const { stdout } = await show(WalGrep, `--rev=2..3 --from=${path}`);
  expect(stdout).toMatch(/put \/services.*….*-1\/config\n.*\n.*….*-2\/config\n/);
  expect(stdout.split('\n').filter((line) => line.length > 80)).toEqual([]);
});

describe('data du of a data directory', () => {
  const MEGABYTE = 1_000_000;
  const UNITS: Record<string, number> = { B: 1, kB: 1000, MB: MEGABYTE };
  const bytesIn = (text: string) =>
    [...text.matchAll(/([\d.]+) (B|kB|MB)\b/g)].map(
      ([, size, unit = '']) => Number(size) * (UNITS[unit] ?? 0),
    );

  async function add(directory: string, megabytes: Record<string, number>): Promise<void> {
    for (const [name, size] of Object.entries(megabytes)) {
      await mkdir(dirname(join(directory, name)), { recursive: true });
      await writeFile(join(directory, name), '');
      await truncate(join(directory, name), size * MEGABYTE);
    }
  }

  it('accounts for all bytes on a terminal, and changes nothing in a pipe', async () => {
    const grants = Array.from({ length: 400 }, (_, at) => `grant ${1000 + at}`);
    const { path } = await writeMember([...grants, 'put /a first', 'put /a second']);
    const before = await etcdkit(`data du --from=${path}`);
    await add(path, {
      'member/snap/tmp1': 150,
      'member/snap/tmp2': 100,
      'member/snap/db.tmp.1': 30,
      'member/snap/0000000000000009.snap.db': 20,
      'member/wal/0.tmp': 64,
      'old\x1b[2J/member/snap/db': 5,
      'old\x1b[2J/notes': 1,
    });
    await link(join(path, 'member/snap/tmp1'), join(path, 'member/snap/tmp1.again'));
    await symlink(dirname(path), join(path, 'above'));
    const { stdout } = await show(DataDu, `--from=${path}`);
    const [account = ''] = stdout.split('\n\n');
    expect(account.split('\n').slice(0, 6)).toEqual([
      expect.stringMatching(/^370 MB in .*, which take .* on disk$/),
      '  250 MB  2 unfinished snapshots in member/snap',
      '   64 MB  1 WAL file prepared in advance',
      '   30 MB  1 unfinished defragmentation in member/snap',
      '   20 MB  1 snapshot received from a leader, in member/snap',
      '  6.0 MB  "old\\x1b[2J/"',
    ]);
    expect(account).toContain('not counted: above');
    const [whole = 0, ...parts] = bytesIn(/.*database:.*(\n {8}.*)*/.exec(account)?.[0] ?? '');
    expect(account).toMatch(/kB in 400 leases/);
    expect(parts.reduce((sum, each) => sum + each) / whole).toBeCloseTo(1, 1);
    expect(whole / (await stat(join(path, 'member/snap/db'))).size).toBeCloseTo(1, 1);
    expect(await etcdkit(`data du --from=${path}`)).toEqual(before);
    expect((await show(DataDu, `/a --prefix --from=${path}`)).stdout).not.toContain('unfinished');
  });

  it('accounts for the files although the database is damaged', async () => {
    const { path, database } = await writeMember(['put /a first']);
    await zeroPage(database, 'first');
    const { stdout, exitCode } = await show(DataDu, `--from=${join(path, 'member')}`);
    expect([stdout, exitCode]).toEqual([expect.stringMatching(/ database\n.* 1 WAL file\n/), 1]);
  });

  it('is right that a start removes unfinished snapshots', async () => {
    const directory = await tempDir();
    await (await startMember(directory)).stop();
    await add(directory, { 'member/snap/tmp1': 1 });
    expect((await show(DataDu, `--from=${directory}`)).stdout).toContain('when it starts');
    await startMember(directory);
    expect(await readdir(join(directory, 'member/snap'))).not.toContain('tmp1');
  });
});

it.each(['check', 'pages', 'surgery meta validate'])(
  'bbolt %s says what reads a database of etcdkit',
  async (words) => {
    const directory = await tempDir();
    await (await startMember(directory)).stop();
    for (const name of ['db.lmdb', 'db']) {
      const { stdout, stderr, exitCode } = await etcdkit(
        `bbolt ${words}`,
        join(directory, 'member/snap', name),
      );
      expect([stdout, stderr, exitCode]).toEqual([
        '',
        expect.stringContaining('is an etcdkit database'),
        1,
      ]);
      const advised = await etcdkit(/"etcdkit (db verify .*?)"/.exec(stderr)?.[1] ?? '');
      expect(advised.stdout).toContain(': sound');
    }
  },
);

it.each(['check', 'surgery meta validate'])('bbolt %s refuses a directory', async (words) => {
  const { path } = await writeMember(['put /a b']);
  const { stderr, exitCode } = await etcdkit(`bbolt ${words}`, path);
  expect([stderr, exitCode]).toEqual([expect.stringContaining(`${path}: is a directory`), 1]);
  const file = join(path, /member\S+/.exec(stderr.replace(path, ''))?.[0] ?? '');
  expect((await etcdkit(`bbolt ${words}`, file)).exitCode).toBe(0);
});
