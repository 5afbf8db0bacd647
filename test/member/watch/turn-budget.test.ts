import { expect, it } from 'vitest';
import { TurnBudget, URGENT, USUAL } from '../../../src/member/watch/turn-budget.js';

/**
 * Returns how many units of work the first budget does in each turn. `otherMillis` has the time of
 * other work after each turn.
 */
function unitsInTurns(
  millisPerUnit: number,
  otherMillis: number[],
  priorities = [USUAL],
): number[] {
  let now = 0;
  const deferred: (() => void)[] = [];
  const clock = {
    monotonicMillis: () => now,
    defer: (callback: () => void) => void deferred.push(callback),
  };
  const budgets = priorities.map((priority) =>
    Object.assign(new TurnBudget(clock, 4096), { priority }),
  );
  return otherMillis.map((millis) => {
    const [first = 0] = budgets.map((budget) => {
      let units = 1;
      for (; !budget.spend(1); units++) now += millisPerUnit;
      return units;
    });
    for (const callback of deferred.splice(0)) callback();
    now += millis;
    return first;
  });
}

const SLOW = 1 / 64;

it('ends a turn when its units are used up, or earlier if they are slow', () => {
  expect(unitsInTurns(0.0001, [0, 0])).toEqual([4096, 4096]);
  expect(unitsInTurns(SLOW, [0, 0])).toEqual([256, 256]);
});

it('gives unfinished work a share of long turns, up to the limit of its priority', () => {
  const millis = (other: number, priority = USUAL) =>
    SLOW * (unitsInTurns(SLOW, [other, other, 0], [priority])[2] ?? 0);
  expect([millis(20), millis(200)]).toEqual([14, 32]);
  expect([millis(20, URGENT), millis(200, URGENT)]).toEqual([90, 152]);
});

it('does not follow a single long wait with a long turn', () => {
  expect(unitsInTurns(SLOW, [0, 100, 0, 0])).toEqual([256, 256, 256, 256]);
});

it('does not count the time of other budgets as a wait', () => {
  const turns = unitsInTurns(SLOW, new Array(10).fill(0), [USUAL, USUAL]);
  expect(Math.max(...turns)).toBe(256);
});
