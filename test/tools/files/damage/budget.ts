/** Total number of damaged files across all damage tests. `ETCDKIT_DAMAGED_FILES` overrides it. */
const DEFAULT_FILES = 1200;

/** Returns the number of files for a suite, given its share of the total. */
export function filesFor(share: number): number {
  const all = Number(process.env.ETCDKIT_DAMAGED_FILES ?? DEFAULT_FILES);
  return Math.max(1, Math.ceil(all * share));
}

/** Seed of the random damage. `ETCDKIT_DAMAGE_SEED` overrides it. */
export const SEED = Number(process.env.ETCDKIT_DAMAGE_SEED ?? 1);
