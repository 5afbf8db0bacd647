import { expect, it } from 'vitest';
import { parseAge } from '../../src/base/duration.js';
import { DAY, durationText, HOUR, lengthText, MINUTE, SECOND } from '../../src/base/period.js';

it.each([
  [0.42, '0.4 ms'],
  [9.96, '10 ms'],
  [233, '233 ms'],
  [999.6, '1.0 s'],
  [1234, '1.2 s'],
  [9960, '10 s'],
  [39 * SECOND, '39 s'],
  [119 * SECOND, '119 s'],
  [119.6 * SECOND, '2 minutes'],
  [90 * MINUTE, '90 minutes'],
  [119.6 * MINUTE, '2 hours'],
  [11.4 * HOUR, '11 hours'],
  [47.6 * HOUR, '2 days'],
  [400 * DAY, '400 days'],
])('%d ms are %s for people', (millis, text) => {
  expect(durationText(millis)).toBe(text);
});

it('a length is read back as it was, to the second', () => {
  for (let millis = SECOND; millis < 1000 * DAY; millis = Math.ceil(millis * 1.07)) {
    expect(parseAge(lengthText(millis), '--flag')).toBe(millis - (millis % SECOND));
  }
});

it.each([
  [999, '0s', '0s'],
  [HOUR + 5 * SECOND, '1h5s', '1h'],
  [2 * DAY - 1, '1d23h59m59s', '1d'],
])('%d ms are the length %s, or %s in one unit', (millis, whole, largest) => {
  expect([lengthText(millis), lengthText(millis, 1)]).toEqual([whole, largest]);
});
