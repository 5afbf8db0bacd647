import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from '../../src/client/client.js';
import { type Figure, medianOf, plainFigure } from '../figures/results.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess } from '../harness/server-process.js';
import { fillCluster, type Incident } from './busy-cluster.js';
import { type Cost, costOf, SLOW_MILLIS } from './cost.js';
import { ROWS, type Row, SNAPSHOT_ROW } from './rows.js';

/** A command that runs for longer may make only this share of the writes slow. */
const BRIEF_SECONDS = 5;
const MAX_SLOW_PERCENT = 10;

/**
 * Measures what our commands cost the real etcd that they talk to. Each command has a figure with
 * its title, and indented ones after it.
 */
export async function footprintFigures(parts: BenchParts): Promise<Figure[]> {
  const { objects, rows: pattern } = parts.options;
  const rows = ROWS.filter(({ title }) => new RegExp(pattern).test(title));
  if (rows.length === 0) {
    throw new Error(`--rows matches none of: ${ROWS.map(({ title }) => title).join('; ')}`);
  }
  // Without syncs, a slow write has waited for etcd and not for the disk.
  const server = await parts.create('etcd', 'footprint', ['--unsafe-no-fsync']);
  await server.start();
  const client = new Client({ endpoints: `127.0.0.1:${server.port}` });
  const incident = await fillCluster(client, objects).finally(() => client.close());
  parts.progress(`footprint: ${objects} objects, ${Math.round(server.databaseBytes() / 1e6)} MB`);
  const snapshots = await costsOf(SNAPSHOT_ROW, parts, server, incident);
  const unit = medianOf(snapshots.map(({ cpuSeconds }) => cpuSeconds)) ?? 0;
  const figures = figuresOf(SNAPSHOT_ROW, snapshots, unit);
  for (const row of rows) {
    await parts.attempt(`footprint, ${row.title}`, async () => {
      figures.push(...figuresOf(row, await costsOf(row, parts, server, incident), unit));
    });
  }
  await parts.end(server);
  return figures;
}

async function costsOf(
  row: Row,
  parts: BenchParts,
  server: ServerProcess,
  incident: Incident,
): Promise<Cost[]> {
  const costs: Cost[] = [];
  const measure = async (work: () => Promise<number>): Promise<void> => {
    // The garbage of earlier work must not be collected at the expense of this one.
    await server.stop();
    await server.start();
    await parts.pause();
    const cost = await costOf(server, work);
    costs.push(cost);
    parts.progress(`${row.title}: ${cost.cpuSeconds.toFixed(2)} s of etcd's CPU time`);
  };
  for (let run = 0; run < parts.options.runs; run++) {
    const directory = mkdtempSync(join(parts.directory, 'footprint-'));
    const scene = { parts, endpoint: `127.0.0.1:${server.port}`, incident, directory, measure };
    await row.run(scene).finally(() => rmSync(directory, { recursive: true }));
  }
  return costs;
}

/** @param snapshotSeconds etcd's CPU time for a snapshot */
function figuresOf(row: Row, costs: readonly Cost[], snapshotSeconds: number): Figure[] {
  const figure = (title: string, unit: string, read: (cost: Cost) => number, ceiling?: number) =>
    plainFigure(
      {
        workload: 'footprint',
        title,
        unit,
        target: ceiling === undefined ? undefined : { ceiling },
      },
      new Map([['ours', costs.map(read)]]),
    );
  const answer = figure('  answer after', 's', (cost) => cost.answerSeconds);
  const isLong = row.most !== undefined && (answer.values.ours ?? 0) > BRIEF_SECONDS;
  return [
    figure(row.title, 'snapshots', (cost) => cost.cpuSeconds / snapshotSeconds, row.most),
    figure("  etcd's allocations", 'MB', (cost) => cost.allocatedBytes / 1e6),
    figure(
      `  writes over ${SLOW_MILLIS} ms`,
      '%',
      (cost) => 100 * cost.slowShare,
      isLong ? MAX_SLOW_PERCENT : undefined,
    ),
    answer,
  ];
}
