import { execFile } from 'node:child_process';
import { chmod, cp, mkdtemp, readdir, stat } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import { afterAll, beforeAll, describe, type ExpectStatic, expect, it, vi } from 'vitest';
import { binaryPath } from '../../support/binary.js';
import { listenOnLoopback } from '../../support/loopback.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import type { CommandResult } from '../../support/run-command.js';
import {
  hasS3Server,
  S3_BUCKET,
  S3_KEYS,
  type S3Server,
  startS3Server,
} from '../../support/s3-server.js';
import { sampled } from '../../support/scale.js';
import { type RelayOptions, startRelay } from '../../support/tcp-relay.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';
import { TEST_CERTIFICATE, TEST_KEY } from '../../support/test-certificate.js';
import {
  type Cluster,
  OWN_COMMANDS,
  output,
  run,
  startFollowerOf,
  startSeeded,
  writeInputs,
} from './scene.js';
import { type Row, TABLE } from './table.js';

// Most of the time is spent waiting for keepalives. A command that hangs runs into the time limit.
vi.setConfig({ maxConcurrency: 10 });

const IMPATIENT = ['--dial-timeout=2s', '--command-timeout=2s', '--keepalive-timeout=1s'];
/** The link of a command that never ends fails after this number of bytes. */
const ENDLESS_BYTES = 40_000;

let temporary: TempDir;
let inputs: string;
/** A copy of the inputs whose files cannot be read, and whose directories cannot be written. */
let locked: string;
let s3: S3Server | undefined;
/** For commands that must not get as far as changing anything. */
let untouched: Cluster;
let seeded: Record<string, string>;
let prefixes = 0;
const maxListeners = process.getMaxListeners();

const tlsServer = createTlsServer({ cert: TEST_CERTIFICATE, key: TEST_KEY }, (socket) =>
  socket.on('error', () => socket.destroy()).resume(),
);
const refusingBucket = createHttpServer((request, response) => {
  request.resume();
  response
    .writeHead(403)
    .end('<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>');
});
const endpoints = { tls: '', bucket: '', refusingBucket: '' };

const bucketAt = (endpoint: string, prefix: string): string =>
  `s3://${S3_BUCKET}/${prefix}?endpoint=http://${endpoint}`;

async function setModes(directory: string, ofFiles: number, ofDirectories: number): Promise<void> {
  for (const name of await readdir(directory, { recursive: true })) {
    const path = join(directory, name);
    await chmod(path, (await stat(path)).isDirectory() ? ofDirectories : ofFiles);
  }
}

beforeAll(async () => {
  // Many commands wait for signals at the same time.
  process.setMaxListeners(0);
  for (const [name, value] of Object.entries(S3_KEYS)) vi.stubEnv(name, value);
  temporary = await makeTempDir();
  inputs = await mkdtemp(join(temporary.path, 'inputs-'));
  locked = join(temporary.path, 'locked');
  s3 = hasS3Server ? await startS3Server() : undefined;
  endpoints.bucket = `127.0.0.1:${s3?.port}`;
  endpoints.tls = `127.0.0.1:${await listenOnLoopback(tlsServer)}`;
  endpoints.refusingBucket = `127.0.0.1:${await listenOnLoopback(refusingBucket)}`;
  await writeInputs(inputs, s3 === undefined ? [] : [bucketAt(endpoints.bucket, 'bad-day')]);
  await cp(inputs, locked, { recursive: true });
  await setModes(locked, 0o000, 0o500);
  untouched = await startSeeded();
  seeded = await untouched.contents();
});

afterAll(async () => {
  tlsServer.close();
  refusingBucket.close();
  await Promise.all([s3?.stop(), untouched.stop(), setModes(locked, 0o600, 0o700)]);
  await temporary.remove();
  vi.unstubAllEnvs();
  process.setMaxListeners(maxListeners);
});

/** Returns a function that fills in the placeholders of a row, given the endpoint of the peer. */
async function placeholders(from = inputs) {
  const out = await mkdtemp(join(temporary.path, 'out-'));
  const prefix = `bad-day-${prefixes++}`;
  return (link: string, options = '') =>
    (text: string): string => {
      const values: Record<string, string> = {
        IN: from,
        OUT: out,
        LINK: link,
        BUCKET: bucketAt(link, 'bad-day') + options,
        NEW_BUCKET: bucketAt(link, prefix) + options,
      };
      return text.replace(/\b[A-Z_]{2,}\b/g, (name) => values[name] ?? name);
    };
}

/** Flags that keep a command away from the default addresses. */
function addresses({ command }: Row, endpoint: string): string[] {
  if (command !== 'serve') return [`--endpoints=${endpoint}`];
  return ['--listen-client-urls=http://127.0.0.1:0', '--advertise-client-urls=http://127.0.0.1:0'];
}

interface Outcome extends CommandResult {
  readonly result: unknown;
  readonly contents: Record<string, string>;
  readonly saved: string;
  readonly linkBytes: number;
}

/** Runs a row against a cluster of its own. */
async function attempt(row: Row, trouble?: RelayOptions | 'refusal'): Promise<Outcome> {
  const isRefused = trouble === 'refusal';
  const isGuarded = isRefused && row.peer === 'cluster';
  const cluster = await startSeeded({ isGuarded });
  const bucket = isRefused ? endpoints.refusingBucket : endpoints.bucket;
  const follower = row.follower && (await startFollowerOf(cluster, row.follower, isGuarded));
  const target = {
    cluster: (follower ?? cluster).endpoint,
    bucket,
    tls: endpoints.tls,
    files: '',
    none: '',
  }[row.peer];
  const relay = await startRelay(target, isRefused ? {} : trouble);
  try {
    const places = await placeholders();
    const hasFault = typeof trouble === 'object';
    const { stdout, ...ran } = await run(row.command, [
      ...row.line.split(' ').map(places(relay.endpoint, hasFault ? '&timeout=1s' : '')),
      ...addresses(row, row.peer === 'cluster' ? relay.endpoint : cluster.endpoint),
      ...(hasFault ? IMPATIENT : PATIENT_FLAGS),
      ...(isGuarded ? ['--user=nobody:pw'] : []),
    ]);
    const shown = { ...ran, stdout: stdout.replaceAll(relay.endpoint, 'LINK') };
    const { result = () => shown.stdout } = row;
    const isSuccess = ran.exitCode === (row.success ?? 0);
    const contents = await cluster.contents();
    const hasDeleted = Object.keys(contents).length < Object.keys(seeded).length;
    return {
      ...shown,
      result: isSuccess ? await result(shown, places(target)) : undefined,
      contents,
      saved: (hasDeleted && (await row.saved?.(places(target)))) || '',
      linkBytes: relay.bytes,
    };
  } finally {
    relay.close();
    await follower?.stop();
    await cluster.stop();
  }
}

/** @param good the outcome without trouble; undefined for a command that never ends */
function judge(expect: ExpectStatic, row: Row, name: string, bad: Outcome, good?: Outcome): void {
  const about = `${name}, exit code ${bad.exitCode}: ${bad.stderr}`;
  if (bad.exitCode === (row.success ?? 0)) {
    const complete = good && [good.result, good.contents];
    expect.soft([bad.result, bad.contents], about).toEqual(complete);
  } else {
    expect.soft(bad.exitCode, about).not.toBe(0);
    expect.soft(bad.stderr + bad.stdout, about).not.toBe('');
    expect.soft(bad.stderr, about).not.toMatch(/undefined|TypeError|\n +at /);
  }
  const changed = Object.keys({ ...seeded, ...bad.contents }).filter(
    (key) => seeded[key] !== bad.contents[key],
  );
  // The claim of a promotion stays until its keys are deleted.
  const asked = [row.changes, row.follower && 'etcdkit/promoted/'];
  const unasked = changed.filter(
    (key) => !asked.some((prefix) => prefix && key.startsWith(prefix)),
  );
  expect.soft(unasked, about).toEqual([]);
  if (row.keepsValues) {
    expect
      .soft(new Set(Object.values(bad.contents)), about)
      .toEqual(new Set(Object.values(seeded)));
  }
  const unsaved = row.saved ? changed.filter((key) => !bad.saved.includes(`"${key}"`)) : [];
  expect.soft(unsaved, about).toEqual([]);
}

/** Runs the built program. Root gives up the capabilities with which it ignores file modes. */
function runUnprivileged(argv: readonly string[]): Promise<CommandResult> {
  const capabilities = '-dac_override,-dac_read_search';
  const drop = ['setpriv', `--bounding-set=${capabilities}`, `--inh-caps=${capabilities}`];
  const node = [process.execPath, binaryPath('etcdkit'), ...argv];
  const [program = '', ...rest] = process.getuid?.() === 0 ? [...drop, ...node] : node;
  const options = { cwd: temporary.path, env: { PATH: process.env.PATH }, timeout: 120_000 };
  return new Promise((resolve, reject) => {
    execFile(program, rest, options, (error, stdout, stderr) => {
      const exitCode = error === null ? 0 : error.code;
      if (typeof exitCode === 'number') resolve({ stdout, stderr, exitCode });
      else reject(error);
    });
  });
}

const ROWS = TABLE.filter(({ peer }) => peer !== 'none' && (peer !== 'bucket' || hasS3Server)).map(
  (row) => [`${row.command} ${row.line}`, row] as const,
);

it("the table has a row for each of etcdkit's own commands", () => {
  expect(OWN_COMMANDS).toContain('backup run');
  expect(OWN_COMMANDS.filter((words) => !TABLE.some(({ command }) => command === words))).toEqual(
    [],
  );
});

describe.concurrent('with a link that stalls or is cut, and without permission', () => {
  it.for(
    sampled(
      ROWS.filter(([, { peer }]) => peer !== 'files'),
      4,
    ),
  )('%s', async ([, row], { expect }) => {
    const good = row.isEndless ? undefined : await attempt(row);
    expect(good?.exitCode ?? 0, good?.stderr).toBe(row.success ?? 0);
    const middle = good === undefined ? ENDLESS_BYTES : good.linkBytes >> 1;
    // An upload is retried for two minutes, so its link fails for good only before it begins.
    const afterBytes = row.line.includes('NEW_BUCKET') ? 100 : middle;
    const troubles: Record<string, RelayOptions | 'refusal'> = {
      stalled: { fault: 'stall', afterBytes },
      cut: { fault: 'cut', afterBytes },
      ...(good && { 'cut once': { fault: 'cut once', afterBytes: middle } }),
      ...(row.peer !== 'tls' && { refused: 'refusal' }),
    };
    await Promise.all(
      Object.entries(troubles).map(async ([name, trouble]) =>
        judge(expect, row, name, await attempt(row, trouble), good),
      ),
    );
  });
});

describe.concurrent('with files that it may not use', () => {
  it.for(ROWS.filter(([, { peer }]) => peer === 'files'))('%s', async ([, row], { expect }) => {
    const place = (await placeholders(locked))(untouched.endpoint);
    const { stdout, stderr, exitCode } = await runUnprivileged([
      ...row.command.split(' '),
      ...(row.command === 'doctor' ? [] : addresses(row, untouched.endpoint)),
      ...(row.command === 'serve' ? [] : PATIENT_FLAGS),
      ...row.line.split(' ').map(place),
    ]);
    expect(stderr + stdout).toMatch(/permission denied/i);
    expect(stderr + stdout).not.toMatch(/damaged|\n +at /i);
    expect(exitCode).not.toBe(0);
  });
});

describe('with an empty value', () => {
  it.each(ROWS)('%s', async (_, row) => {
    const place = (await placeholders())(untouched.endpoint);
    const words = row.line.split(' ');
    for (const [at, word] of words.entries()) {
      // An empty key, prefix or format has a meaning, and so have the arguments of etcd's tools.
      const isLikeEtcd = !OWN_COMMANDS.includes(row.command) && !word.startsWith('--save-to');
      if (/^(\/|--prefix|-w|--[a-z-]+$)/.test(word) || isLikeEtcd) continue;
      const line = words.with(at, /^--[a-z-]+=/.exec(word)?.[0] ?? '').map(place);
      const argv = [...addresses(row, untouched.endpoint), ...line];
      const { stderr, exitCode } = await (row.command === 'serve'
        ? runUnprivileged(['serve', ...argv])
        : run(row.command, argv));
      expect([0, row.success], `${word}: ${stderr}`).not.toContain(exitCode);
      expect(stderr, word).toMatch(/empty|needs|""/);
    }
    expect(await untouched.contents()).toEqual(seeded);
    expect(await readdir(place('OUT'))).toEqual([]);
  });
});

it.skipIf(!hasS3Server)('the backup in the bucket is still sound after all that', async () => {
  expect(await output('backup verify', bucketAt(endpoints.bucket, 'bad-day'))).toContain('sound');
});
