import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Figure, rateFigure } from '../figures/results.js';
import { ClusterProcesses, type Roles } from '../harness/cluster-processes.js';
import type { BenchOptions, ServerKind } from '../harness/options.js';
import type { ServerProgram } from '../harness/server-process.js';
import type { LoadJob, LoadResult } from '../load/job.js';
import {
  cacheWarmUp,
  fillLoad,
  type Load,
  manyCalls,
  oneCall,
  type RunSettings,
} from '../server/workloads.js';
import { lightLoadFigures } from './light-load-bench.js';

interface ClusterWorkload {
  readonly title: string;
  readonly unit: string;
  /** The member that receives the load. */
  readonly through: keyof Roles;
  /**
   * Whether the workload reads. If so, the members are restarted first. `Bench.#restart` explains
   * why.
   */
  readonly isRead?: boolean;
  /** Minimum ratio of our rate to etcd's. */
  readonly target?: number;
  readonly load: (settings: Pick<RunSettings, 'seconds' | 'keys'>) => Load;
}

const CLUSTER_WORKLOADS: readonly ClusterWorkload[] = [
  {
    title: '3 members: put, 1 client, leader',
    unit: 'puts/s',
    through: 'leader',
    load: ({ seconds, keys }) => oneCall({ type: 'put', keyCount: keys }, seconds),
  },
  {
    title: '3 members: put, 1,000 in flight, leader',
    unit: 'puts/s',
    through: 'leader',
    target: 1,
    load: ({ seconds, keys }) => manyCalls({ type: 'put', keyCount: keys }, seconds),
  },
  {
    title: '3 members: put, 1,000 in flight, follower',
    unit: 'puts/s',
    through: 'follower',
    target: 1,
    load: ({ seconds, keys }) => manyCalls({ type: 'put', keyCount: keys }, seconds),
  },
  {
    title: '3 members: get, linearizable, 1,000 in flight, follower',
    unit: 'gets/s',
    through: 'follower',
    isRead: true,
    target: 1,
    load: ({ seconds, keys }) =>
      manyCalls({ type: 'get', keyCount: keys, serializable: false }, seconds),
  },
];

export interface ClusterBenchOptions {
  readonly options: BenchOptions;
  /** An existing directory for the data of all clusters. */
  readonly directory: string;
  readonly progress: (text: string) => void;
  /** Returns the program for a member. */
  readonly program: (kind: ServerKind, label: string) => ServerProgram;
  readonly runLoad: (job: LoadJob) => Promise<LoadResult>;
  /**
   * Runs a part of the benchmark. If it fails, the error is recorded and the benchmark continues.
   */
  readonly attempt: (what: string, work: () => Promise<void>) => Promise<void>;
  /** Waits a moment, so that background work of the last run does not affect the next one. */
  readonly pause: () => Promise<void>;
}

/** Measures a cluster of three etcdkit members and a cluster of three etcd members, in turn. */
export class ClusterBench {
  readonly #options: ClusterBenchOptions;
  readonly #clusters = new Map<ServerKind, ClusterProcesses>();

  constructor(options: ClusterBenchOptions) {
    this.#options = options;
  }

  /** Kills all members without waiting for them to exit. */
  killNow(): void {
    for (const cluster of this.#clusters.values()) cluster.killNow();
  }

  async run(): Promise<Figure[]> {
    const figures: Figure[] = [];
    const isProfiled = this.#options.options.profileDirectory !== undefined;
    // With profiling, each workload gets its own cluster, so that each profile covers one workload.
    const groups = isProfiled ? CLUSTER_WORKLOADS.map((only) => [only]) : [CLUSTER_WORKLOADS];
    for (const [index, group] of groups.entries()) {
      await this.#start(`cluster-${index}`, this.#options.options.keys);
      for (const workload of group) figures.push(await this.#rate(workload));
      await this.#end();
    }
    return figures;
  }

  /** Measures what the members cost when idle and at 20 requests a second. */
  async lightLoad(): Promise<Figure[]> {
    const { options, attempt } = this.#options;
    let figures: Figure[] = [];
    await this.#start('light-load', 1);
    await attempt('light load', async () => {
      figures = await lightLoadFigures(this.#clusters, options.runs);
    });
    await this.#end();
    return figures;
  }

  async #start(label: string, keys: number): Promise<void> {
    const { options, attempt, directory, program } = this.#options;
    for (const kind of options.servers) {
      await attempt(`${kind}, start of three members`, async () => {
        const own = join(directory, `${kind}-${label}`);
        mkdirSync(own);
        const cluster = await ClusterProcesses.create(own, (member) =>
          program(kind, `${label}-${member}`),
        );
        this.#clusters.set(kind, cluster);
        await cluster.start();
        await this.#load(cluster, 'leader', fillLoad(keys));
      });
    }
  }

  async #restart(): Promise<void> {
    for (const [kind, cluster] of this.#clusters) {
      await this.#options.attempt(`${kind}, restart of three members`, async () => {
        await cluster.stop();
        await cluster.start();
      });
    }
  }

  async #end(): Promise<void> {
    const { attempt } = this.#options;
    for (const [kind, cluster] of this.#clusters) {
      await attempt(`${kind}, comparison of three members`, () => cluster.verifyEqual());
      await cluster.stop();
      this.#clusters.delete(kind);
      rmSync(cluster.directory, { recursive: true, force: true });
    }
  }

  async #rate({ title, unit, through, isRead, target, load }: ClusterWorkload): Promise<Figure> {
    const { options, attempt, pause, progress } = this.#options;
    if (isRead === true) await this.#restart();
    const results = new Map<ServerKind, LoadResult[]>();
    for (const kind of this.#clusters.keys()) results.set(kind, []);
    for (let run = 0; run < options.runs; run++) {
      // Alternate the order, so that side effects of one run affect both clusters equally.
      const order = run % 2 === 0 ? [...this.#clusters] : [...this.#clusters].reverse();
      for (const [kind, cluster] of order) {
        await attempt(`${kind}, ${title}`, async () => {
          const warmUp = run === 0 ? cacheWarmUp(load(options)) : undefined;
          if (warmUp !== undefined) await this.#load(cluster, through, warmUp);
          await pause();
          const result = await this.#load(cluster, through, load(options));
          const rate = Math.round(result.completed / result.seconds);
          progress(`${title}: ${kind} ${rate.toLocaleString('en-US')} ${unit}`);
          results.get(kind)?.push(result);
        });
      }
    }
    return rateFigure(
      {
        workload: 'cluster',
        title,
        unit,
        target: target === undefined ? undefined : { least: target },
      },
      results,
    );
  }

  async #load(cluster: ClusterProcesses, through: keyof Roles, load: Load): Promise<LoadResult> {
    const { port } = (await cluster.roles())[through];
    const result = await this.#options.runLoad({ ...load, port, serverPids: cluster.pids });
    if (result.failed > 0) {
      throw new Error(`${result.failed} failures, the first: ${result.firstFailure}`);
    }
    return result;
  }
}
