import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, cpus, tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Figure } from '../../bench/figures/results.js';
import type { BenchOptions } from '../../bench/harness/options.js';
import { figuresOf, figureTable, footprintTable, withFigures } from './figure-tables.js';
import { withHeadlines } from './headline-figures.js';

const PAGE = 'docs/performance.md';

interface Table {
  /** Options of the bench. */
  readonly args: string;
  /** Matches the titles of the figures that the page leaves out. */
  readonly without?: RegExp;
  /** Default: etcdkit beside etcd. */
  readonly format?: typeof figureTable;
}

/** The tables of the page, by the names in its comments. */
const TABLES: Readonly<Record<string, Table>> = {
  everyday: { args: '--only everyday --runs 3 --megabytes 280', without: /memory/ },
  'everyday-large': { args: '--only everyday --runs 3 --megabytes 2000' },
  questions: { args: '--only questions --runs 3', without: /memory/ },
  footprint: {
    args: '--only footprint --runs 3 --objects 150000 --seconds 30',
    format: footprintTable,
  },
  'go-client': { args: '--only go-client --runs 3', without: /CPU/ },
  apiserver: { args: '--only apiserver --runs 3', without: /idle|resident/ },
  'light-load': { args: '--only light-load --runs 3' },
  lists: { args: '--only first-range,list --runs 3' },
  large: { args: '--only large --runs 3 --gigabytes 1' },
};

/**
 * Measures the built etcdkit beside a real etcd, and writes each table into the page as soon as it
 * is complete.
 * @param args `--tables LIST`, and after `--` options for the bench that replace the tables' own
 * @throws Error if the bench fails
 */
export function measure(args: readonly string[]): void {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      etcd: { type: 'string' },
      benchmark: { type: 'string' },
      tables: { type: 'string', default: Object.keys(TABLES).join() },
    },
  });
  const { etcd, benchmark } = values;
  if (etcd === undefined) throw new Error('give --etcd');
  if (benchmark === undefined && values.tables.includes('go-client'))
    throw new Error('the table go-client needs --benchmark');
  const tables = values.tables.split(',').map((name) => {
    const table = TABLES[name];
    if (table === undefined) throw new Error(`no table ${name}: ${Object.keys(TABLES).join(', ')}`);
    return { name, ...table };
  });
  for (const { name, args: own, without, format = figureTable } of tables) {
    const programs = [
      '--etcd',
      etcd,
      ...(benchmark === undefined ? [] : ['--benchmark', benchmark]),
    ];
    const { options, figures } = runBench([...own.split(' '), ...programs, ...positionals]);
    const shown = figures.filter(({ title }) => without?.test(title) !== true);
    const before = readFileSync(PAGE, 'utf8');
    const method = conditions(options);
    if (figuresOf(before, 'conditions').trim() !== method)
      console.warn('the page states one method, which has changed: measure all its figures again');
    const page = withFigures(withFigures(before, name, format(shown)), 'conditions', method);
    writeFileSync(PAGE, page);
    writeFileSync('README.md', withHeadlines(readFileSync('README.md', 'utf8'), page));
    console.log(`wrote the table ${name} into ${PAGE}`);
  }
}

function runBench(args: readonly string[]): { options: BenchOptions; figures: Figure[] } {
  const directory = mkdtempSync(join(tmpdir(), 'etcdkit-figures-'));
  // This variable slows every start of Node.js.
  const { NODE_EXTRA_CA_CERTS: _, ...env } = process.env;
  try {
    const file = join(directory, 'bench.json');
    const argv = ['bench/run.js', ...args, '--json', file];
    execFileSync(process.execPath, argv, { stdio: 'inherit', env });
    return JSON.parse(readFileSync(file, 'utf8'));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

function conditions({ etcd, runs }: BenchOptions): string {
  const version = /\d+\.\d+\.\d+/.exec(execFileSync(etcd, ['--version']).toString())?.[0];
  const cores = `${availableParallelism()} cores (${cpus()[0]?.model})`;
  const machine = `${cores} and ${Math.round(totalmem() / 2 ** 30)} GiB`;
  const kind = runs === 1 ? 'One run' : `Medians of ${runs} runs`;
  return `${kind} beside etcd ${version}, with Node.js ${process.versions.node}, on ${machine}.`;
}
