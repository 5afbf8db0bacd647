import { expect, it } from 'vitest';
import { SEED, scaled } from '../support/scale.js';
import type { Profile } from './profile.js';
import { runSeed } from './simulation.js';

const SEEDS = scaled(40);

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
    for (let seed = SEED; seed < SEED + SEEDS; seed++)
      repairs += (await runSeed(seed, { profile })).repairs;
    expect(repairs).toBeGreaterThanOrEqual(SEEDS);
  },
);

it.each([3, 5])(
  'members whose logs have holes or lost ends recover, and lose no write (%i members)',
  async (members) => {
    const profile: Partial<Profile> = {
      members,
      faults: ['log-damage', 'log-damage', 'crash', 'crash-at-message', 'isolate', 'transfer'],
      faultMillis: 1000,
      thinkMillis: 150,
    };
    let recoveries = 0;
    for (let seed = SEED; seed < SEED + SEEDS; seed++) {
      recoveries += (await runSeed(seed, { profile })).recoveries;
    }
    expect(recoveries).toBeGreaterThanOrEqual(SEEDS / 2);
  },
);

it('a member recovers if only its leader knows that it has lost entries', async () => {
  const profile: Partial<Profile> = { members: 3, faults: ['rollback'], thinkMillis: 150 };
  let recoveries = 0;
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    recoveries += (await runSeed(seed, { profile })).recoveries;
  }
  expect(recoveries).toBeGreaterThanOrEqual(SEEDS / 4);
});

it('a lease that is being renewed survives disks that hang and processes that pause', async () => {
  const profile: Partial<Profile> = {
    members: 3,
    faults: ['hung-disk', 'hung-disk', 'pause', 'slow-disk'],
    faultMillis: 2500,
    durationMillis: 15_000,
    thinkMillis: 150,
    holdsLease: true,
  };
  let heldMillis = 0;
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    heldMillis += (await runSeed(seed, { profile })).heldMillis;
  }
  expect(heldMillis).toBeGreaterThan(SEEDS * 5000);
});
