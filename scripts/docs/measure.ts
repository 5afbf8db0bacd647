import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { BenchOptions } from '../../bench/options.js';
import type { Figure } from '../../bench/results.js';
import { ServerProcess, type ServerProgram } from '../../bench/server-process.js';
import type { WorkloadName } from '../../bench/workloads.js';
import type { ChartGroup, ChartRow } from './chart.js';

/** The workloads of the chart, with their titles there. */
const TITLES = {
  'put-one': 'puts of one client',
  put: 'puts, 1,000 in flight',
  get: 'cached gets, 1,000 in flight',
  'first-range': 'uncached ranges of 1,000 keys',
} satisfies Partial<Record<WorkloadName, string>>;
/** How long an empty server runs before its memory is read. */
const SETTLE_MILLIS = 3000;

/**
 * Measures the built etcdkit beside a real etcd.
 * @param args options of the bench, such as `--etcd PATH`
 * @throws Error if the bench fails, or measures only one of the servers
 */
export async function measure(args: readonly string[]): Promise<ChartGroup> {
  const directory = mkdtempSync(join(tmpdir(), 'etcdkit-chart-'));
  try {
    const file = join(directory, 'bench.json');
    const only = Object.keys(TITLES).join();
    const argv = ['bench/run.js', '--only', only, '--seconds', '3', ...args, '--json', file];
    execFileSync(process.execPath, argv, { stdio: 'inherit' });
    const { options, figures }: { options: BenchOptions; figures: Figure[] } = JSON.parse(
      readFileSync(file, 'utf8'),
    );
    const empty: ChartRow = {
      title: 'anonymous memory, empty server',
      unit: 'MiB',
      better: 'less',
      ours: await emptyMebibytes({ command: process.execPath, args: ['bin/etcd.js'] }, directory),
      etcd: await emptyMebibytes({ command: options.etcd, args: [] }, directory),
    };
    const version = /\d+\.\d+\.\d+/.exec(execFileSync(options.etcd, ['--version']).toString());
    const keys = options.keys.toLocaleString('en-US');
    return {
      title: 'With our load generator, which packs many requests into few packets',
      conditions: `etcd ${version?.[0]}, Node.js ${process.versions.node}, ${availableParallelism()} cores, ${keys} keys`,
      rows: [...Object.entries(TITLES).map(([name, title]) => rate(figures, name, title)), empty],
    };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

function rate(figures: readonly Figure[], name: string, title: string): ChartRow {
  const { ours, etcd } = figures.find(({ workload }) => workload === name)?.values ?? {};
  if (ours === undefined || etcd === undefined) throw new Error(`${name} lacks a figure`);
  return { title, unit: '/s', better: 'more', ours: Math.round(ours), etcd: Math.round(etcd) };
}

async function emptyMebibytes(program: ServerProgram, parent: string): Promise<number> {
  const directory = mkdtempSync(join(parent, 'empty-'));
  const server = await ServerProcess.create({ program, directory });
  await server.start();
  try {
    await setTimeout(SETTLE_MILLIS);
    return Math.round(server.memory().anonymous / 2 ** 20);
  } finally {
    await server.stop();
  }
}
