import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { GaveUp, until } from './until.js';

/** An S3-compatible server, written in Go. In CI, `.ci/run` builds it. */
const PROGRAM = fileURLToPath(new URL('../../node_modules/.cache/s3-server', import.meta.url));
const SOURCE = fileURLToPath(new URL('s3-server', import.meta.url));

/** Time limit of a hook that starts the server. On a new machine, Go compiles it first. */
export const S3_START_MILLIS = 5 * 60 * 1000;

/** The access key of a client that may write. */
export const S3_KEYS = { AWS_ACCESS_KEY_ID: 'writer', AWS_SECRET_ACCESS_KEY: 'writer-secret' };
/** The access key of a client that may only read. */
export const S3_READ_KEYS = { AWS_ACCESS_KEY_ID: 'reader', AWS_SECRET_ACCESS_KEY: 'reader-secret' };
/** The name of the bucket on the server. */
export const S3_BUCKET = 'backups';

export const hasS3Server =
  existsSync(PROGRAM) ||
  / go1\.(2[4-9]|[3-9]\d)/.test(String(spawnSync('go', ['version']).stdout)) ||
  process.env.ETCDKIT_REQUIRE_ETCD === '1';

export interface S3Server {
  readonly port: number;
  /** `http://127.0.0.1:PORT`. */
  readonly endpoint: string;
  /** Returns the location of a store in the bucket. */
  location(prefix: string): string;
  stop(): Promise<void>;
}

/**
 * Starts a server with an empty bucket. If ETCDKIT_S3_ENDPOINT is set, returns the server at that
 * endpoint instead. That server must accept {@link S3_KEYS} and have the bucket.
 */
export async function startS3Server(): Promise<S3Server> {
  const { ETCDKIT_S3_ENDPOINT: running } = process.env;
  if (running !== undefined) return serverAt(running, async () => {});
  if (!existsSync(PROGRAM)) await build();
  const keys = [S3_KEYS, S3_READ_KEYS].map((key) => Object.values(key).join(':'));
  const child = spawn(PROGRAM, [keys[0] ?? '', `${keys[1]}:read`], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const [address] = await once(createInterface(child.stdout), 'line');
  return serverAt(`http://${address}`, async () => {
    const ended = once(child, 'exit');
    child.kill();
    await ended;
  });
}

async function build(): Promise<void> {
  if (process.env.ETCDKIT_REQUIRE_ETCD === '1') {
    const isBuilt = (): boolean => {
      if (existsSync(`${PROGRAM}.failed`)) throw new GaveUp('.ci/run failed to build it');
      return existsSync(PROGRAM);
    };
    await until('.ci/run has built the S3 server', isBuilt, S3_START_MILLIS);
    return;
  }
  // Build under a temporary name, because other test files may look for the program meanwhile.
  const unfinished = `${PROGRAM}.${process.pid}`;
  await promisify(execFile)('go', ['build', '-C', SOURCE, '-o', unfinished]);
  await rename(unfinished, PROGRAM);
}

function serverAt(endpoint: string, stop: () => Promise<void>): S3Server {
  return {
    port: Number(new URL(endpoint).port),
    endpoint,
    location: (prefix) => `s3://${S3_BUCKET}/${prefix}?endpoint=${endpoint}`,
    stop,
  };
}
