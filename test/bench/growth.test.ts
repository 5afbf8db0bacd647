import { expect, test } from 'vitest';
import { growthOf } from '../../bench/ageing/growth.js';

test.each([
  ['a constant', [7, 7, 7, 7], 0, 0],
  ['a small steady rise', [1000, 1001, 1002, 1003], 3, 0],
  ['a swing', [1, 3, 3, 1], 0, 2],
  ['a rise under a swing', [1, 13, 23, 31], 30, 2],
])('tells growth from noise in %s', (_, samples, rise, noise) => {
  expect(growthOf(samples)).toEqual({ rise: expect.closeTo(rise), noise: expect.closeTo(noise) });
});
