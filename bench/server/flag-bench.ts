import { join } from 'node:path';
import {
  type CostPair,
  costFigures,
  type Figure,
  rateFigure,
  type Target,
} from '../figures/results.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess } from '../harness/server-process.js';
import type { LoadResult } from '../load/job.js';
import {
  AUDITED_WORKLOADS,
  fillLoad,
  type RateWorkload,
  TRANSPORT_WORKLOADS,
  type WorkloadName,
} from './workloads.js';

/** A flag of our server whose cost is measured. */
interface MeasuredFlag {
  readonly workload: WorkloadName;
  readonly flag: string;
  /** Completes "with ...". */
  readonly feature: string;
  /** If set, the server without the flag gets a row too. Completes "with ...". */
  readonly usual?: string;
  readonly loads: readonly RateWorkload[];
  readonly target: Target | undefined;
}

/** Measures what a flag costs by comparing two etcdkit servers, one with it and one without. */
export class FlagBench {
  readonly #parts: BenchParts;

  constructor(parts: BenchParts) {
    this.#parts = parts;
  }

  async run(): Promise<Figure[]> {
    const { options, directory } = this.#parts;
    if (!options.servers.includes('ours')) return [];
    const flags: MeasuredFlag[] = [
      {
        workload: 'audit',
        flag: `--audit-log=${join(directory, 'audit.log')}`,
        feature: 'an audit log',
        loads: AUDITED_WORKLOADS,
        target: { least: 0.9 },
      },
      {
        workload: 'transport',
        flag: '--grpc-transport=grpc-js',
        feature: 'the transport grpc-js',
        usual: 'the built-in transport',
        loads: TRANSPORT_WORKLOADS,
        target: undefined,
      },
    ];
    const figures: Figure[] = [];
    for (const flag of flags) {
      if (options.only.includes(flag.workload)) figures.push(...(await this.#costs(flag)));
    }
    return figures;
  }

  async #costs(measured: MeasuredFlag): Promise<Figure[]> {
    const { options, attempt, create, end, load } = this.#parts;
    const { workload, flag, loads } = measured;
    const figures: Figure[] = [];
    const without = await create('ours', `without-${workload}`);
    const flagged = await create('ours', `with-${workload}`, [flag]);
    await attempt(`ours, ${workload}`, async () => {
      for (const server of [without, flagged]) {
        await server.start();
        await load(server, fillLoad(options.keys));
      }
      for (const each of loads)
        figures.push(...(await this.#cost(measured, each, flagged, without)));
    });
    for (const server of [without, flagged]) await end(server);
    return figures;
  }

  async #cost(
    { workload, feature, usual, target }: MeasuredFlag,
    { title, unit, load }: RateWorkload,
    flagged: ServerProcess,
    without: ServerProcess,
  ): Promise<Figure[]> {
    const { options, pause, progress } = this.#parts;
    const { seconds, keys, runs } = options;
    const pairs: CostPair[] = [];
    for (let run = 0; run < runs; run++) {
      const order = run % 2 === 0 ? [flagged, without] : [without, flagged];
      const results = new Map<ServerProcess, LoadResult>();
      for (const server of order) {
        await pause();
        results.set(server, await this.#parts.load(server, load({ seconds, keys, run })));
      }
      const [first, second] = [results.get(flagged), results.get(without)];
      if (first === undefined || second === undefined) continue;
      pairs.push({ with: first, without: second });
      const rates = [first, second].map((result) => Math.round(result.completed / result.seconds));
      progress(`${title}: ${rates[0]} ${unit} with ${feature}, ${rates[1]} without`);
    }
    const share = `${title}: share of the rate that remains with ${feature}`;
    const costs = costFigures({ workload, title: share, unit, target }, pairs);
    if (usual === undefined) return costs;
    const description = { workload, title: `${title}, with ${usual}`, unit, target: undefined };
    const results = new Map([['ours', pairs.map((pair) => pair.without)] as const]);
    return [rateFigure(description, results), ...costs];
  }
}
