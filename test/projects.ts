/**
 * The tiers of tests. Each is a Vitest project. They run in this order, which puts the shortest
 * tests last. A tier says what a test needs; `levels.ts` says when it runs.
 */
export const TIERS = [
  /** Damaged files and random sequences. */
  'fuzz',
  /** Tests with a real etcd, its programs or the npm package `etcd3`. */
  'interop',
  /** Tests of whole commands and of the built program. */
  'e2e',
  /** Other tests that start a program or take more than a few seconds. */
  'slow',
  /** Short tests of the built program and of the safety rules. */
  'smoke',
  /** Simulated clusters, and the checkers of the simulator. */
  'simulation',
  'unit',
] as const;

export type Tier = (typeof TIERS)[number];

/** The tiers whose tests may use dist/. It is built before they run. */
export const BUILT_TIERS: readonly Tier[] = ['interop', 'e2e', 'slow', 'smoke'];

const TIER_OF_FOLDER: Readonly<Record<string, Tier>> = {
  interop: 'interop',
  e2e: 'e2e',
  commands: 'e2e',
  sim: 'simulation',
};

/**
 * Returns the glob patterns of the test files of a tier. A file belongs to the tier in its name
 * (`lmdb.slow.test.ts`), or else to that of its folder in `test`, or else to `unit`.
 */
export function patternsOf(tier: Tier): { include: string[]; exclude: string[] } {
  const folders = Object.keys(TIER_OF_FOLDER);
  const inFolder = (folder: string): string => `test/${folder}/**/*.test.ts`;
  const named = (name: Tier): string => `test/**/*.${name}.test.ts`;
  const exclude = TIERS.filter((other) => other !== tier).map(named);
  if (tier === 'unit') {
    return { include: ['test/**/*.test.ts'], exclude: [...exclude, ...folders.map(inFolder)] };
  }
  const own = folders.filter((folder) => TIER_OF_FOLDER[folder] === tier);
  return { include: [named(tier), ...own.map(inFolder)], exclude };
}
