import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../src/client/client.js';
import { type Figure, plainFigure } from '../figures/results.js';
import type { ClusterProcesses } from '../harness/cluster-processes.js';
import type { ServerKind } from '../harness/options.js';
import { MEBIBYTE } from '../harness/rounds.js';

/** A step is one put and one linearizable get. These many let V8 compile the server's code. */
const WARM_UP_STEPS = 6000;
const SETTLE_MILLIS = 20_000;
const STEP_MILLIS = 100;
/** The length of one measurement. */
const RUN_MILLIS = 20_000;
const KEYS = 200;
const VALUE = 'x'.repeat(800);

type Clusters = ReadonlyMap<ServerKind, ClusterProcesses>;
type Samples = Map<ServerKind, number[]>;

/**
 * Measures three members when idle, and at ten puts and ten gets a second with a watcher. At this
 * load the clusters hardly compete, so they run at the same time and meet the same machine.
 */
export async function lightLoadFigures(clusters: Clusters, runs: number): Promise<Figure[]> {
  const clients = [...clusters.values()].map(({ members }) =>
    members.map(({ port }) => new Client({ endpoints: `127.0.0.1:${port}` })),
  );
  const load = async (steps: number, stepMillis: number): Promise<void> => {
    await Promise.all(clients.map((ofCluster) => loadCluster(ofCluster, steps, stepMillis)));
  };
  try {
    await load(WARM_UP_STEPS, 0);
    await sleep(SETTLE_MILLIS);
    const idle = await cpuDuring(clusters, runs, () => sleep(RUN_MILLIS));
    const light = await cpuDuring(clusters, runs, () =>
      load(RUN_MILLIS / STEP_MILLIS, STEP_MILLIS),
    );
    const memory: Samples = new Map(
      [...clusters].map(([kind, { members }]) => [
        kind,
        members.map((member) => member.memory().anonymous / MEBIBYTE),
      ]),
    );
    return [
      figure('3 members: CPU time when idle', '% of a core', idle),
      figure('3 members: CPU time at 20 requests a second', '% of a core', light),
      figure('  anonymous memory of one member', 'MiB', memory),
    ];
  } finally {
    for (const client of clients.flat()) client.close();
  }
}

/** Sends each step to the next member, while the first member's client watches the keys. */
async function loadCluster(
  clients: readonly Client[],
  steps: number,
  stepMillis: number,
): Promise<void> {
  const clientOf = (step: number): Client => clients[step % clients.length] as Client;
  const { header } = await clientOf(0).kv.range({ key: '/app/0' });
  const watch = async (): Promise<void> => {
    const startRevision = (header?.revision ?? 0) + 1;
    let seen = 0;
    for await (const { events } of clientOf(0).watch.watch({
      key: '/app/',
      rangeEnd: '/app0',
      startRevision,
    })) {
      seen += events.length;
      if (seen >= steps) return;
    }
  };
  const send = async (): Promise<void> => {
    for (let step = 0; step < steps; step++) {
      const pause = sleep(stepMillis);
      await clientOf(step).put(`/app/${step % KEYS}`, VALUE);
      await clientOf(step).get('/app/0');
      await pause;
    }
  };
  await Promise.all([watch(), send()]);
}

/** Returns the CPU time of each cluster during each run of `work`, in percent of one core. */
async function cpuDuring(
  clusters: Clusters,
  runs: number,
  work: () => Promise<void>,
): Promise<Samples> {
  const cpuSeconds = ({ members }: ClusterProcesses): number =>
    members.reduce((sum, member) => sum + member.cpuSeconds(), 0);
  const samples: Samples = new Map([...clusters.keys()].map((kind) => [kind, []]));
  for (let run = 0; run < runs; run++) {
    const starts = [...clusters].map(([kind, cluster]) => ({
      kind,
      cluster,
      before: cpuSeconds(cluster),
    }));
    const startMillis = performance.now();
    await work();
    const seconds = (performance.now() - startMillis) / 1000;
    for (const { kind, cluster, before } of starts) {
      samples.get(kind)?.push((100 * (cpuSeconds(cluster) - before)) / seconds);
    }
  }
  return samples;
}

function figure(title: string, unit: string, samples: Samples): Figure {
  return plainFigure({ workload: 'light-load', title, unit, target: undefined }, samples);
}
