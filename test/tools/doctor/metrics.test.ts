import { expect, it } from 'vitest';
import { labelOf, parseMetrics, total } from '../../../src/tools/doctor/series/metrics.js';

const SAMPLES = parseMetrics(`# TYPE calls counter
calls{method="Range"} 1
calls_failed{method="Range"} 10
calls{method="Put",note="a {b} c"} 2
members 3
`);

it.each([
  ['calls', '', 3],
  ['calls', 'method="Range"', 1],
  ['calls', 'method="Txn"', undefined],
  ['call', '', undefined],
  ['members', '', 3],
  ['members', 'member', undefined],
])('the total of %s with the label "%s" is %s', (name, label, sum) => {
  expect(total(SAMPLES, name, label)).toBe(sum);
});

it('a label comes from the first sample of its metric', () => {
  expect(labelOf(SAMPLES, 'calls', 'method')).toBe('Range');
  expect(labelOf(SAMPLES, 'members', 'method')).toBeUndefined();
});

it('the samples are listed once for any number of sums', () => {
  let listings = 0;
  const counted = new Proxy(SAMPLES, {
    ownKeys(samples) {
      listings++;
      return Reflect.ownKeys(samples);
    },
  });
  for (const name of ['calls', 'members', 'calls']) expect(total(counted, name)).toBe(3);
  expect(listings).toBe(1);
});
