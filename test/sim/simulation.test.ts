import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { IS_ONE_SEED, SEED, scaled } from '../support/scale.js';
import type { Profile } from './profile.js';
import { shrink } from './shrink.js';
import { runSeed, SimulationError } from './simulation.js';

const SEEDS = scaled(200);
/** Changes to the profile of a single seed. The error of a shrunk run prints them. */
const PROFILE = JSON.parse(process.env.ETCDKIT_SIM_PROFILE ?? '{}') as Partial<Profile>;
/** Number of seeds to run before yielding to other work in the process. */
const SEEDS_AT_ONCE = 10;

async function runSeeds(): Promise<void> {
  const sums = { answered: 0, revisions: 0, leaderTerms: 0, joined: 0, removed: 0 };
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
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
  console.log(await runSeed(SEED, { isVerbose: true, profile: PROFILE }));
}

if (!IS_ONE_SEED) {
  it(`clusters keep their guarantees in the simulations of ${SEEDS} seeds`, runSeeds);
} else {
  it(`the simulation of seed ${SEED}`, reproduceSeed);
}

it('a member that waits for its repair starts no storm of duplicated appends', async () => {
  expect((await runSeed(343_060)).steps).toBeLessThan(1_000_000);
});

it('a seed always leads to the same run', async () => {
  const first = await runSeed(7);
  expect(await runSeed(7)).toEqual(first);
  // Logging must not influence the run.
  expect(await runSeed(7, { isVerbose: true })).toEqual(first);
});
