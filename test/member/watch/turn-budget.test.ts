import { expect, it } from 'vitest';
import { TurnBudget } from '../../../src/member/watch/turn-budget.js';

/** Returns how many units of work fit into each of two turns. */
function unitsInTurns(millisPerUnit: number, otherMillis = 0): number[] {
  let now = 0;
  const deferred: (() => void)[] = [];
  const budget = new TurnBudget(
    { monotonicMillis: () => now, defer: (callback) => void deferred.push(callback) },
    4096,
  );
  return [1, 2].map(() => {
    let units = 1;
    for (; !budget.spend(1); units++) now += millisPerUnit;
    for (const callback of deferred.splice(0)) callback();
    now += otherMillis;
    return units;
  });
}

it('ends a turn when its units are used up, or earlier if they are slow', () => {
  expect(unitsInTurns(0.0001)).toEqual([4096, 4096]);
  expect(unitsInTurns(0.02)).toEqual([256, 256]);
});

it('gives unfinished work a share of long turns', () => {
  expect(unitsInTurns(0.02, 60)).toEqual([256, 1280]);
  expect(unitsInTurns(0.001, 60)).toEqual([2176, 20_224]);
});
