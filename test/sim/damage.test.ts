import { expect, it } from 'vitest';
import type { Profile } from './profile.js';
import { runSeed } from './simulation.js';

const SEEDS = Math.ceil(Number(process.env.ETCDKIT_SIM_SEEDS ?? 20) / 5);
/** Maximum average duration of a seed on a busy machine, in ms. */
const SEED_MILLIS = 10_000;

it.each([false, true])(
  'damaged members are repaired amid crashes and partitions (members behave like etcd: %s)',
  async (ignoresStateRequests) => {
    const profile: Partial<Profile> = {
      members: 3,
      faults: ['damage', 'damage', 'crash', 'crash-at-message', 'isolate', 'stop'],
      faultMillis: 1000,
      ignoresStateRequests,
    };
    let repairs = 0;
    for (let seed = 1; seed <= SEEDS; seed++) repairs += (await runSeed(seed, { profile })).repairs;
    expect(repairs).toBeGreaterThanOrEqual(SEEDS);
  },
  30_000 + SEEDS * SEED_MILLIS,
);
