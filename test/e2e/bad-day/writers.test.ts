import { spawnSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  lchownSync,
  lstatSync,
  openSync,
  readdirSync,
  readFileSync,
} from 'node:fs';
import { cp, mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, type ExpectStatic, expect, it, vi } from 'vitest';
import { binaryPath } from '../../support/binary.js';
import { seededRandom } from '../../support/seeded-random.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';
import { type Cluster, output, run, startFollowerOf, startSeeded, writeInputs } from './scene.js';
import { type Row, TABLE } from './table.js';
import { type Ended, runTroubled, type Trouble } from './troubled-process.js';

/*
 * What cron does to each row of the table that has `changes` or `writes`. Whatever happens, a run
 * changes only what it was asked to, succeeds only if it has done everything, and leaves a good
 * file or, if there was none, no file.
 */

vi.setConfig({ maxConcurrency: 3, testTimeout: 600_000 });

const KILLS = Number(process.env.ETCDKIT_BAD_DAY_KILLS ?? 1);
const PATIENT = ['--dial-timeout=60s', '--command-timeout=60s'];
const OTHER_USER = 65534;
/** The names under which a directory is filled. They show that it is not complete. */
const STAGING = /^incomplete$|\.restore\.tmp$/;

const ROWS = TABLE.filter(
  ({ peer, changes, writes, isEndless }) =>
    peer !== 'bucket' && !isEndless && (changes ?? writes) !== undefined,
).map((row) => [`${row.command} ${row.line}`, row] as const);

let temporary: TempDir;
let inputs: string;
/** For the rows that change no keys. */
let shared: Cluster;
let seeded: Record<string, string>;
const maxListeners = process.getMaxListeners();

beforeAll(async () => {
  process.setMaxListeners(0);
  temporary = await makeTempDir();
  inputs = await mkdtemp(join(temporary.path, 'inputs-'));
  await writeInputs(inputs, []);
  await output('snapshot restore', join(inputs, 'snapshot.db'), `--data-dir=${inputs}/etcd`);
  await output('cluster init', 'a=127.0.0.1', `--to=${inputs}/cluster`);
  shared = await startSeeded();
  seeded = await shared.contents();
}, 600_000);

afterAll(async () => {
  await shared.stop();
  await temporary.remove();
  process.setMaxListeners(maxListeners);
});

interface Scene {
  readonly out: string;
  readonly cluster: Cluster;
  readonly argv: readonly string[];
  place(text: string): string;
  runHere(): Promise<Pick<Ended, 'exitCode' | 'stdout' | 'stderr'>>;
}

/** Runs `work` with the cluster and the old files of a row. */
async function sceneOf<T>(row: Row, from: string, work: (scene: Scene) => Promise<T>): Promise<T> {
  const cluster = row.changes === undefined && !row.follower ? shared : await startSeeded();
  const follower = row.follower && (await startFollowerOf(cluster, row.follower, false));
  try {
    const { endpoint } = follower ?? cluster;
    const out = await mkdtemp(join(temporary.path, 'out-'));
    const values: Record<string, string> = { IN: from, OUT: out, LINK: endpoint };
    const place = (text: string) => text.replace(/\b[A-Z_]{2,}\b/g, (name) => values[name] ?? name);
    const endpoints = row.peer === 'none' ? [] : [`--endpoints=${endpoint}`];
    const rest = [...row.line.split(' ').map(place), ...endpoints, ...PATIENT];
    const runHere = () => run(row.command, rest);
    const { path = '', old } = row.writes ?? {};
    if (old === 'earlier run') await output(row.command, ...rest);
    else if (old !== undefined) await cp(place(old), place(path), { recursive: true });
    return await work({ out, cluster, argv: [...row.command.split(' '), ...rest], place, runHere });
  } finally {
    await follower?.stop();
    if (cluster !== shared) await cluster.stop();
  }
}

const pathsIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true }).map((name) => join(directory, String(name)));

function isUnfinished(path: string): boolean {
  if (!existsSync(path)) return true;
  const names = lstatSync(path).isDirectory() ? readdirSync(path) : undefined;
  return names !== undefined && (names.length === 0 || names.some((name) => STAGING.test(name)));
}

/** What a run without trouble leaves. */
interface Good extends Ended {
  readonly contents: Record<string, string>;
  readonly written: unknown;
  readonly largestBytes: number;
}

async function judge(
  expect: ExpectStatic,
  { row, good }: { row: Row; good: Good },
  scene: Scene,
  name: string,
  runs: readonly Pick<Ended, 'exitCode' | 'stdout' | 'stderr'>[],
): Promise<void> {
  const about = `${name}: ${runs.map(({ exitCode, stderr }) => `${exitCode} ${stderr}`).join(' and ')}`;
  for (const { exitCode, stdout, stderr } of runs) {
    if (exitCode === 'SIGKILL' || exitCode === 141 || exitCode === (row.success ?? 0)) continue;
    expect.soft(exitCode, about).toEqual(expect.any(Number));
    expect.soft(stderr + stdout, about).not.toBe('');
    expect.soft(stderr, about).not.toMatch(/undefined|TypeError|\n +at /);
  }
  const isSuccess = runs.some(({ exitCode }) => exitCode === (row.success ?? 0));
  const contents = await scene.cluster.contents();
  if (isSuccess) expect.soft(contents, about).toEqual(good.contents);
  const changed = Object.keys({ ...seeded, ...contents }).filter(
    (key) => seeded[key] !== contents[key],
  );
  const asked = [row.changes, row.follower && 'etcdkit/promoted/'];
  const unasked = changed.filter((key) => !asked.some((start) => start && key.startsWith(start)));
  expect.soft(unasked, about).toEqual([]);
  const values = (all: Record<string, string>) => new Set(Object.values(all));
  if (row.keepsValues) expect.soft(values(contents), about).toEqual(values(seeded));
  if (row.writes === undefined) return;
  const path = scene.place(row.writes.path);
  const mustExist = isSuccess || row.writes.old !== undefined || (row.saved && changed.length > 0);
  if (!mustExist && isUnfinished(path)) return;
  expect.soft(await row.writes.read(path).catch(String), about).toEqual(good.written);
}

describe.concurrent('a command that writes', () => {
  it.for(ROWS)('%s', async ([title, row], { expect }) => {
    const { writes, success = 0 } = row;
    // A command that locks a data directory would keep out those of the other rows.
    const from = row.line.includes('IN/data') ? await mkdtemp(join(temporary.path, 'in-')) : inputs;
    if (from !== inputs) await cp(inputs, from, { recursive: true });
    const inScene = <T>(work: (scene: Scene) => Promise<T>) => sceneOf(row, from, work);
    const good = await inScene(async ({ argv, cluster, out, place }): Promise<Good> => {
      const ended = await runTroubled(temporary.path, argv);
      expect(ended.exitCode, ended.stderr).toBe(success);
      const files = pathsIn(out)
        .map((path) => lstatSync(path))
        .filter((stats) => stats.isFile());
      const largestBytes = Math.max(0, ...files.map(({ size }) => size));
      const written = await writes?.read(place(writes.path));
      return { ...ended, contents: await cluster.contents(), written, largestBytes };
    });
    const check = judge.bind(undefined, expect, { row, good });

    /** After the trouble, the next run must do the work, unless that is done or it says why not. */
    const suffer = (name: string, trouble: Trouble): Promise<Ended> =>
      inScene(async (scene) => {
        const ended = await runTroubled(temporary.path, scene.argv, trouble);
        await check(scene, name, [ended]);
        if (writes === undefined || trouble.output !== undefined) return ended;
        const path = scene.place(writes.path);
        if (writes.old === undefined && !isUnfinished(path)) return ended;
        const next = await scene.runHere();
        if (next.stderr.includes('An earlier run did not finish')) return ended;
        expect.soft(next.exitCode, `after ${name}: ${next.stderr}`).toBe(success);
        await check(scene, `after ${name}`, [next]);
        const left = pathsIn(scene.out).filter((each) => /\.etcdkit-.*\.part$/.test(each));
        expect.soft(left, `after ${name}`).toEqual([]);
        return ended;
      });

    await inScene(async (scene) => {
      const runs = await Promise.all([
        runTroubled(temporary.path, scene.argv),
        runTroubled(temporary.path, scene.argv),
      ]);
      await check(scene, 'two at once', runs);
    });

    if (good.stdout !== '') {
      const full = await suffer('full output', { output: 'full' });
      expect.soft(full.stderr).toContain('standard output: no space left on device');
      expect.soft(full.exitCode).not.toBe(success);
      expect.soft((await suffer('closed output', { output: 'closed' })).exitCode).toBe(141);
    }

    const random = seededRandom([...title].reduce((sum, each) => sum + each.charCodeAt(0), 0));
    for (let round = 0; round < KILLS; round++) {
      const killAt = 1 + Math.floor(random.float() * good.steps);
      await suffer(`killed at step ${killAt} of ${good.steps}`, { killAt });
    }
    if (writes === undefined) return;

    if (good.largestBytes > 0) {
      const full = await suffer('full disk', {
        maxFileBytes: Math.min(good.largestBytes >> 1, 20_000),
      });
      expect.soft(full.stderr, 'full disk').toMatch(/file too large/i);
      expect.soft(full.exitCode, 'full disk').not.toBe(success);
    }

    // Only root can make files that belong to another user.
    if (process.getuid?.() !== 0) return;
    await inScene(async (scene) => {
      const old = [scene.out, ...pathsIn(scene.out)];
      for (const path of old) lchownSync(path, OTHER_USER, OTHER_USER);
      const accessOf = (path: string) => [path, lstatSync(path).uid, lstatSync(path).mode];
      const before = old.map(accessOf);
      const refused = await runTroubled(temporary.path, scene.argv, { isUnprivileged: true });
      expect.soft(refused.stderr + refused.stdout).toMatch(/permission denied/i);
      expect.soft(refused.exitCode).not.toBe(success);
      await check(scene, 'files of another user', [refused]);
      if (writes.old === undefined) return;
      const asRoot = await scene.runHere();
      expect.soft(asRoot.exitCode, asRoot.stderr).toBe(success);
      const kept = before.filter(([path]) => existsSync(String(path)));
      expect.soft(kept.map(([path]) => accessOf(String(path)))).toEqual(kept);
      const ofMember = pathsIn(scene.out).filter((path) => path.includes('/member/'));
      expect.soft(ofMember.filter((path) => lstatSync(path).uid !== OTHER_USER)).toEqual([]);
      await check(scene, 'root among files of another user', [asRoot]);
    });
  });
});

it('a disk that fills up during the last write to standard output is an error', () => {
  const path = join(temporary.path, 'output');
  const descriptor = openSync(path, 'w');
  const argv = [
    '--fsize=10',
    process.execPath,
    binaryPath('etcdkit'),
    'snapshot',
    'status',
    join(inputs, 'snapshot.db'),
  ];
  const { status, stderr } = spawnSync('prlimit', argv, { stdio: ['ignore', descriptor, 'pipe'] });
  closeSync(descriptor);
  expect(readFileSync(path)).toHaveLength(10);
  expect([status, `${stderr}`]).toEqual([1, 'Error: write standard output: file too large\n']);
});

it.each([
  'kit snapshot save /dev/stdout | kit snapshot status -',
  'kit snapshot save /dev/fd/3 3>&1 >/dev/null | gzip | kit snapshot status /dev/stdin',
  'mkfifo pipe; kit snapshot save pipe >/dev/null & kit snapshot status pipe; wait $!; test -p pipe',
  'kit backup run --to=- | kit backup restore - --data-dir=data >/dev/null; kit snapshot status data/member/snap/db',
])('a snapshot goes through pipes: %s', async (script) => {
  const kit = `kit() { "$0" "${binaryPath('etcdkit')}" --endpoints=${shared.endpoint} ${PATIENT.join(' ')} "$@"; }`;
  const cwd = await mkdtemp(join(temporary.path, 'pipes-'));
  const { stdout } = await execa(
    'bash',
    ['-ec', `set -o pipefail; ${kit}; ${script}`, process.execPath],
    { cwd },
  );
  expect(stdout).toMatch(/^[0-9a-f]+, 13, 35, /);
});
