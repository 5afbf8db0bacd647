import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { SEED, scaled } from '../../support/scale.js';
import { PROCEDURES, runRestores } from './operator.js';

const SEEDS = scaled(40);

it(`no restore is undone, members that serve agree, and a majority serves in time, in ${SEEDS} seeds`, async () => {
  const done = new Set<string>();
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    for (const procedure of await runRestores(seed)) done.add(procedure);
    await nextTurn();
  }
  expect(done.size).toBeGreaterThanOrEqual(SEEDS >= 20 ? PROCEDURES.length : 1);
});

it('a rebuilt member that is elected before it has saved its id learns it', async () => {
  expect(await runRestores(183161)).toEqual(['roll back all', 'roll back one']);
});
