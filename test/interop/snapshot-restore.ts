import { execFile } from 'node:child_process';
import { createReadStream, createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { createGunzip } from 'node:zlib';
import { expect, onTestFinished } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import type { EtcdContents } from '../support/etcd-contents.js';
import { fixturePath } from '../support/fixtures.js';
import { startRealEtcd } from '../support/real-etcd.js';
import {
  isRealBefore,
  isRealSince,
  REAL_ENVIRONMENT,
  REAL_FILES_PROGRAM,
} from '../support/real-programs.js';
import { runBinary } from '../support/run-binary.js';

const run = promisify(execFile);

export const VERSIONS = ['v3.4.23', 'v3.5.30'] as const;
export const SERVERS = ['etcdkit', 'etcd'] as const;
export type Server = (typeof SERVERS)[number];

/** The fixtures have authentication enabled. */
export const ROOT = { user: 'root', password: 'rootpw' };

/**
 * Whether the installed etcd refuses our database. This is true only for etcd 3.6, which refuses
 * every database of a 3.7 cluster, even if a real etcd 3.7 wrote it.
 */
export const refusesOurs = isRealSince(6) && isRealBefore(7);

export interface RestoreOutcome {
  readonly exitCode: number;
  readonly stderr: string;
}

/** Restores a snapshot with the program of a real etcd. */
export async function realRestore(argv: readonly string[]): Promise<RestoreOutcome> {
  const options = { env: REAL_ENVIRONMENT };
  return run(REAL_FILES_PROGRAM, ['snapshot', 'restore', ...argv], options).then(
    ({ stderr }) => ({ exitCode: 0, stderr }),
    ({ code, stderr }: { code: number; stderr: string }) => ({ exitCode: code, stderr }),
  );
}

/** Restores a snapshot with our program. @throws Error if it fails */
export async function restore(argv: readonly string[]): Promise<void> {
  const { exitCode, stderr, stdout } = await runBinary('etcdutl', ['snapshot', 'restore', ...argv]);
  if (exitCode !== 0) throw new Error(stderr);
  expect(stdout.toString()).toBe('');
}

/** Unpacks the recorded snapshot of a release into a directory. Returns the path. */
export async function unpackSnapshot(version: string, directory: string): Promise<string> {
  const path = join(directory, `${version}.db`);
  const source = fixturePath(`${version}.snapshot.db.gz`);
  await pipeline(createReadStream(source), createGunzip(), createWriteStream(path));
  return path;
}

/** Serves a restored directory until the test ends. Returns the endpoint. */
export async function serveDirectory(
  server: Server,
  dataDir: string,
): Promise<{ endpoint: string }> {
  if (server === 'etcdkit') {
    const etcd = await startEtcd({ storage: { directory: dataDir } });
    onTestFinished(() => etcd.stop());
    return etcd;
  }
  const etcd = await startRealEtcd({ dataDir });
  onTestFinished(() => etcd.stop());
  return etcd;
}

/** Removes the parts that differ between clusters. */
export function withoutMembers({ members: _, clusterId: __, ...rest }: EtcdContents) {
  return rest;
}
