import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { IS_ONE_SEED, SEED, scaled } from '../support/scale.js';
import { runLiveness } from './liveness.js';

const SEEDS = scaled(100);

it(`a sound majority serves in time while all other faults stay, in ${SEEDS} seeds`, async () => {
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    const report = await runLiveness(seed, IS_ONE_SEED);
    expect(report['abandoned leases end'], `seed ${seed}`).toBeGreaterThan(0);
    await nextTurn();
  }
});
