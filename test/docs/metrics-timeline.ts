import { readFile } from 'node:fs/promises';

export const MINUTE = 60;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
/** The time between two samples, and between two evaluations of the rules. */
export const STEP = 5 * MINUTE;

/** The values that one run of a program has changed in its metrics file. */
export interface MetricsChange {
  readonly values: ReadonlyMap<string, number>;
  /** When the run ended, in seconds since the epoch. */
  readonly endedAt: number;
}

export async function readMetricsFile(path: string): Promise<Map<string, number>> {
  const text = await readFile(path, 'utf8').catch(() => '');
  const samples = [...text.matchAll(/^(\w+) (\S+)$/gm)];
  return new Map(samples.map(([, name = '', value]) => [name, Number(value)]));
}

/** Returns what some work changes in a metrics file. */
export async function changeBy(path: string, work: () => Promise<unknown>): Promise<MetricsChange> {
  const before = await readMetricsFile(path);
  await work();
  const after = [...(await readMetricsFile(path))];
  const values = new Map(after.filter(([name, value]) => before.get(name) !== value));
  return { values, endedAt: Date.now() / 1000 };
}

/** A change that is made at `from`, and again at intervals before `until`. Times are in seconds. */
export interface Runs {
  readonly change: MetricsChange;
  readonly from?: number;
  readonly every?: number;
  readonly until?: number | undefined;
}

/** The metrics file of one machine. */
export interface Machine {
  readonly runs: readonly Runs[];
  /** When Prometheus stops getting the file. */
  readonly goneAt?: number;
}

/**
 * Stretches recorded runs over days, as the series of a test of promtool. Its clock starts at 0, so
 * recorded times move with their run, and the epoch, which means "never", moves into the past.
 */
export function inputSeries(machines: readonly Machine[], seconds: number) {
  return machines.flatMap(({ runs, goneAt = Number.POSITIVE_INFINITY }, index) => {
    const names = new Set(runs.flatMap(({ change }) => [...change.values.keys()]));
    return [...names].map((name) => {
      const values: (number | string)[] = [];
      let value: number | string = '_';
      for (let now = 0; now <= seconds && now < goneAt; now += STEP) {
        for (const { change } of runs.filter((each) => isDue(each, now))) {
          value = movedValue(change, name, now) ?? value;
        }
        values.push(value);
      }
      return { series: `${name}{job="node",instance="${index}"}`, values: values.join(' ') };
    });
  });
}

function isDue({ from = 0, every, until = Number.POSITIVE_INFINITY }: Runs, now: number): boolean {
  if (every === undefined) return now === from;
  return now >= from && now < until && (now - from) % every === 0;
}

function movedValue({ values, endedAt }: MetricsChange, name: string, now: number) {
  const value = values.get(name);
  if (value === undefined || !name.endsWith('_timestamp_seconds')) return value;
  return value === 0 ? -Math.round(endedAt) : now;
}
