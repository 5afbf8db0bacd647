import { Client } from '../../src/client/client.js';
import { operation } from '../../src/client/transactions.js';
import { type Figure, medianOf, plainFigure, type Target } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';
import { firstView } from '../harness/ui-first-view.js';

const DIRECTORIES = 100;
const KEYS_PER_CALL = 1000;
const VALUE = Buffer.alloc(100, 'v');
const NEEDLE = 'needle';
const MEGABYTE = 1e6;
const MAX_MEGABYTES = 250;

/**
 * Measures what looks into a cluster with many keys, on each kind of server. The keys are
 * `/app/dirNNN/keyN`, and one value has the word that is searched.
 */
export async function findFigures(parts: BenchParts): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const kind of parts.options.servers) {
    await parts.attempt(`${kind}, find`, async () => {
      const server = await parts.create(kind, 'find', [`--max-txn-ops=${KEYS_PER_CALL}`]);
      await server.start();
      const endpoint = `127.0.0.1:${server.port}`;
      await fill(endpoint, parts.options.manyKeys);
      await parts.pause();
      figures.push(...(await measure(parts, kind, endpoint)));
      await parts.end(server);
    });
  }
  return figures;
}

async function fill(endpoint: string, keys: number): Promise<void> {
  using client = new Client({ endpoints: endpoint });
  for (let at = 0; at < keys;) {
    const put = () => {
      const directory = String(Math.floor((at * DIRECTORIES) / keys)).padStart(3, '0');
      const key = `/app/dir${directory}/key${at++}`;
      return operation.put({ key, value: at === keys ? NEEDLE : VALUE });
    };
    await client.kv.txn({ success: Array.from({ length: Math.min(KEYS_PER_CALL, keys) }, put) });
  }
}

async function measure(parts: BenchParts, kind: ServerKind, endpoint: string): Promise<Figure[]> {
  const flags = [`--endpoints=${endpoint}`, '--command-timeout=10m'];
  const etcdkit = (...words: string[]) =>
    runTool(parts.tool('ours', 'etcdkit'), [...words, ...flags]);
  const repeated = async (run: () => Promise<ToolRun>): Promise<ToolRun[]> => {
    const runs: ToolRun[] = [];
    while (runs.length < parts.options.runs) runs.push(await run());
    return runs;
  };
  const on = `on ${kind === 'ours' ? 'etcdkit' : 'etcd'}`;
  const figure = (title: string, unit: string, target: Target, ours: number[], etcd?: number[]) =>
    plainFigure(
      { workload: 'find', title, unit, target },
      new Map<ServerKind, number[]>([
        ['ours', ours],
        ...(etcd ? [['etcd', etcd] as ['etcd', number[]]] : []),
      ]),
    );
  const seconds = (runs: readonly ToolRun[]) => runs.map((run) => run.seconds);
  const memory = (runs: readonly ToolRun[]) =>
    figure('  peak memory', 'MB', { ceiling: MAX_MEGABYTES }, [
      (medianOf(runs.map(({ peak }) => peak)) ?? 0) / MEGABYTE,
    ]);
  // The first process of a command fills the compile cache.
  await etcdkit('ls', '/app/dir000/key0');
  const listings = await repeated(() => etcdkit('ls', '/app/'));
  const searches = await repeated(() => etcdkit('grep', NEEDLE, '--prefix=/app/'));
  const firstViews = await repeated(() => firstView(parts.tool('ours', 'etcdkit'), flags));
  const etcdctl = parts.tool('etcd', 'etcdctl').command;
  const pipeline = ['-c', `"$@" | grep ${NEEDLE}`, 'sh', etcdctl, 'get', '--prefix', '/app/'];
  const pipelines = await repeated(() => runTool({ command: 'sh', args: pipeline }, flags));
  return [
    figure(`ls of ${DIRECTORIES} directories ${on}`, 's', { ceiling: 1 }, seconds(listings)),
    memory(listings),
    figure(
      `grep ${on}, beside etcdctl get | grep`,
      's',
      { most: 1 },
      seconds(searches),
      seconds(pipelines),
    ),
    memory(searches),
    figure(`start of ui and its first view ${on}`, 's', { ceiling: 1 }, seconds(firstViews)),
    memory(firstViews),
  ];
}
