import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { runLiveness } from './liveness.js';

const { ETCDKIT_SIM_SEED: SEED, ETCDKIT_SIM_SEEDS = 20, ETCDKIT_LIVENESS_SEEDS } = process.env;
const FIRST = Number(SEED ?? process.env.ETCDKIT_SIM_FIRST_SEED ?? 1);
const SEEDS =
  SEED === undefined ? Number(ETCDKIT_LIVENESS_SEEDS ?? Math.ceil(+ETCDKIT_SIM_SEEDS / 2)) : 1;
/** Maximum average duration of a seed on a busy machine, in ms. */
const SEED_MILLIS = 3000;

it(
  `a sound majority serves in time while all other faults stay, in ${SEEDS} seeds`,
  async () => {
    for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
      const report = await runLiveness(seed, SEED !== undefined);
      expect(report['abandoned leases end'], `seed ${seed}`).toBeGreaterThan(0);
      await nextTurn();
    }
  },
  30_000 + SEEDS * SEED_MILLIS,
);
