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
