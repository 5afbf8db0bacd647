import { statSync } from 'node:fs';
import { join } from 'node:path';
import { withData } from '../data/kept-data.js';
import type { ShapeName } from '../data/shapes.js';
import { type Figure, plainFigure } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { MEBIBYTE } from '../harness/rounds.js';
import { makeDataSet } from './data-set.js';
import {
  gapTable,
  growthOf,
  MAX_GROWTH,
  type Outcome,
  type Result,
  totalOf,
  troublesOf,
} from './gaps.js';
import { type Row, titleOf } from './row.js';
import { ROWS } from './rows.js';
import { Stage } from './stage.js';

const DEFAULT_SHAPES: readonly ShapeName[] = ['mixed'];

/**
 * Runs every use of etcdkit once on some data and once on a tenth of it, and prints a table for each
 * shape.
 * @param library the command line that starts `library-call.ts`
 */
export async function breadthFigures(
  parts: BenchParts,
  library: readonly string[],
): Promise<Figure[]> {
  const { shapes = DEFAULT_SHAPES, rows: pattern } = parts.options;
  const chosen = ROWS.filter((row) => new RegExp(pattern).test(titleOf(row)));
  if (chosen.length === 0) {
    throw new Error(`--rows matches none of:\n${ROWS.map(titleOf).join('\n')}`);
  }
  const figures: Figure[] = [];
  for (const shape of shapes) {
    const rows = chosen.filter(({ needsKubernetes }) => shape === 'mixed' || !needsKubernetes);
    await parts.attempt(`breadth, ${shape}`, async () => {
      const results = await measure(parts, shape, rows, library);
      for (const result of results) {
        await parts.attempt(`${shape}, ${result.title}`, async () => {
          const troubles = troublesOf(result);
          if (troubles.length > 0) throw new Error(troubles.join('\n'));
          figures.push(...figuresOf(shape, result));
        });
      }
    });
  }
  return figures;
}

async function measure(
  parts: BenchParts,
  shape: ShapeName,
  rows: readonly Row[],
  library: readonly string[],
): Promise<Result[]> {
  const { size, servers } = parts.options;
  const sizes: string[] = [];
  const eachRow = (megabytes: number, work: (stage: Stage, row: Row) => Promise<Outcome>) =>
    withData(
      parts,
      `breadth-${shape}-${megabytes}`,
      (directory) => makeDataSet(parts, shape, megabytes, directory),
      async (directory) => {
        const fileSize = `${(statSync(join(directory, 'new.db')).size / 1e6).toFixed(1)} MB`;
        sizes.push(fileSize);
        const stage = new Stage(parts, directory, library);
        try {
          for (const row of rows) {
            const outcome = await work(stage, row);
            const told =
              outcome.kind === 'done' ? `${outcome.cpuSeconds.toFixed(2)} s` : outcome.kind;
            parts.progress(`${shape}, ${fileSize}: ${titleOf(row)}: ${told}`);
          }
        } finally {
          await stage.close();
        }
      },
    );
  // The first run of a command fills the compile cache. On the small data, that would hide growth.
  const measured = new Map<Row, Pick<Result, 'large' | 'peer'>>();
  await eachRow(size, async (stage, row) => {
    const large = await stage.ours(row);
    const command = servers.includes('etcd') ? row.peer : undefined;
    measured.set(row, { large, peer: command ? await stage.peer(row, command) : undefined });
    return large;
  });
  const results: Result[] = [];
  await eachRow(size / 10, async (stage, row) => {
    const [small, others] = [await stage.ours(row), measured.get(row)];
    if (others !== undefined) results.push({ title: titleOf(row), small, ...others });
    return small;
  });
  console.log(`\n${shape}: ${sizes.join(', and ')}\n\n${gapTable(results)}\n`);
  return results;
}

function figuresOf(shape: ShapeName, result: Result): Figure[] {
  const figure = (title: string, unit: string, ours?: number, etcd?: number, ceiling?: number) =>
    plainFigure(
      { workload: 'breadth', title, unit, target: ceiling === undefined ? undefined : { ceiling } },
      new Map<ServerKind, number[]>([
        ['ours', ours === undefined ? [] : [ours]],
        ['etcd', etcd === undefined ? [] : [etcd]],
      ]),
    );
  const { title, large, peer } = result;
  if (large.kind !== 'done') return [];
  return [
    figure(`${shape}: ${title}`, 'CPU s', totalOf(large), totalOf(peer)),
    figure("  of which etcd's", 'CPU s', large.clusterSeconds),
    figure('  memory at its peak', 'MiB', large.peak / MEBIBYTE),
    figure('  growth', 'times', growthOf(result), undefined, MAX_GROWTH),
  ];
}
