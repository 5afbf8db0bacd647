import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from '../../src/client/client.js';
import { type Figure, plainFigure, type Target } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess } from '../harness/server-process.js';
import { runTool } from '../harness/tool-process.js';

/*
 * What the measurements of questions about the past share.
 */

export const MAX_MEGABYTES = 300;
/** The changes since the last compaction, which the page shows first. */
const RECENT_CHANGES = 2000;

/** Saves a snapshot of a new, empty server, and returns the id of its cluster. */
export async function saveTemplate(
  parts: BenchParts,
  server: ServerProcess,
  template: string,
): Promise<string> {
  const endpoint = `127.0.0.1:${server.port}`;
  await server.start();
  await runTool(parts.tool('etcd', 'etcdctl'), [
    `--endpoints=${endpoint}`,
    'snapshot',
    'save',
    template,
  ]);
  const client = new Client({ endpoints: endpoint });
  const { header } = await client.kv.range({ key: '/' }).finally(() => client.close());
  await server.stop();
  return (header?.clusterId ?? 0n).toString(16);
}

/** Returns the seconds of each run of the way without etcdkit, on a snapshot packed with zstd. */
export async function restoreByHand(
  parts: BenchParts,
  server: ServerProcess,
  packed: string,
  snapshot: string,
): Promise<number[]> {
  const byHand: number[] = [];
  while (byHand.length < parts.options.runs) {
    await parts.pause();
    const { seconds } = await runTool({ command: 'zstd', args: ['-d'] }, [packed, '-o', snapshot]);
    byHand.push(seconds + (await startOn(parts, server, snapshot)));
    await server.stop();
  }
  return byHand;
}

export async function writeRecentChanges(endpoint: string): Promise<void> {
  const client = new Client({ endpoints: endpoint });
  const puts = Array.from({ length: RECENT_CHANGES }, (_, at) =>
    client.put(`/recent/${at % 100}`, String(at).padEnd(2000)),
  );
  await Promise.all(puts).finally(() => client.close());
}

/** Restores and removes a snapshot, starts the server on it, and returns the seconds for both. */
export async function startOn(
  parts: BenchParts,
  server: ServerProcess,
  snapshot: string,
): Promise<number> {
  const directory = join(server.directory, 'data');
  rmSync(directory, { recursive: true });
  const { seconds } = await runTool(parts.tool('etcd', 'etcdutl'), [
    ...['snapshot', 'restore', snapshot, `--data-dir=${directory}`, '--name=bench'],
    `--initial-cluster=bench=${server.peerUrl}`,
    `--initial-advertise-peer-urls=${server.peerUrl}`,
  ]);
  rmSync(snapshot);
  return seconds + (await server.start());
}

/** A command that leaves the backups out would be fast, too. */
export async function requireAnswer(
  command: string,
  args: readonly string[],
  {
    answer = 'data.release: ',
    environment = {},
    exitCode = 0,
  }: { answer?: string; environment?: NodeJS.ProcessEnv; exitCode?: number } = {},
): Promise<void> {
  const { stdout, stderr } = await promisify(execFile)(command, args, {
    maxBuffer: 2 ** 28,
    env: { ...process.env, ...environment },
  }).catch((error: { code: unknown; stdout: string; stderr: string }) =>
    error.code === exitCode ? error : Promise.reject(error),
  );
  if (!stdout.includes(answer) || stderr.includes('left out'))
    throw new Error(`${args.join(' ')} shows no change:\n${stderr}`);
}

export function figure(
  title: string,
  unit: string,
  target: Target,
  ours: number[],
  etcd?: number[],
): Figure {
  const samples = new Map<ServerKind, number[]>([['ours', ours]]);
  if (etcd !== undefined) samples.set('etcd', etcd);
  return plainFigure({ workload: 'past', title, unit, target }, samples);
}
