import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { Profile } from './profile.js';
import { shrink } from './shrink.js';
import { runSeed, SimulationError } from './simulation.js';

/** Number of seeds to run; CI runs more. */
const SEEDS = Number(process.env.ETCDKIT_SIM_SEEDS ?? 20);
const FIRST = Number(process.env.ETCDKIT_SIM_FIRST_SEED ?? 1);
/**
 * A single seed to run again, and changes to its profile. If the run fails, the error includes the
 * members' logs.
 */
const SEED = process.env.ETCDKIT_SIM_SEED;
const PROFILE = JSON.parse(process.env.ETCDKIT_SIM_PROFILE ?? '{}') as Partial<Profile>;
/** Number of seeds to run before yielding to other work in the process. */
const SEEDS_AT_ONCE = 10;
/** Maximum average duration of a seed on a busy machine, in ms. */
const SEED_MILLIS = 3000;

async function runSeeds(): Promise<void> {
  const sums = { answered: 0, revisions: 0, leaderTerms: 0, joined: 0, removed: 0 };
  for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
    const report = await runSeed(seed).catch(async (error: unknown) => {
      if (!(error instanceof SimulationError)) throw error;
      throw (await shrink(seed, error)).error;
    });
    sums.answered += report.answered;
    sums.revisions += report.revisions;
    sums.leaderTerms += report.leaderTerms;
    sums.joined += report.joined;
    sums.removed += report.removed;
    if (seed % SEEDS_AT_ONCE === 0) await nextTurn();
  }
  // Check that the clusters did enough work, because an idle cluster breaks no rule.
  expect(sums.answered).toBeGreaterThan(50 * SEEDS);
  expect(sums.revisions).toBeGreaterThan(30 * SEEDS);
  expect(sums.leaderTerms).toBeGreaterThan(2 * SEEDS);
  if (SEEDS >= 500) expect(Math.min(sums.joined, sums.removed)).toBeGreaterThan(SEEDS / 100);
}

async function reproduceSeed(): Promise<void> {
  console.log(await runSeed(Number(SEED), { isVerbose: true, profile: PROFILE }));
}

if (SEED === undefined) {
  it(
    `clusters keep their guarantees in the simulations of ${SEEDS} seeds`,
    runSeeds,
    30_000 + SEEDS * SEED_MILLIS,
  );
} else {
  it(`the simulation of seed ${SEED}`, reproduceSeed, 60_000);
}

it('a seed always leads to the same run', async () => {
  const first = await runSeed(7);
  expect(await runSeed(7)).toEqual(first);
  // Logging must not influence the run.
  expect(await runSeed(7, { isVerbose: true })).toEqual(first);
});
