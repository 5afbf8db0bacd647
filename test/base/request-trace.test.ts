import { expect, it } from 'vitest';
import { TraceLimit } from '../../src/base/request-trace.js';

it('logs the first 100 traces in each second, and then one in 100', () => {
  const limit = new TraceLimit();
  const logged = (from: number, count: number): number => {
    return Array.from({ length: count }, () => limit.allows(from)).filter(Boolean).length;
  };
  expect(logged(5, 100)).toBe(100);
  expect(logged(900, 1000)).toBe(10);
  expect(logged(1005, 100)).toBe(100);
});
