import { expect, it } from 'vitest';
import {
  CollectionRate,
  growingPercent,
} from '../../../../src/base/platform/process/heap-sizing.js';

it('takes collections for frequent from the high rate on, until they fall below the low one', () => {
  const rate = new CollectionRate({ high: 25, low: 4 });
  let now = 0;
  const changesWith = (pauseMillis: number): boolean[] => {
    const changes: boolean[] = [];
    for (let count = 0; count < 100; count++) {
      now += pauseMillis;
      if (rate.note(now)) changes.push(rate.isHigh);
    }
    return changes;
  };
  expect([100, 10, 100, 1000].map(changesWith)).toEqual([[], [true], [], [false]]);
});

it.each([
  [16, false, 100],
  [16, true, 400],
  [40, false, 0],
  [40, true, 160],
  [500, true, 0],
])(
  'lets a heap of %i MiB (frequent collections: %s) grow by %i percent',
  (size, isFrequent, percent) => {
    expect(growingPercent(size * 2 ** 20, isFrequent)).toBe(percent);
  },
);
