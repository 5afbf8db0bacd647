import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Figure } from '../figures/results.js';
import type { BenchParts } from '../harness/parts.js';
import { inRounds, type Reading } from '../harness/rounds.js';
import type { ServerProcess } from '../harness/server-process.js';
import { benchKey } from '../load/requests.js';
import { fillLoad } from './workloads.js';

interface Row {
  readonly title: string;
  readonly calls: number;
  readonly args: readonly string[];
}

const PUT = ['put', '--val-size=256', '--key-space-size=100000'];
const HUNDRED = ['--conns=100', '--clients=100'];

/** The first row meets a server that has just started. */
const ROWS: readonly Row[] = [
  {
    title: 'put, 1 client, cold',
    calls: 5000,
    args: PUT,
  },
  {
    title: 'put, 100 connections',
    calls: 50_000,
    args: [...HUNDRED, ...PUT],
  },
  {
    title: 'get, 100 connections',
    calls: 50_000,
    args: [...HUNDRED, 'range', String(benchKey(0))],
  },
  {
    title: 'lease keep-alive, 1 client',
    calls: 10_000,
    args: ['lease-keepalive'],
  },
];

/** Runs etcd's `tools/benchmark`, which uses etcd's Go client. */
export function goClientFigures(parts: BenchParts, program: string): Promise<Figure[]> {
  const run = async (server: ServerProcess, row: Row): Promise<Reading[]> => {
    const before = server.cpuSeconds();
    const args = [`--endpoints=127.0.0.1:${server.port}`, ...row.args, `--total=${row.calls}`];
    const { stdout } = await promisify(execFile)(program, args, { maxBuffer: 2 ** 26 });
    const micros = (1e6 * (server.cpuSeconds() - before)) / row.calls;
    const rate = Number(/Requests\/sec:\s*([\d.]+)/.exec(stdout)?.[1]);
    if (!(rate > 0) || stdout.includes('Error distribution')) throw new Error(stdout);
    return [
      { title: `Go client: ${row.title}`, unit: 'calls/s', value: rate },
      { title: '  server CPU each', unit: 'µs', value: micros },
    ];
  };
  return inRounds(parts, 'go-client', async (kind) => {
    const server = await parts.create(kind, 'go-client');
    const readings: Reading[] = [];
    try {
      await server.start();
      await parts.load(server, fillLoad(1));
      for (const row of ROWS) readings.push(...(await run(server, row)));
    } finally {
      await parts.end(server);
    }
    return readings;
  });
}
