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
import { cp, mkdir, mkdtemp } from 'node:fs/promises';
import { createServer, request as forward } from 'node:http';
import { basename, join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, type ExpectStatic, expect, it, vi } from 'vitest';
import { binaryPath } from '../../support/binary.js';
import { listenOnLoopback } from '../../support/loopback.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import {
  hasS3Server,
  S3_BUCKET,
  S3_KEYS,
  type S3Server,
  startS3Server,
} from '../../support/s3-server.js';
import { sampled, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';
import { type Cluster, output, run, startFollowerOf, startSeeded, writeInputs } from './scene.js';
import { type Row, TABLE } from './table.js';
import { canFillDisk, type Ended, runTroubled, type Trouble } from './troubled-process.js';

/*
 * What cron does to each row of the table that has `changes` or `writes`. Whatever happens, a run
 * changes only what it was asked to, succeeds only if it has done everything, and leaves a good
 * file or, if there was none, no file.
 */

const KILLS = scaled(1);
const FAILURES = Array.from({ length: 128 }, (_, at) => at + 1);
const MAX_FREE_BYTES = 20_000;
const NO_SPACE = /no space left on device|is too full/i;
const OTHER_USER = 65534;
/** The names under which a directory is filled. They show that it is not complete. */
const STAGING = /^incomplete$|\.restore\.tmp$/;

const ROWS = TABLE.filter(
  ({ line, changes, writes }) =>
    (changes ?? writes) !== undefined && (hasS3Server || !line.includes('BUCKET')),
).map((row) => [`${row.command} ${row.line}`, row] as const);

let temporary: TempDir;
let inputs: string;
/** For the rows that change no keys. */
let shared: Cluster;
let seeded: Record<string, string>;
let s3: S3Server | undefined;
/** The port at which the bucket is reached through {@link fullBucket}. */
let fullPort: number;
const maxListeners = process.getMaxListeners();

/** Lets requests through to the bucket, but refuses to store anything, as Ceph does at a quota. */
const fullBucket = createServer((request, response) => {
  const { method, url: path, headers } = request;
  if (method === 'PUT' || method === 'POST') {
    request
      .resume()
      .on('end', () => response.writeHead(403).end('<Error><Code>QuotaExceeded</Code></Error>'));
    return;
  }
  const passed = forward(
    { host: '127.0.0.1', port: s3?.port, method, path, headers, agent: false },
    (answer) => answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
  );
  request.pipe(passed.on('error', (error) => response.destroy(error)));
});

const bucketAt = (port: number | undefined, prefix: string): string =>
  `s3://${S3_BUCKET}/${prefix}?endpoint=http://127.0.0.1:${port}`;

beforeAll(async () => {
  process.setMaxListeners(0);
  for (const [name, value] of Object.entries(S3_KEYS)) vi.stubEnv(name, value);
  s3 = hasS3Server ? await startS3Server() : undefined;
  fullPort = await listenOnLoopback(fullBucket);
  temporary = await makeTempDir();
  inputs = await mkdtemp(join(temporary.path, 'inputs-'));
  await writeInputs(inputs, s3 === undefined ? [] : [bucketAt(s3.port, 'writers')]);
  const abandoned = `--output=${inputs}/abandoned.db`;
  await output('bbolt surgery freelist abandon', join(inputs, 'snapshot.db'), abandoned);
  await output('snapshot restore', join(inputs, 'snapshot.db'), `--data-dir=${inputs}/etcd`);
  await output('cluster init', 'a=127.0.0.1', `--to=${inputs}/cluster`);
  shared = await startSeeded();
  seeded = await shared.contents();
});

afterAll(async () => {
  fullBucket.close();
  await Promise.all([shared.stop(), s3?.stop()]);
  await temporary.remove();
  vi.unstubAllEnvs();
  process.setMaxListeners(maxListeners);
});

/** A {@link Trouble}, or a bucket at its quota. */
interface Hardship extends Trouble {
  readonly isBucketFull?: boolean;
}

interface Scene {
  readonly out: string;
  readonly cluster: Cluster;
  place(text: string): string;
  runProcess(hardship?: Hardship): Promise<Ended>;
  /** Runs without trouble, and without the cost of a process if possible. */
  runHere(): Promise<Pick<Ended, 'exitCode' | 'stdout' | 'stderr'>>;
}

/** Runs `work` with the cluster and the old files of a row. */
async function sceneOf<T>(row: Row, from: string, work: (scene: Scene) => Promise<T>): Promise<T> {
  const { path = '', old } = row.writes ?? {};
  const directory = await mkdtemp(join(temporary.path, 'scene-'));
  const out = join(directory, 'out');
  await mkdir(out);
  const values: Record<string, string> = {
    IN: from,
    OUT: out,
    BUCKET: bucketAt(s3?.port, 'writers'),
    NEW_BUCKET: bucketAt(s3?.port, basename(directory)),
  };
  const place = (text: string) => text.replace(/\b[A-Z_]{2,}\b/g, (name) => values[name] ?? name);
  const earlier = async (endpoint: string): Promise<void> => {
    await output('backup run', `--to=${place(path)}`, `--endpoints=${endpoint}`, ...PATIENT_FLAGS);
  };
  const cluster =
    old === 'earlier backup'
      ? await startSeeded({ earlier })
      : row.changes === undefined && !row.follower
        ? shared
        : await startSeeded();
  const follower = row.follower && (await startFollowerOf(cluster, row.follower, false));
  try {
    const { endpoint } = follower ?? cluster;
    values.LINK = endpoint;
    const endpoints = row.peer === 'none' ? [] : [`--endpoints=${endpoint}`];
    const rest = [...row.line.split(' ').map(place), ...endpoints, ...PATIENT_FLAGS];
    const runProcess = ({ isBucketFull, ...trouble }: Hardship = {}): Promise<Ended> => {
      const full = bucketAt(fullPort, basename(directory));
      const words = rest.map((word) =>
        isBucketFull ? word.replace(place('NEW_BUCKET'), full) : word,
      );
      // A command that cannot write must end by itself.
      const canWork = !isBucketFull && Object.keys(trouble).every((name) => name === 'killAt');
      const stopAt = canWork ? row.stopAt : undefined;
      return runTroubled(directory, [...row.command.split(' '), ...words], trouble, stopAt);
    };
    // `link` makes links to the program of its process.
    const needsProcess = row.stopAt !== undefined || row.command === 'link';
    const runHere = () => (needsProcess ? runProcess() : run(row.command, rest));
    if (old === 'earlier run') await output(row.command, ...rest);
    else if (old === 'two backups') await earlier(endpoint).then(() => earlier(endpoint));
    else if (old?.startsWith('IN/')) await cp(place(old), place(path), { recursive: true });
    return await work({ out, cluster, place, runProcess, runHere });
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
  readonly writtenNew: unknown;
  readonly largestBytes: number;
  /** The number of files, links and directories that the run adds. */
  readonly newFiles: number;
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
    // A higher code stands for a crash.
    expect.soft(exitCode, about).toBeOneOf(FAILURES);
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
  if (!isSuccess) return;
  expect.soft(await row.writes.readNew?.(path).catch(String), about).toEqual(good.writtenNew);
}

describe.concurrent('a command that writes', () => {
  it.for(sampled(ROWS, 4))('%s', async ([title, row], { expect }) => {
    const { writes, success = 0 } = row;
    // A command that locks a data directory would keep out those of the other rows.
    const from = row.line.includes('IN/data') ? await mkdtemp(join(temporary.path, 'in-')) : inputs;
    if (from !== inputs) await cp(inputs, from, { recursive: true });
    const inScene = <T>(work: (scene: Scene) => Promise<T>) => sceneOf(row, from, work);
    const good = await inScene(async ({ cluster, out, place, runProcess }): Promise<Good> => {
      const oldFiles = pathsIn(out).length;
      const ended = await runProcess();
      expect(ended.exitCode, ended.stderr).toBe(success);
      const files = pathsIn(out)
        .map((path) => lstatSync(path))
        .filter((stats) => stats.isFile());
      const largestBytes = writes?.onlyRemoves ? 0 : Math.max(0, ...files.map(({ size }) => size));
      const written = await writes?.read(place(writes.path));
      const writtenNew = await writes?.readNew?.(place(writes.path));
      const newFiles = Math.max(0, pathsIn(out).length - oldFiles);
      const contents = await cluster.contents();
      return { ...ended, contents, written, writtenNew, largestBytes, newFiles };
    });
    const check = judge.bind(undefined, expect, { row, good });

    /** After the trouble, the next run must do the work, unless that is done or it says why not. */
    const suffer = (name: string, trouble: Hardship): Promise<Ended> =>
      inScene(async (scene) => {
        const ended = await scene.runProcess(trouble);
        await check(scene, name, [ended]);
        if (writes === undefined || trouble.output !== undefined) return ended;
        const path = scene.place(writes.path);
        if (writes.old === undefined && !isUnfinished(path)) return ended;
        const next = await scene.runHere();
        if (/An earlier run did not finish|there is no context a /.test(next.stderr)) return ended;
        expect.soft(next.exitCode, `after ${name}: ${next.stderr}`).toBe(success);
        await check(scene, `after ${name}`, [next]);
        const left = pathsIn(scene.out).filter((each) => /\.etcdkit-.*\.(part|tmp)$/.test(each));
        expect.soft(left, `after ${name}`).toEqual([]);
        return ended;
      });

    await inScene(async (scene) => {
      const runs = await Promise.all([scene.runProcess(), scene.runProcess()]);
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

    const refuse = async (name: string, trouble: Hardship, reason: RegExp): Promise<void> => {
      const { exitCode, stderr } = await suffer(name, trouble);
      expect.soft(stderr, name).toMatch(reason);
      expect.soft(exitCode === success, name).toBe(writes.isOptional ?? false);
    };
    // `backup follow` cuts its files by time, and waits for room once it has stored one.
    const bytes = Math.min(good.largestBytes >> 1, row.stopAt ? 1000 : MAX_FREE_BYTES);
    if (writes.path === 'NEW_BUCKET') {
      await refuse('full bucket', { isBucketFull: true }, /QuotaExceeded/);
    } else if (canFillDisk) {
      const files = row.stopAt ? 0 : Math.floor(random.float() * good.newFiles);
      await refuse(`room for ${files} files`, { free: ['files', files] }, NO_SPACE);
      if (bytes > 0) await refuse('full disk', { free: ['bytes', bytes] }, NO_SPACE);
      if (writes.onlyRemoves) {
        expect.soft((await suffer('full disk', { free: ['bytes', 0] })).exitCode).toBe(success);
      }
    }
    if (bytes > 0) await refuse('limited size', { maxFileBytes: bytes }, /file too large/i);

    // Only root can make files that belong to another user.
    if (process.getuid?.() !== 0) return;
    await inScene(async (scene) => {
      const old = [scene.out, ...pathsIn(scene.out)];
      for (const path of old) lchownSync(path, OTHER_USER, OTHER_USER);
      const accessOf = (path: string) => [path, lstatSync(path).uid, lstatSync(path).mode];
      const before = old.map(accessOf);
      const refused = await scene.runProcess({ isUnprivileged: true });
      expect.soft(refused.stderr + refused.stdout).toMatch(/permission denied|no permission/i);
      expect.soft(refused.exitCode === success).toBe(writes.isOptional ?? false);
      await check(scene, 'files of another user', [refused]);
      if (writes.old === undefined) return;
      const asRoot = await scene.runHere();
      expect.soft(asRoot.exitCode, asRoot.stderr).toBe(success);
      // The owner and mode of a link have no meaning.
      const kept = before.filter(
        ([path]) => existsSync(String(path)) && !lstatSync(String(path)).isSymbolicLink(),
      );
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
  'kit backup run --to=- | kit backup restore - --bump-revision=0 --data-dir=data >/dev/null; kit snapshot status data/member/snap/db',
])('a snapshot goes through pipes: %s', async (script) => {
  const kit = `kit() { "$0" "${binaryPath('etcdkit')}" --endpoints=${shared.endpoint} ${PATIENT_FLAGS.join(' ')} "$@"; }`;
  const cwd = await mkdtemp(join(temporary.path, 'pipes-'));
  const { stdout } = await execa(
    'bash',
    ['-ec', `set -o pipefail; ${kit}; ${script}`, process.execPath],
    { cwd },
  );
  expect(stdout).toMatch(/^[0-9a-f]+, 13, 35, /);
});
