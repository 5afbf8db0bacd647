import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Figure } from '../figures/results.js';
import { type Maintenance, maintenanceOf } from '../harness/maintenance.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { inRounds, MEBIBYTE, type Reading } from '../harness/rounds.js';
import type { ServerProcess } from '../harness/server-process.js';
import { runTool } from '../harness/tool-process.js';
import { BYTES_PER_NODE } from '../load/kubernetes-traffic.js';

/** Share of the objects that are written twice, so that a compaction has something to remove. */
const UPDATED_SHARE = 1 / 4;
const PROBE_PAUSE_MILLIS = 20;
/** With these, a new member needs a snapshot, however small the database is. */
const FLAGS = ['--snapshot-catchup-entries=100', `--quota-backend-bytes=${2 ** 40}`];

/** Measures the maintenance of a database with `--gigabytes` of Kubernetes' objects. */
export function largeFigures(parts: BenchParts): Promise<Figure[]> {
  const { gigabytes } = parts.options;
  const nodes = Math.ceil((gigabytes * 1e9) / BYTES_PER_NODE / (1 + UPDATED_SHARE));
  return inRounds(parts, 'large', async (kind) => {
    const server = await parts.create(kind, 'large', FLAGS);
    try {
      await server.start();
      for (const share of [1, UPDATED_SHARE]) {
        await parts.load(server, { kind: 'kubernetes', nodes, extent: { share } });
      }
      const file = server.databaseBytes() / MEBIBYTE;
      await server.kill();
      const afterKill = await server.start();
      await server.stop();
      const afterStop = await server.start();
      return [
        { title: `${gigabytes} GB of values: file`, unit: 'MiB', value: file },
        { title: 'restart', unit: 's', value: afterStop },
        { title: 'restart after a kill', unit: 's', value: afterKill },
        ...(await maintain(parts, kind, server)),
      ];
    } finally {
      await parts.end(server);
    }
  });
}

async function maintain(
  parts: BenchParts,
  kind: ServerKind,
  server: ServerProcess,
): Promise<Reading[]> {
  const calls = maintenanceOf(server);
  const snapshot = join(parts.directory, 'large.snapshot');
  const save = [`--endpoints=127.0.0.1:${server.port}`, 'snapshot', 'save', snapshot];
  let learner: ServerProcess | undefined;
  const steps: Record<string, () => Promise<unknown>> = {
    HashKV: () => calls.hashKv(),
    compaction: async () => calls.compact(await calls.revision()),
    defragmentation: () => calls.defragment(),
    "snapshot by etcd's etcdctl": () => runTool(parts.tool('etcd', 'etcdctl'), save),
    "snapshot by each one's own etcdctl": () => runTool(parts.tool(kind, 'etcdctl'), save),
    "a new member's catch-up": async () => {
      learner = await parts.createJoining(kind, server, FLAGS);
      await calls.addLearner(learner.peerUrl);
      await learner.start({ serializable: true });
    },
  };
  const readings: Reading[] = [];
  try {
    for (const [title, step] of Object.entries(steps)) {
      readings.push(...(await besideWrites(title, step, calls)));
      rmSync(snapshot, { force: true });
    }
  } finally {
    calls.close();
    // Removing gigabytes blocks this process, so it must not be part of a step.
    learner?.killNow();
    if (learner !== undefined) await parts.end(learner);
  }
  return readings;
}

async function besideWrites(
  title: string,
  step: () => Promise<unknown>,
  calls: Maintenance,
): Promise<Reading[]> {
  await calls.putSmall();
  const start = performance.now();
  let seconds: number | undefined;
  let longest = 0;
  const probe = async (): Promise<void> => {
    while (seconds === undefined) {
      const began = performance.now();
      await calls.putSmall().catch((error: unknown) => {
        // A write that timed out has waited that long, too.
        if (!String(error).includes('timed out')) throw error;
      });
      longest = Math.max(longest, performance.now() - began);
      await sleep(PROBE_PAUSE_MILLIS);
    }
  };
  const stepping = step().finally(() => {
    seconds = (performance.now() - start) / 1000;
  });
  await Promise.all([stepping, probe()]);
  return [
    { title, unit: 's', value: seconds ?? 0 },
    { title: '  longest write meanwhile', unit: 'ms', value: longest },
  ];
}
