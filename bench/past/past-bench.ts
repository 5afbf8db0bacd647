import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { readInventory } from '../../src/tools/backup/inventory.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import { type Figure, medianOf } from '../figures/results.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess } from '../harness/server-process.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';
import { firstView } from '../harness/ui-first-view.js';
import { measureFortnight } from './fortnight-bench.js';
import {
  figure,
  MAX_MEGABYTES,
  requireAnswer,
  restoreByHand,
  saveTemplate,
  startOn,
  writeRecentChanges,
} from './past-steps.js';
import { addEarlierDays, CHANGES_PER_OBJECT, SimulatedCluster } from './past-store.js';

const SHOWN_MILLIS = 600_000;
const MORE_DAYS = 10;
const MAX_GROWTH = 1.5;

/**
 * Measures questions about yesterday (`past`) and about two weeks (`fortnight`), on an etcd that has
 * compacted them, beside the way without etcdkit: unpack one backup, restore it, and start etcd on it.
 */
export async function pastFigures(parts: BenchParts): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [name, work] of Object.entries({ past: measure, fortnight: measureFortnight })) {
    if (!parts.options.only.some((chosen) => chosen === name)) continue;
    await parts.attempt(name, async () => {
      const server = await parts.create('etcd', name);
      const root = join(parts.directory, `${name}-files`);
      mkdirSync(root);
      try {
        figures.push(...(await work(parts, server, root)));
      } finally {
        await parts.end(server);
        rmSync(root, { recursive: true });
      }
    });
  }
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
  const clusterId = await saveTemplate(parts, server, template);
  const store = await openStore(backups);
  await store.prepare();
  const cluster = new SimulatedCluster(changes / 10, changes, template);
  await cluster.follow(store, clusterId);
  const [chain] = (await readInventory(store)).chains;
  if (chain === undefined) throw new Error('no backup was stored');

  const byHand = await restoreByHand(
    parts,
    server,
    store.locate(chain.manifest.file.name),
    snapshot,
  );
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
