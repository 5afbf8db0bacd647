import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Figure, plainFigure } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';

const MEGABYTE = 1e6;
const MAX_MEGABYTES = 250;
/** The default of `--many-keys` makes this a log of 1 GB. */
const BYTES_PER_KEY = 1000;
const REQUESTS_PER_WRITE = 1000;
const START_MILLIS = Date.parse('2025-01-01T00:00:00Z');
const READ_GAP_MILLIS = 50;
const QUIET_MILLIS = 600_000;
const RESOURCES = ['pods', 'leases', 'configmaps', 'secrets', 'events', 'deployments'];

/** Measures `doctor --log` on a large server log, beside `jq` picking out the warnings. */
export async function serverLogFigures(parts: BenchParts): Promise<Figure[]> {
  const file = join(parts.directory, 'large-server.log');
  const bytes = parts.options.manyKeys * BYTES_PER_KEY;
  const [ours, jq]: [ToolRun[], ToolRun[]] = [[], []];
  await parts.attempt('server-log', async () => {
    await writeServerLog(file, bytes);
    while (ours.length < parts.options.runs) {
      ours.push(await runTool(parts.tool('ours', 'etcdkit'), ['doctor', '--log', file]));
      jq.push(await runTool({ command: 'jq', args: ['-c', 'select(.level=="warn")'] }, [file]));
    }
  });
  await rm(file, { force: true });
  if (jq.length === 0) return [];
  const workload = 'server-log';
  const title = `doctor on a server log of ${bytes / MEGABYTE} MB, beside jq`;
  return [
    plainFigure(
      { workload, title, unit: 's', target: { most: 0.5 } },
      new Map<ServerKind, number[]>([
        ['ours', ours.map(({ seconds }) => seconds)],
        ['etcd', jq.map(({ seconds }) => seconds)],
      ]),
    ),
    plainFigure(
      { workload, title: '  peak memory', unit: 'MB', target: { ceiling: MAX_MEGABYTES } },
      new Map<ServerKind, number[]>([['ours', ours.map(({ peak }) => peak / MEGABYTE)]]),
    ),
  ];
}

/** Writes twenty slow reads for each second, each with another key and another client. */
async function writeServerLog(path: string, bytes: number): Promise<void> {
  await using file = await open(path, 'w');
  let next = 0;
  for (let written = 0; written < bytes;) {
    const text = Array.from({ length: REQUESTS_PER_WRITE }, () => linesOfRead(next++)).join('');
    await file.appendFile(text);
    written += text.length;
  }
  // A later line shows that the incident is over, so that the doctor exits with 0.
  const ts = new Date(START_MILLIS + READ_GAP_MILLIS * next + QUIET_MILLIS).toISOString();
  const line = { level: 'info', ts, caller: 'mvcc/index.go:194', msg: 'compact tree index' };
  await file.appendFile(`${JSON.stringify(line)}\n`);
}

/** Returns the three lines that etcd 3.6 logs for one slow read. */
function linesOfRead(number: number): string {
  const millis = 300 + (number % 400);
  const end = START_MILLIS + READ_GAP_MILLIS * number;
  const [ts, start] = [end, end - millis].map((time) =>
    new Date(time).toISOString().replace('Z', '123Z'),
  );
  const key = `/registry/${RESOURCES[number % RESOURCES.length]}/team-${number % 9973}/object-${number}`;
  const request = `key:"${key}" limit:1 `;
  const took = `${millis}.123456ms`;
  const trace = `trace[${1_000_000_000 + number}]`;
  const lines = [
    {
      level: 'warn',
      ts,
      caller: 'txn/util.go:93',
      msg: 'apply request took too long',
      took,
      'expected-duration': '100ms',
      prefix: 'read-only range ',
      request,
      response: 'range_response_count:1 size:2345',
    },
    {
      level: 'info',
      ts,
      caller: 'traceutil/trace.go:172',
      msg: `${trace} range`,
      detail: `{range_begin:${key}; range_end:; response_count:1; response_revision:${number}; }`,
      duration: took,
      start,
      end: ts,
      steps: [
        `${trace} 'agreement among raft nodes before linearized reading'  (duration: ${took})`,
      ],
      step_count: 1,
    },
    {
      level: 'warn',
      ts,
      caller: 'v3rpc/interceptor.go:202',
      msg: 'request stats',
      'start time': start,
      'time spent': took,
      remote: `10.0.${number % 251}.${number % 241}:${32_768 + (number % 28_000)}`,
      'response type': '/etcdserverpb.KV/Range',
      'request count': 0,
      'request size': 60,
      'response count': 1,
      'response size': 2369,
      'request content': request,
    },
  ];
  return lines.map((line) => `${JSON.stringify(line)}\n`).join('');
}
