import { expect, it } from 'vitest';
import { parseMetrics } from '../../../src/tools/doctor/series/metrics.js';
import { quantileBetween, ratePerSecond } from '../../../src/tools/top/rates.js';

const OLDER = {
  millis: 1_000,
  samples: parseMetrics(`# TYPE calls counter
calls{method="Range",code="OK"} 10
calls{method="Range",code="not found"} 1
size 2.5e+03
took_bucket{le="0.001"} 5
took_bucket{le="0.002"} 5
took_bucket{le="+Inf"} 5
`),
};
const NEWER = {
  millis: 3_000,
  samples: parseMetrics(`calls{method="Range",code="OK"} 30
calls{method="Range",code="not found"} 2
calls{method="Put",code="OK"} 8
size 100
took_bucket{le="0.001"} 5
took_bucket{le="0.002"} 14
took_bucket{le="+Inf"} 15
`),
};

it('returns rates, except directly after a restart', () => {
  expect(ratePerSecond(OLDER, NEWER, 'calls', 'method="Range"')).toBe(10.5);
  expect(ratePerSecond(OLDER, NEWER, 'calls', 'method="Put"')).toBe(4);
  expect(ratePerSecond(OLDER, NEWER, 'size')).toBeUndefined();
  expect(ratePerSecond(OLDER, OLDER, 'calls')).toBeUndefined();
});

it('returns quantiles of the observations made between two samples', () => {
  expect(quantileBetween(OLDER, NEWER, 'took', 0.5)).toBeCloseTo(0.001 + (0.001 * 5) / 9);
  expect(quantileBetween(OLDER, NEWER, 'took', 0.99)).toBe(0.002);
  expect(quantileBetween(NEWER, NEWER, 'took', 0.5)).toBeUndefined();
});
