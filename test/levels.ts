import { TIERS, type Tier } from './projects.js';

/**
 * The files that only the full run has. A file may be listed if a fault that it alone finds would
 * cost no data, grant no access and break no released interface, or if a cheaper test in `.ci/run`
 * checks the same rule. Its time alone is no reason.
 */
export const FULL_RUN_ONLY: readonly string[] = [];

export interface Level {
  readonly tiers: readonly Tier[];
  readonly exclude: readonly string[];
  /** The default of ETCDKIT_SCALE. */
  readonly scale: number;
}

/** `npm test`. It needs nothing but Node.js. */
export const QUICK: Level = { tiers: ['smoke', 'simulation', 'unit'], exclude: [], scale: 0.1 };

/** What `.ci/run` runs after `npm test`. The simulator runs again, with all its seeds. */
export const CI: Level = {
  tiers: ['fuzz', 'interop', 'e2e', 'slow', 'simulation'],
  exclude: FULL_RUN_ONLY,
  scale: 1,
};

/** Vitest without a `--mode`. `scripts/full-run.js` raises its scale. */
const ALL: Level = { tiers: TIERS, exclude: [], scale: 1 };

export function levelOf(mode: string): Level {
  return { quick: QUICK, ci: CI }[mode] ?? ALL;
}
