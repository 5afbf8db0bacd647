import type { Figure } from '../figures/results.js';
import { maintenanceOf } from '../harness/maintenance.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { inRounds, MEBIBYTE, type Reading } from '../harness/rounds.js';
import type { ServerProcess } from '../harness/server-process.js';
import type { Load } from '../server/workloads.js';

const REPLAY_NODES = 5000;
/** The second rate shows how much less a write costs when several share a wake-up. */
const REPLAY_SPEEDS = [1, 5];
/** These nodes have about 30 MB of values. They write as much as 1,000 nodes. */
const STALLED = { nodes: 200, speed: 5 };
const STEADY_NODES = 1000;
/** An apiserver compacts every five minutes, up to the revision of five minutes ago. */
const COMPACTION_SECONDS = 300;
const STEADY_PERIODS = 12;

function traffic(nodes: number, seconds: number, speed = 1): Load {
  return { kind: 'kubernetes', nodes, speed, extent: { seconds } };
}

async function withCluster(
  parts: BenchParts,
  kind: ServerKind,
  nodes: number,
  measure: (server: ServerProcess) => Promise<Reading[]>,
): Promise<Reading[]> {
  const server = await parts.createWithTls(kind, 'traffic');
  try {
    await server.start();
    await parts.load(server, { kind: 'kubernetes', nodes, extent: { share: 1 } });
    return await measure(server);
  } finally {
    await parts.end(server);
  }
}

/** Measures latency and cost at the fixed rate at which 5,000 Kubernetes nodes write. */
export function replayFigures(parts: BenchParts): Promise<Figure[]> {
  return inRounds(parts, 'replay', (kind) =>
    withCluster(parts, kind, REPLAY_NODES, async (server) => {
      await parts.load(server, traffic(REPLAY_NODES, parts.options.seconds));
      const readings: Reading[] = [];
      for (const speed of REPLAY_SPEEDS) readings.push(...(await replay(parts, server, speed)));
      return readings;
    }),
  );
}

async function replay(parts: BenchParts, server: ServerProcess, speed: number): Promise<Reading[]> {
  const before = server.cpuSeconds('main');
  const result = await parts.load(server, traffic(REPLAY_NODES, 5 * parts.options.seconds, speed));
  const mainSeconds = server.cpuSeconds('main') - before;
  const each = (seconds: number): number => (1e6 * seconds) / result.completed;
  const title = `writes of 5,000 nodes${speed === 1 ? '' : `, ${speed} times as fast`}`;
  return [
    { title, unit: '/s', value: result.completed / result.seconds },
    { title: '  latency, median', unit: 'ms', value: result.p50Millis },
    { title: '  latency, p99', unit: 'ms', value: result.p99Millis },
    { title: '  server CPU each', unit: 'µs', value: each(result.serverCpuSeconds) },
    { title: '  of it on the first thread', unit: 'µs', value: each(mainSeconds) },
    { title: '  anonymous memory', unit: 'MiB', value: server.memory().anonymous / MEBIBYTE },
    { title: '  database file', unit: 'MiB', value: server.databaseBytes() / MEBIBYTE },
  ];
}

/** Measures how much the file grows while a client does not read its snapshot. */
export function stalledSnapshotFigures(parts: BenchParts): Promise<Figure[]> {
  return inRounds(parts, 'stalled-snapshot', (kind) =>
    withCluster(parts, kind, STALLED.nodes, async (server) => {
      const maintenance = maintenanceOf(server);
      try {
        await maintenance.stallSnapshot();
        const before = await maintenance.size();
        await parts.load(server, traffic(STALLED.nodes, 5 * parts.options.seconds, STALLED.speed));
        const value = ((await maintenance.size()) - before) / MEBIBYTE;
        const title = 'growth of the database during a stalled snapshot';
        return [{ title, unit: 'MiB', value }];
      } finally {
        maintenance.close();
      }
    }),
  );
}

/** Follows memory, file size and latency through an hour of updates with compaction. */
export function steadyFigures(parts: BenchParts): Promise<Figure[]> {
  const once = { ...parts, options: { ...parts.options, runs: 1 } };
  return inRounds(once, 'steady', (kind) =>
    withCluster(parts, kind, STEADY_NODES, async (server) => {
      const maintenance = maintenanceOf(server);
      const readings: Reading[] = [];
      let revision = 0;
      try {
        for (let period = 1; period <= STEADY_PERIODS; period++) {
          const earlier = revision;
          revision = await maintenance.revision();
          const [{ p99Millis }] = await Promise.all([
            parts.load(server, traffic(STEADY_NODES, COMPACTION_SECONDS)),
            earlier > 0 && maintenance.compact(earlier),
          ]);
          const title = `after ${(period * COMPACTION_SECONDS) / 60} minutes: anonymous memory`;
          const latest = [
            { title, unit: 'MiB', value: server.memory().anonymous / MEBIBYTE },
            { title: '  database file', unit: 'MiB', value: server.databaseBytes() / MEBIBYTE },
            { title: '  latency, p99', unit: 'ms', value: p99Millis },
          ];
          parts.progress(`${title}, file, p99: ${latest.map(({ value }) => value.toFixed(0))}`);
          readings.push(...latest);
        }
      } finally {
        maintenance.close();
      }
      return readings;
    }),
  );
}
