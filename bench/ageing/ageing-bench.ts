import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Figure, plainFigure } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { MEBIBYTE } from '../harness/rounds.js';
import type { ServerProgram } from '../harness/server-process.js';
import { ROLES, type Role } from './aged-process.js';
import { AgeingLoad, TURN_CYCLES } from './ageing-load.js';
import { type Growth, growthOf, sum } from './growth.js';
import * as measures from './measures.js';
import { Site } from './site.js';

/** A period is rounds of load, then a pause in which the site settles and is measured. */
const PERIOD = { millis: 60_000, rounds: 2 };
/** A round is each chore once, and these many cycles meanwhile. */
const ROUND = { cycles: TURN_CYCLES, cycleMillis: 2700, handshakes: 4 };
/** A cycle that waits for a lost request does not hold up the next ones. */
const CYCLES_AT_ONCE = 2;
const PERIOD_CYCLES = PERIOD.rounds * ROUND.cycles;
/** In this time an idle process returns its free memory to the system. */
const TRIM_MILLIS = 1500;
/** Two samples always lie on a line. */
const LEAST_PERIODS = 4;
const SNAPSHOT_COUNT = 1000;
/** A request that is lost with a leader or a link must not hold up its round for long. */
const CALL_MILLIS = 10_000;
const SEED = 1;

const HEAP_PARTS = [
  { title: 'live heap', part: 'live', isBytes: true },
  { title: 'compiled code', part: 'code', isBytes: true },
  { title: 'young generation', part: 'young', isBytes: true },
] as const;
const MEASURES = [
  { title: 'anonymous memory', read: measures.anonymousBytes, isBytes: true },
  { title: 'descriptors', read: measures.descriptors, isBytes: false },
  { title: 'threads', read: measures.threads, isBytes: false },
  { title: 'temporary files', read: measures.temporaryFiles, isBytes: false },
  { title: 'metric series', read: measures.metricSeries, isBytes: false },
] as const;

interface Run {
  readonly connections: number;
  readonly minutes: number;
  /** By {@link titleOf}: a sample from the end of each period. */
  readonly series: ReadonlyMap<string, readonly number[]>;
}

/**
 * Ages a site of each kind, at the same time, and reports what has grown in the second half of a
 * run. A warm-up comes before the run, because code is compiled and caches fill for a long time.
 */
export async function ageingFigures(parts: BenchParts, probe: string): Promise<Figure[]> {
  const runs = new Map<ServerKind, Run>();
  // V8 compiles a function only after many calls, so code still grows after the warm-up.
  const nodeFlags = parts.options.isInterpreted ? ['--max-opt=0'] : [];
  const tool = (kind: ServerKind, name: 'etcd' | 'etcdkit'): ServerProgram => {
    const { command, args } = parts.tool(kind, name);
    return { command, args: kind === 'ours' ? [...nodeFlags, ...args] : args };
  };
  const age = (kind: ServerKind): Promise<void> =>
    parts.attempt(`${kind}, ageing`, async () => {
      const site = new Site({
        directory: join(parts.directory, `${kind}-ageing`),
        etcd: tool(kind, 'etcd'),
        ours: kind === 'ours' ? { etcdkit: tool(kind, 'etcdkit'), probe } : undefined,
        generations: Number.POSITIVE_INFINITY,
        snapshotCount: SNAPSHOT_COUNT,
      });
      try {
        await site.start();
        using load = new AgeingLoad(site, SEED, CALL_MILLIS);
        const { warmUpMinutes, minutes } = parts.options;
        const tell = (text: string): void => parts.progress(`ageing: ${kind}, ${text}`);
        await run(site, load, warmUpMinutes, (text) => tell(`warm-up, ${text}`));
        runs.set(kind, await run(site, load, Math.max(minutes, LEAST_PERIODS), tell));
        const failures = load.mostlyFailed();
        // etcd's proxy fails some kinds of calls if authentication is on.
        if (kind === 'ours' && failures.length > 0) throw new Error(failures.join('\n'));
      } finally {
        await site.stop();
      }
    });
  await Promise.all(parts.options.servers.map(age));
  return figuresOf(runs);
}

/** A busy machine makes the run longer, and leaves its work the same. */
async function run(
  site: Site,
  load: AgeingLoad,
  periods: number,
  progress: (text: string) => void,
): Promise<Run> {
  const series = new Map<string, number[]>();
  const earlierConnections = load.connections;
  const started = performance.now();
  for (let period = 1; period <= periods; period++) {
    for (let round = 0; round < PERIOD.rounds; round++) await runRound(load);
    await load.settle();
    const samples = await sample(site);
    for (const [title, value] of samples) series.set(title, [...(series.get(title) ?? []), value]);
    progress(`minute ${period}: ${JSON.stringify(Object.fromEntries(samples))}`);
    await sleepUntil(started + period * PERIOD.millis);
  }
  for (const [name, { succeeded, failed, lastFailure }] of load.tallies) {
    const failures = failed === 0 ? '' : `, ${failed} failed, the last with: ${lastFailure}`;
    progress(`${name}: ${succeeded} done${failures}`);
  }
  const connections = load.connections - earlierConnections;
  return { connections, minutes: (performance.now() - started) / 60_000, series };
}

async function runRound(load: AgeingLoad): Promise<void> {
  const started = performance.now();
  const cycles = new Array(ROUND.cycles).keys();
  const takeCycles = async (): Promise<void> => {
    for (const cycle of cycles) {
      await sleepUntil(started + cycle * ROUND.cycleMillis);
      await load.cycle(ROUND.handshakes);
    }
  };
  await Promise.all([load.chores(), ...Array.from({ length: CYCLES_AT_ONCE }, takeCycles)]);
}

function sleepUntil(millis: number): Promise<void> {
  return sleep(Math.max(0, millis - performance.now()));
}

/** The members count by their mean, because what the leader holds moves between them. */
async function sample(site: Site): Promise<Map<string, number>> {
  const samples = new Map<string, number>();
  const { processes } = site;
  const record = (title: string, byProcess: readonly (number | undefined)[]): void => {
    for (const role of ROLES) {
      const values = processes.flatMap(({ plan }, index) =>
        plan.role === role ? (byProcess[index] ?? []) : [],
      );
      if (values.length > 0) samples.set(titleOf(role, title), sum(values) / values.length);
    }
  };
  const heaps = await Promise.all(processes.map((each) => measures.collectGarbage(each, site)));
  for (const { title, part } of HEAP_PARTS) {
    const sizes = heaps.map((heap) => heap[part]);
    record(title, sizes);
  }
  await sleep(TRIM_MILLIS);
  for (const { title, read } of MEASURES) {
    record(title, await Promise.all(processes.map((each) => read(each, site))));
  }
  return samples;
}

function titleOf(role: Role, measure: string): string {
  return `${role}: ${measure}`;
}

function figuresOf(runs: ReadonlyMap<ServerKind, Run>): Figure[] {
  const figure = (title: string, unit: string, read: (run: Run) => readonly number[]): Figure =>
    plainFigure(
      { workload: 'ageing', title, unit, target: undefined },
      new Map([...runs].map(([kind, run]) => [kind, read(run)])),
    );
  const figures = [
    figure('ageing: length', 'min', ({ minutes }) => [minutes]),
    figure('  connections', '', ({ connections }) => [connections]),
  ];
  for (const role of ROLES) {
    for (const { title: measure, isBytes } of [...HEAP_PARTS, ...MEASURES]) {
      const title = titleOf(role, measure);
      if (![...runs.values()].some(({ series }) => series.has(title))) continue;
      const secondHalf = ({ series }: Run): readonly number[] => {
        const all = series.get(title) ?? [];
        return all.slice(Math.floor(all.length / 2) - 1);
      };
      const perCycle = (name: string, part: keyof Growth): Figure => {
        const measured = figure(name, isBytes ? 'B/cycle' : '/1000 cycles', (run) => {
          const samples = secondHalf(run);
          if (samples.length === 0) return [];
          const cycles = (samples.length - 1) * PERIOD_CYCLES;
          return [(growthOf(samples)[part] / cycles) * (isBytes ? 1 : 1000)];
        });
        return { ...measured, ratio: undefined };
      };
      const noise = perCycle('  noise', 'noise');
      const ceiling = noise.values.ours;
      figures.push(
        figure(title, isBytes ? 'MiB' : '', (run) =>
          secondHalf(run).map((value) => (isBytes ? value / MEBIBYTE : value)),
        ),
        {
          ...perCycle('  growth', 'rise'),
          target: ceiling === undefined ? undefined : { ceiling },
        },
        noise,
      );
    }
  }
  return figures;
}
