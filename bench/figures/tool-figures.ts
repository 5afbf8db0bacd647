import type { ServerKind } from '../harness/options.js';
import type { ToolRun } from '../harness/tool-process.js';
import { type Figure, plainFigure } from './results.js';

const MEBIBYTE = 2 ** 20;

/**
 * Returns figures for a command's duration and peak memory, or an empty list if there were no runs.
 */
export function toolFigures(
  description: Pick<Figure, 'workload' | 'title' | 'target'>,
  results: ReadonlyMap<ServerKind, readonly ToolRun[]>,
  memoryTarget?: Figure['target'],
): readonly Figure[] {
  if (results.size === 0) return [];
  const samples = (read: (run: ToolRun) => number) =>
    new Map([...results].map(([kind, runs]) => [kind, runs.map(read)] as const));
  const memory = {
    ...description,
    title: '  memory at its peak',
    unit: 'MiB',
    target: memoryTarget,
  };
  return [
    plainFigure(
      { ...description, unit: 's' },
      samples(({ seconds }) => seconds),
    ),
    plainFigure(
      memory,
      samples(({ peak }) => peak / MEBIBYTE),
    ),
  ];
}
