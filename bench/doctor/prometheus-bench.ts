import { READINGS } from '../../src/tools/doctor/series/readings.js';
import { startPrometheus } from '../../test/support/prometheus.js';
import { type Figure, plainFigure } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';

const MAX_SECONDS = 10;
const MAX_MEGABYTES = 250;
const HOUR_MILLIS = 3_600_000;
/** The default of `--many-keys` makes this seven days. */
const HOURS_PER_MILLION_KEYS = 7 * 24;
const END_MILLIS = Date.parse('2025-01-08T00:00:00Z');
const SCRAPE_MILLIS = 15_000;
const MEMBERS = ['a1', 'b2', 'c3'];
/** A member has about this many series that no query reads. They only fill the index. */
const UNREAD_SERIES = 1400;
/** A healthy member under a steady load. The first match gives a gauge, or a rise per scrape. */
const AMOUNTS: readonly (readonly [RegExp, number])[] = [
  [/slow_|handled|failures|leader_changes|defrag|pending|expired|Snapshot|Authenticate/, 0],
  [/has_leader/, 1],
  [/start_time/, 1_700_000_000],
  [/quota/, 2 ** 33],
  [/scrape_duration/, 0.012_345_678],
  [/seconds_(sum|total)/, 1.234_567_890_123],
  [/bytes/, 12_345_678],
  [/./, 1234],
];

type Labels = Readonly<Record<string, string>>;

/** Measures `doctor --prometheus` on a week of three members in a real Prometheus. */
export async function prometheusFigures(parts: BenchParts): Promise<Figure[]> {
  const hours = Math.ceil((parts.options.manyKeys / 1e6) * HOURS_PER_MILLION_KEYS);
  const start = END_MILLIS - hours * HOUR_MILLIS;
  const runs: ToolRun[] = [];
  await parts.attempt('prometheus', async () => {
    // Remote writes are many times faster than promtool. Long blocks let old samples in.
    const { url, stop } = await startPrometheus({
      flags: ['--web.enable-remote-write-receiver', '--storage.tsdb.min-block-duration=60d'],
    });
    try {
      for (const id of MEMBERS) await writeMember(url, id, start);
      const [since, until] = [start, END_MILLIS].map((time) => new Date(time).toISOString());
      const argv = ['doctor', `--prometheus=${url}`, `--since=${since}`, `--until=${until}`];
      while (runs.length < parts.options.runs)
        runs.push(await runTool(parts.tool('ours', 'etcdkit'), argv));
    } finally {
      await stop();
    }
  });
  if (runs.length === 0) return [];
  const workload = 'prometheus';
  const title = `doctor on ${hours} hours of three members in Prometheus`;
  const ours = (read: (run: ToolRun) => number) =>
    new Map<ServerKind, number[]>([['ours', runs.map(read)]]);
  return [
    plainFigure(
      { workload, title, unit: 's', target: { ceiling: MAX_SECONDS } },
      ours(({ seconds }) => seconds),
    ),
    plainFigure(
      { workload, title: '  peak memory', unit: 'MB', target: { ceiling: MAX_MEGABYTES } },
      ours(({ peak }) => peak / 1e6),
    ),
  ];
}

async function writeMember(url: string, id: string, start: number): Promise<void> {
  const target = { job: 'kube-etcd', namespace: 'kube-system', instance: `${id}:2381` };
  const template = Array.from({ length: (END_MILLIS - start) / SCRAPE_MILLIS }, (_, at) =>
    sample(start + at * SCRAPE_MILLIS),
  );
  const samples = Buffer.concat(template);
  const sampleBytes = samples.length / template.length;
  const write = (labels: Labels, valueAt: (scrape: number) => number) => {
    for (const at of template.keys())
      samples.writeDoubleLE(valueAt(at), at * sampleBytes + VALUE_OFFSET);
    return remoteWrite(url, timeSeries({ ...target, ...labels }, samples));
  };
  await write({ __name__: 'etcd_server_id', server_id: id }, () => 1);
  for (const peer of MEMBERS)
    await write({ __name__: 'etcd_network_known_peers', Local: id, Remote: peer }, () => 1);
  const written = new Set<string>();
  for (const { metric, labels, isCounter } of Object.values(READINGS)) {
    let all: Labels[] = [{ __name__: metric }];
    for (const [name, values] of Object.entries(labels))
      all = all.flatMap((each) => values.map((value) => ({ ...each, [name]: value })));
    for (const each of all) {
      const text = JSON.stringify(each);
      if (written.has(text)) continue;
      written.add(text);
      const amount = AMOUNTS.find(([pattern]) => pattern.test(text))?.[1] ?? 0;
      await write(each, (scrape) => (isCounter ? amount * scrape : amount));
    }
  }
  const unread = Array.from({ length: UNREAD_SERIES }, (_, at) =>
    timeSeries(
      { ...target, __name__: 'grpc_server_handled_total', grpc_method: `Other${at}` },
      sample(start),
    ),
  );
  await remoteWrite(url, Buffer.concat(unread));
}

/** Where {@link sample} has its value. */
const VALUE_OFFSET = 3;

/** Encodes a `prometheus.Sample`: a double in field 1, and the time in field 2. */
function sample(time: number): Buffer {
  return field(2, Buffer.of(0x09), Buffer.alloc(8), Buffer.of(0x10), varint(time));
}

function timeSeries(labels: Labels, samples: Buffer): Buffer {
  const pairs = Object.entries(labels)
    .sort()
    .map(([name, value]) => field(1, field(1, Buffer.from(name)), field(2, Buffer.from(value))));
  return field(1, ...pairs, samples);
}

function field(number: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.of((number << 3) | 2), varint(content.length), content]);
}

function varint(value: number): Buffer {
  if (value < 128) return Buffer.of(value);
  return Buffer.of(128 + (value % 128), ...varint(Math.floor(value / 128)));
}

async function remoteWrite(url: string, request: Buffer): Promise<void> {
  // Snappy's format, with all bytes in one literal.
  const literal = Buffer.of(0xfc, 0, 0, 0, 0);
  literal.writeUInt32LE(request.length - 1, 1);
  const body = Buffer.concat([varint(request.length), literal, request]);
  const response = await fetch(`${url}/api/v1/write`, { method: 'POST', body });
  if (!response.ok) throw new Error(`remote write: ${await response.text()}`);
}
