import { createHash } from 'node:crypto';
import { copyFile, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import DumpLogs from '../../src/commands/dump-logs.js';
import History from '../../src/commands/history.js';
import Undelete from '../../src/commands/undelete.js';
import WalGrep from '../../src/commands/wal/grep.js';
import WalReplay from '../../src/commands/wal/replay.js';
import WalStat from '../../src/commands/wal/stat.js';
import { startEtcd } from '../../src/testing.js';
import { ALL_KEYS } from '../../src/tools/sources/source.js';
import {
  AGED_SERVERS,
  AGED_SHAPES,
  AGING_MILLIS,
  type Aged,
  type AgedRequest,
  agedDirectory,
  copyAged,
  keysAt,
} from '../support/aged/aged-directory.js';
import { runCommand } from '../support/run-command.js';
import { sampled } from '../support/scale.js';
import { tempDir } from '../support/temp-dir.js';

// biome-ignore lint/suspicious/noExplicitAny: the output of a command.
const objects = (text: string): any[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line));

/** The arguments that name the first member. */
function memberOf({ shape, members: [member] }: Aged): string[] {
  return [member.dataDirectory, ...(shape === 'wal-dir' ? ['--wal-dir', member.walDirectory] : [])];
}

/** The arguments of `history` and `undelete` that name its log. */
function logOf(aged: Aged): string[] {
  return aged.shape === 'wal-dir' ? memberOf(aged) : [aged.members[0].walDirectory];
}

async function segmentsOf({ members }: Aged): Promise<string[]> {
  const [{ walDirectory }] = members;
  const names = (await readdir(walDirectory)).filter((name) => name.endsWith('.wal')).sort();
  return names.map((name) => join(walDirectory, name));
}

/** The requests whose bytes are in the files, and those between them. */
async function loggedRequests(aged: Aged): Promise<AgedRequest[]> {
  const paths = await segmentsOf(aged);
  const bytes = Buffer.concat(await Promise.all(paths.map((path) => readFile(path))));
  const first = Number.parseInt(paths[0]?.slice(-20, -4) ?? '', 16);
  const requests = aged.record.requests.filter(({ index = -1 }) => index >= first);
  // Each round begins and ends with a value, and a member misses only whole rounds.
  let isThere = true;
  return requests.filter(({ value }) => {
    if (value !== undefined) isThere = bytes.includes(value);
    return isThere;
  });
}

const requestText = ({ index, kind, user, outcome, revision }: AgedRequest): string =>
  `${index} ${kind} by "${user}": ${outcome.replace('-', '_')} ${revision ?? ''}`;

function entryTexts(stdout: string, requests: readonly AgedRequest[]): string[] {
  const indexes = new Set(requests.map(({ index }) => index));
  return objects(stdout)
    .filter(({ index, kind }) => indexes.has(index) && kind !== 'noop')
    .map(
      ({ index, kind, username = '', outcome, revision = '' }) =>
        `${index} ${kind} by "${username}": ${outcome} ${revision}`,
    );
}

async function emptyCluster() {
  const etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  const keys = async () =>
    (await client.kv.range(ALL_KEYS)).kvs.map(({ key, value }) => [`${key}`, `${value}`]);
  return { endpoint: etcd.endpoint, keys };
}

/** At most this many requests come before the first one that a purged log can prove. */
const UNCLEAR = 24;

const CASES = AGED_SERVERS.flatMap((server) =>
  AGED_SHAPES.map((shape) => [server, shape] as const),
);

describe.each(sampled(CASES, 5))('the log of %s (%s)', (server, shape) => {
  let aged: Aged;
  let requests: AgedRequest[];
  let committed: AgedRequest[];
  /** Without the first requests of a purged log, which depend on keys that the log lacks. */
  let clear: AgedRequest[];

  beforeAll(async () => {
    aged = await agedDirectory(server, shape);
    requests = await loggedRequests(aged);
    committed = requests.filter(({ outcome }) => outcome !== 'not-committed');
    clear = committed.slice(shape === 'purged' || shape === 'wal-dir' ? UNCLEAR : 0);
  });

  it('has each request with its user and outcome in wal grep and dump-logs', async () => {
    expect(committed.length).toBeGreaterThan(40);
    const found = await runCommand(WalGrep, [...memberOf(aged), '-w=json']);
    expect(entryTexts(found.stdout, clear)).toEqual(clear.map(requestText));
    const truths = committed.map(requestText);
    const claims = entryTexts(found.stdout, committed).filter((text) => !text.includes('unknown'));
    expect(claims.filter((text) => !truths.some((truth) => truth.startsWith(text)))).toEqual([]);
    const all = ['--start-index=0', '--outcomes', '-w=json'];
    const dumped = await runCommand(DumpLogs, [...memberOf(aged), ...all]);
    expect(entryTexts(dumped.stdout, committed)).toEqual(entryTexts(found.stdout, committed));
    // The member of the cluster has got some entries as a snapshot, so a search misses them.
    expect([found.exitCode, dumped.exitCode]).toEqual([shape === 'cluster' ? 7 : 0, 0]);
    const lost = await runCommand(WalGrep, [
      ...memberOf(aged),
      '--outcome=not-committed',
      '-w=json',
    ]);
    const overwritten = requests.filter(({ outcome }) => outcome === 'not-committed');
    expect(entryTexts(lost.stdout, requests)).toEqual(overwritten.map(requestText));
  });

  it('is searched by value and by compacted revision', async () => {
    const wanted = committed.findLast(
      ({ keys, revision = Number.POSITIVE_INFINITY }) =>
        keys.length === 3 && revision <= aged.record.compacted,
    );
    const grep = async (...flags: string[]) =>
      (await runCommand(WalGrep, [...memberOf(aged), ...flags])).stdout;
    const byValue = await grep(`--value=${wanted?.value}`, '--only-matching');
    expect(byValue.match(/request_put:<key:"[^"]*"/g)).toEqual(['request_put:<key:"/app/config"']);
    expect(byValue).toMatch(
      new RegExp(`^\\d+\t *${wanted?.index}\t.*\tapplied at revision ${wanted?.revision}\n$`),
    );
    expect(await grep(`--rev=${wanted?.revision}`)).toMatch(
      new RegExp(`^\\d+\t *${wanted?.index}\t.*\trevision ${wanted?.revision}\n$`),
    );
  });

  it('counts only what was written in wal stat', async () => {
    const { stdout } = await runCommand(WalStat, [...memberOf(aged), '-w=json']);
    const revisions = new Set(committed.map(({ revision }) => revision));
    const puts = aged.record.changes.filter(
      ({ revision, value }) => value && revisions.has(revision),
    );
    const refused = committed.filter(({ outcome }) => outcome === 'refused');
    const { total, outcomes } = JSON.parse(stdout);
    const { unknown = 0 } = outcomes;
    expect(unknown).toBeLessThanOrEqual(committed.length - clear.length);
    expect(outcomes.refused).toBe(refused.length);
    // A transaction of unknown outcome counts with the puts of both branches.
    expect(total.puts).toBeGreaterThanOrEqual(puts.length);
    expect(total.puts).toBeLessThanOrEqual(puts.length + 2 * unknown);
  });

  it('gives history the user of each change', async () => {
    const { record } = aged;
    const history = async (source: string[]) => {
      const result = await runCommand(History, ['/', '--prefix', '-w=jsonl', '--from', ...source]);
      const changes = objects(result.stdout).filter(({ type }) => type !== undefined);
      const texts = changes.map(({ mod_revision: revision, key, value, user = '' }) =>
        [revision, key, value || undefined, user].join(' '),
      );
      return { ...result, texts: texts.sort() };
    };
    // A revocation by root is logged like an expiry, so it has no user.
    const isLikeExpiry = (revision: number) =>
      record.requests.some(
        (each) =>
          each.revision === revision && each.kind === 'lease_revoke' && each.user === 'root',
      );
    const textsOf = (changes: Aged['record']['changes']) =>
      changes
        .map(({ revision, key, value, user }) =>
          [revision, key, value, isLikeExpiry(revision) ? '' : user].join(' '),
        )
        .sort();
    const logged = await history(logOf(aged));
    const { texts, exitCode } = await history(memberOf(aged));
    expect([texts, exitCode]).toEqual([logged.texts, logged.exitCode]);
    const left = record.changes.filter(({ revision }) => revision > record.compacted);
    expect(texts).toEqual(expect.arrayContaining(textsOf(left)));
    const revisions = new Set(committed.map(({ revision }) => revision));
    const firstClear = clear.find(({ revision }) => revision !== undefined)?.revision ?? 0;
    const inLog = record.changes.filter(({ revision }) => revisions.has(revision));
    const puts = inLog.filter(({ value, revision }) => value && revision >= firstClear);
    expect(logged.texts).toEqual(expect.arrayContaining(textsOf(shape === 'whole' ? inLog : puts)));
    // Changes from a received snapshot are in the database, but have no user.
    const anonymous = record.changes.map((change) => ({ ...change, user: '' }));
    const allowed = [...textsOf(inLog), ...(shape === 'cluster' ? textsOf(anonymous) : [])];
    expect(allowed).toEqual(expect.arrayContaining(logged.texts));
    expect(logged.exitCode, logged.stderr).toBe(shape === 'whole' ? 0 : 7);
  });

  it('has the times of its changes only if etcdkit has written it', async () => {
    const { mtimeMs: made } = await stat(join(aged.directory, 'aged.json'));
    const since = `--since=${new Date(made - AGING_MILLIS).toISOString()}`;
    const history = await runCommand(History, [since, '-w=jsonl', '--from', ...memberOf(aged)]);
    const entries = await runCommand(WalGrep, [since, ...memberOf(aged)]);
    if (server !== 'etcdkit') {
      const refusal = { stdout: '', stderr: expect.stringContaining('has no times') };
      expect([history, entries]).toMatchObject([refusal, refusal]);
      return;
    }
    const changes = objects(history.stdout).filter(({ type }) => type !== undefined);
    const left = aged.record.changes.filter(({ revision }) => revision > aged.record.compacted);
    const revisions = new Set(changes.map(({ mod_revision }) => mod_revision));
    expect(left.filter(({ revision }) => !revisions.has(revision))).toEqual([]);
    // The net changes of a gap are not printed in the order of their revisions.
    const ends = changes
      .toSorted((a, b) => a.mod_revision - b.mod_revision)
      .map(({ time_not_after }) => Date.parse(time_not_after));
    expect(ends).toEqual(ends.toSorted((a, b) => a - b));
    // A bound that comes from the log is a second after the request.
    expect(ends.filter((end) => !(end > made - AGING_MILLIS && end < made + 2000))).toEqual([]);
    expect(entries.stdout).toContain(committed.findLast(({ value }) => value)?.value);
  });

  it('brings back keys that were deleted and compacted', async () => {
    const { record } = aged;
    const deletion = committed.findLast(
      ({ keys, revision = Number.POSITIVE_INFINITY }) =>
        keys[0]?.endsWith('/tree/') && revision <= record.compacted,
    );
    const [prefix = '', revision] = [deletion?.keys[0], (deletion?.revision ?? 0) - 1];
    const expected = [...keysAt(record, revision)].filter(([key]) => key.startsWith(prefix));
    expect(expected).toHaveLength(2);
    for (const source of [logOf(aged), memberOf(aged)]) {
      const { endpoint, keys } = await emptyCluster();
      const flags = [`--endpoints=${endpoint}`, `--rev=${revision}`, '--from', ...source];
      const { exitCode, stderr } = await runCommand(Undelete, [prefix, ...flags]);
      // Only a whole log shows that the prefix had no other keys.
      expect(exitCode).toBe(shape === 'whole' ? 0 : 7);
      if (shape !== 'whole') {
        expect(stderr).toMatch(/may be missing|does not show every change/);
        expect(await keys()).toEqual([]);
        await runCommand(Undelete, [prefix, ...flags, '--allow-incomplete']);
      }
      expect(await keys()).toEqual(expected);
    }
  });

  it('is replayed without the requests that were refused', async () => {
    const { endpoint, keys } = await emptyCluster();
    const flags = [`--to=${endpoint}`, '--speed=max', '-w=json'];
    const { stdout, exitCode } = await runCommand(WalReplay, [...memberOf(aged), ...flags]);
    const revisions = new Set(committed.map(({ revision }) => revision));
    const changes = aged.record.changes.filter(({ revision }) => revisions.has(revision));
    expect(await keys()).toEqual([...keysAt({ ...aged.record, changes })]);
    const refused = committed.filter(({ outcome }) => outcome === 'refused').length;
    const summary = JSON.parse(stdout);
    expect(summary.left_out.refused).toBe(refused);
    expect(summary.unknown_outcomes).toBeLessThanOrEqual(committed.length - clear.length);
    expect(exitCode).toBe(0);
  });
});

describe('a log with faults', () => {
  const server = AGED_SERVERS.includes('etcd-3.7') ? 'etcd-3.7' : 'etcdkit';

  async function copy(): Promise<{ aged: Aged; data: string; paths: string[] }> {
    const aged = await copyAged(await agedDirectory(server, 'whole'), await tempDir());
    return { aged, data: aged.members[0].dataDirectory, paths: await segmentsOf(aged) };
  }

  async function digestOf(paths: readonly string[]): Promise<string> {
    const hash = createHash('sha256');
    for (const path of paths) hash.update(await readFile(path));
    return hash.digest('hex');
  }

  it('is read behind a zeroed sector by every command, which then exits with 7', async () => {
    const { aged, data, paths } = await copy();
    const path = paths.at(-2) as string;
    await writeFile(path, (await readFile(path)).fill(0, 512, 1024));
    const before = await digestOf(paths);
    const last = aged.record.changes.at(-1);
    const { endpoint } = await emptyCluster();
    const runs = [
      [WalGrep, [data], last?.value],
      [DumpLogs, ['--start-index=1', data], last?.value],
      [DumpLogs, ['--raw', data], last?.value],
      [WalStat, [data], '/app/6/'],
      [WalReplay, [data, `--to=${endpoint}`, '--dry-run'], 'would be sent'],
      [History, [last?.key ?? '', data], 'by bob'],
    ] as const;
    for (const [command, argv, shown] of runs) {
      const { stdout, stderr, exitCode } = await runCommand(command, argv);
      expect(exitCode, `${command.name}: ${stderr}`).toBe(7);
      expect(stdout).toContain(shown);
      expect(stderr).toContain(`${path.slice(-37)} is damaged at offset`);
      if (argv[0] !== '--raw') expect(stderr).toMatch(/^entr(y|ies) .* missing$/m);
    }
    const accepted = [data, `--to=${endpoint}`, '--speed=max', '--allow-incomplete'];
    expect((await runCommand(WalReplay, accepted)).stdout).toContain('requests in');
    expect((await runCommand(WalGrep, [data, '--key=nothing'])).exitCode).toBe(7);
    expect(await runCommand(WalGrep, [data, '--end-index=30'])).toMatchObject({
      stderr: '',
      exitCode: 0,
    });
    expect(await digestOf(paths)).toBe(before);
  });

  it('is incomplete if the database has entries that its end has lost', async () => {
    const { data, paths } = await copy();
    await rm(paths.at(-1) as string);
    const { stderr, exitCode } = await runCommand(WalGrep, [data]);
    expect([stderr, exitCode]).toEqual([
      expect.stringMatching(/^entries \d+ to \d+ are missing/),
      7,
    ]);
  });

  it('is read file by file, also from a copy without its database', async () => {
    const { data, paths } = await copy();
    const rows = async (...argv: string[]) =>
      objects((await runCommand(WalGrep, ['-w=json', ...argv])).stdout).map(({ index }) => index);
    const pieces: number[] = [];
    for (const path of paths) pieces.push(...(await rows(path)));
    expect(pieces).toEqual(await rows(data));
    expect(await rows(...paths)).toEqual(pieces);
    const broken = join(await tempDir(), `${paths[2]?.slice(-37)}.broken`);
    await copyFile(paths[2] as string, broken);
    const alone = await runCommand(WalGrep, [broken, '--kind=put']);
    expect(alone.stdout).not.toMatch(/applied|refused/);
    expect(alone).toMatchObject({ stderr: expect.stringContaining('--wal-dir'), exitCode: 0 });
    for (const flags of [[], ['--raw']]) {
      const dumped = await runCommand(DumpLogs, [...flags, broken]);
      expect([dumped.stdout.includes('value-'), dumped.exitCode]).toEqual([true, 0]);
    }
  });

  it('gets one clear line if it is empty, foreign or has a length of gigabytes', async () => {
    const { data, paths } = await copy();
    const directory = await tempDir();
    const file = async (name: string, content: Buffer) => {
      await writeFile(join(directory, name), content);
      return join(directory, name);
    };
    await mkdir(join(directory, 'none'));
    const length = Buffer.from(await readFile(paths[0] as string));
    length.writeUInt32LE(0xf000_0000, 0);
    const inputs = [
      [join(directory, 'none'), 2, 'there is no write-ahead log in'],
      [join(data, 'member/snap', server === 'etcdkit' ? 'db.lmdb' : 'db'), 2, 'is not a WAL file'],
      [await file('empty.wal', Buffer.alloc(0)), 7, 'the file has no records'],
      [await file('zeros.wal', Buffer.alloc(100_000)), 7, 'the file has no records'],
      [await file('text.wal', Buffer.alloc(100_000, 'some text\n')), 7, 'bytes that are no record'],
      [await file('length.wal', length), 7, 'is damaged at offset 0'],
    ] as const;
    for (const [path, code, line] of inputs) {
      const found = await runCommand(WalGrep, [path]);
      expect([found.exitCode, found.stderr]).toEqual([code, expect.stringContaining(line)]);
      for (const command of [DumpLogs, WalStat]) {
        const { exitCode, stderr } = await runCommand(command, [path]);
        expect([exitCode, stderr]).toEqual([code === 2 ? 1 : 7, expect.stringContaining(line)]);
      }
    }
  });
});
