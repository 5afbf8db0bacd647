import { afterEach, expect, it, vi } from 'vitest';
import { parseMoment, timeText } from '../../../../src/tools/sources/time/moment.js';

const NOW = Date.parse('2026-07-01T12:00:00Z');
const inBerlin = (text: string) => {
  vi.stubEnv('TZ', 'Europe/Berlin');
  return parseMoment(text, '--since', NOW);
};
afterEach(() => void vi.unstubAllEnvs());

it.each([
  ['10m', '2026-07-01T11:50:00Z'],
  ['1d1.5h ago', '2026-06-30T10:30:00Z'],
  ['9:05', '2026-07-01T07:05:00Z'],
  ['13:05:30.250', '2026-07-01T11:05:30.250Z'],
  ['2026-01-31 12:00', '2026-01-31T11:00:00Z'],
  ['2026-10-25T02:30:00+01:00', '2026-10-25T01:30:00Z'],
])('reads %s', (text, expected) => {
  expect(inBerlin(text).millis).toBe(Date.parse(expected));
});

it.each([
  ['2026-10-25T02:30', 'write 2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00'],
  ['2026-03-29T02:30', 'skip that time'],
  ...['10', '-5m', '25:00', '2026-02-30T10:00Z', '2026-01-31', '01/02/2026', '99999999999h'].map(
    (text) => [text, 'it must be a time such as'],
  ),
])('refuses %s', (text, reason) => {
  expect(() => inBerlin(text)).toThrow(reason);
});

it('reads the times that it writes', () => {
  vi.stubEnv('TZ', 'America/St_Johns');
  expect(timeText(NOW)).toBe('2026-07-01T09:30:00-02:30');
  expect(parseMoment(timeText(NOW), '', 0).millis).toBe(NOW);
});
