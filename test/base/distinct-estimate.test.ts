import { expect, it } from 'vitest';
import { DistinctEstimate } from '../../src/base/distinct-estimate.js';

it('estimates the number of distinct hashes, however often each is added', () => {
  const estimate = new DistinctEstimate();
  expect(estimate.count).toBe(0);
  for (let hash = 0; hash < 900_000; hash++) estimate.add(hash % 300_000);
  expect(estimate.count).toBeGreaterThan(270_000);
  expect(estimate.count).toBeLessThan(330_000);
});
