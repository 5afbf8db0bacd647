import { execFile } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from '../src/client/client.js';
import { readInventory } from '../src/tools/backup/inventory.js';
import { openStore } from '../src/tools/backup/open-store.js';
import type { ServerKind } from './options.js';
import type { BenchParts } from './parts.js';
import { addEarlierDays, CHANGES_PER_OBJECT, SimulatedCluster } from './past-store.js';
import { type Figure, medianOf, plainFigure, type Target } from './results.js';
import type { ServerProcess } from './server-process.js';
import { runTool, type ToolRun } from './tool-process.js';
import { firstView } from './ui-first-view.js';

const SHOWN_MILLIS = 600_000;
/** The changes since the last compaction, which the page shows first. */
const RECENT_CHANGES = 2000;
const MORE_DAYS = 10;
const MAX_MEGABYTES = 300;
const MAX_GROWTH = 1.5;

/**
 * Measures questions about yesterday, on an etcd that has compacted it, beside the way without
 * etcdkit: unpack one backup, restore it, and start etcd on it.
 */
export async function pastFigures(parts: BenchParts): Promise<Figure[]> {
  const figures: Figure[] = [];
  await parts.attempt('past', async () => {
    const server = await parts.create('etcd', 'past');
    const root = join(parts.directory, 'past-files');
    mkdirSync(root);
    figures.push(...(await measure(parts, server, root)));
    await parts.end(server);
    rmSync(root, { recursive: true });
  });
  return figures;
}

async function measure(parts: BenchParts, server: ServerProcess, root: string): Promise<Figure[]> {
  const { manyKeys: changes, runs } = parts.options;
  const endpoint = `127.0.0.1:${server.port}`;
  const [template, snapshot, backups] = [
    join(root, 'empty.db'),
    join(root, 'state.db'),
    join(root, 'backups'),
  ];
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
  const store = await openStore(backups);
  await store.prepare();
  const cluster = new SimulatedCluster(changes / 10, changes, template);
  await cluster.follow(store, (header?.clusterId ?? 0n).toString(16));
  const [chain] = (await readInventory(store)).chains;
  if (chain === undefined) throw new Error('no backup was stored');

  const byHand: number[] = [];
  while (byHand.length < runs) {
    await parts.pause();
    const packed = store.locate(chain.manifest.file.name);
    const { seconds } = await runTool({ command: 'zstd', args: ['-d'] }, [packed, '-o', snapshot]);
    byHand.push(seconds + (await startOn(parts, server, snapshot)));
    await server.stop();
  }
  await cluster.save(snapshot);
  await startOn(parts, server, snapshot);
  await writeRecentChanges(endpoint);

  const program = parts.tool('ours', 'etcdkit');
  const file = `--contexts-file=${join(root, 'contexts.yaml')}`;
  await runTool(program, [
    'context',
    'set',
    'prod',
    file,
    `--endpoints=${endpoint}`,
    `--backups=${backups}`,
  ]);
  const flags = [file, '--context=prod', '--command-timeout=10m'];
  // The worst place is just before a new full backup, with the most changes on top of the last one.
  const revision = (Math.floor(chain.end.revision / CHANGES_PER_OBJECT) - 1) * CHANGES_PER_OBJECT;
  const time = (before: number) => new Date(cluster.millisOf(revision) - before).toISOString();
  const period = [`--since=${time(SHOWN_MILLIS)}`, `--until=${time(0)}`];
  const plan = ['revert', '--overwrite', '--dry-run'];
  const commands = {
    'history of ten minutes of yesterday': ['history', ...period],
    'plan of a revert of one change there': [...plan, `--rev=${revision}`],
    'plan of a revert of a namespace there': [
      ...plan,
      `--namespace=${cluster.namespaceOf(revision)}`,
      ...period,
    ],
    'start of ui and its first view': undefined,
  };
  const measureAll = async (): Promise<ToolRun[][]> => {
    const results: ToolRun[][] = [];
    for (const words of Object.values(commands)) {
      const some: ToolRun[] = [];
      if (words) await requireAnswer(program.command, [...program.args, ...words, ...flags]);
      while (some.length < runs)
        some.push(
          await (words ? runTool(program, [...words, ...flags]) : firstView(program, flags)),
        );
      results.push(some);
    }
    return results;
  };
  await parts.pause();
  const short = await measureAll();
  await addEarlierDays(store, changes, MORE_DAYS);
  const long = await measureAll();
  return Object.keys(commands).flatMap((title, at) => {
    const [few = [], many = []] = [short[at], long[at]];
    const seconds = few.map((run) => run.seconds);
    const growth = many.map((run) => run.seconds / (medianOf(seconds) ?? 0));
    return [
      figure(`${title}, beside a restore`, 's', { most: 1 }, seconds, byHand),
      figure(
        '  peak memory',
        'MB',
        { ceiling: MAX_MEGABYTES },
        few.map(({ peak }) => peak / 1e6),
      ),
      figure(`  with ${MORE_DAYS} times the days`, 'times', { ceiling: MAX_GROWTH }, growth),
    ];
  });
}

async function writeRecentChanges(endpoint: string): Promise<void> {
  const client = new Client({ endpoints: endpoint });
  const puts = Array.from({ length: RECENT_CHANGES }, (_, at) =>
    client.put(`/recent/${at % 100}`, String(at).padEnd(2000)),
  );
  await Promise.all(puts).finally(() => client.close());
}

/** Restores and removes a snapshot, starts the server on it, and returns the seconds for both. */
async function startOn(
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
async function requireAnswer(command: string, args: readonly string[]): Promise<void> {
  const { stdout, stderr } = await promisify(execFile)(command, args, { maxBuffer: 2 ** 28 });
  if (!stdout.includes('data.release: ') || stderr.includes('left out'))
    throw new Error(`${args.join(' ')} shows no change:\n${stderr}`);
}

function figure(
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
