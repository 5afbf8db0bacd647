/* The two numbers that decide which random cases the tests try. `test/levels.ts` has the defaults. */

function numberIn(name: string): number {
  const value = Number(process.env[name] || 1);
  if (!Number.isFinite(value) || value < 0) throw new Error(`${name} must be a number from 0 on`);
  return value;
}

/** The first seed of every random test. */
export const SEED = numberIn('ETCDKIT_SEED');

/** Multiplies the number of random cases. Tests state their numbers for `.ci/run`, which has 1. */
export const SCALE = numberIn('ETCDKIT_SCALE');

/** Whether tests use their whole tables, every release of etcd and their largest inputs. */
export const IS_EXHAUSTIVE = SCALE > 1;

/** Whether one seed is being repeated. A simulation that fails then shows its members' logs. */
export const IS_ONE_SEED = SCALE === 0;

export function scaled(count: number, least = 1): number {
  return Math.max(least, Math.ceil(count * SCALE));
}

/** Returns consecutive seeds from {@link SEED} on. */
export function scaledSeeds(count: number): number[] {
  return Array.from({ length: scaled(count) }, (_, at) => SEED + at);
}

/** Returns every `step`-th row of a table from the first on, or in the full run all rows. */
export function sampled<Row>(rows: readonly Row[], step: number): Row[] {
  return rows.filter((_, at) => IS_EXHAUSTIVE || at % step === 0);
}

/** Returns the first and the last of a list of releases, or in the full run all of them. */
export function outermost<Release>(releases: readonly Release[]): Release[] {
  return releases.filter((_, at) => IS_EXHAUSTIVE || at === 0 || at === releases.length - 1);
}
