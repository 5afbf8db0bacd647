import { type Figure, plainFigure } from '../figures/results.js';
import type { WorkloadName } from '../server/workloads.js';
import type { ServerKind } from './options.js';
import type { BenchParts } from './parts.js';

export const MEBIBYTE: number = 2 ** 20;

/** One value that a run has measured. */
export interface Reading {
  readonly title: string;
  readonly unit: string;
  readonly value: number;
}

/**
 * Measures the servers in turn, several times, and returns a figure for each reading. Every run must
 * return its readings in the same order.
 */
export async function inRounds(
  { options, attempt, progress }: BenchParts,
  workload: WorkloadName,
  measure: (kind: ServerKind) => Promise<Reading[]>,
): Promise<Figure[]> {
  const results = new Map(options.servers.map((kind) => [kind, [] as Reading[][]]));
  for (let run = 0; run < options.runs; run++) {
    for (const [kind, runs] of run % 2 === 0 ? results : [...results].reverse()) {
      await attempt(`${kind}, ${workload}`, async () => {
        const readings = await measure(kind);
        runs.push(readings);
        progress(`${workload}: ${kind} ${readings.map(({ value }) => value.toFixed(2)).join(' ')}`);
      });
    }
  }
  const [first = []] = [...results.values()].flat();
  return first.map(({ title, unit }, at) => {
    const samples = [...results].map(
      ([kind, runs]) => [kind, runs.flatMap((readings) => readings[at]?.value ?? [])] as const,
    );
    return plainFigure({ workload, title, unit, target: undefined }, new Map(samples));
  });
}
