import { afterEach, expect, it, vi } from 'vitest';
import { isMoment, parseMoment, timeText } from '../../../../src/tools/sources/time/moment.js';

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
  ...['10', '25:00', '2026-02-30T10:00Z', '01/02/2026', '99999999999h'].map((text) => [
    text,
    'it must be a time such as',
  ]),
])('refuses %s', (text, reason) => {
  expect(() => inBerlin(text)).toThrow(reason);
});

it('reads the times that it writes', () => {
  vi.stubEnv('TZ', 'America/St_Johns');
  expect(timeText(NOW)).toBe('2026-07-01T09:30:00-02:30');
  expect(parseMoment(timeText(NOW), '', 0).millis).toBe(NOW);
});

const SPELLINGS = {
  '2026-01-30T23:00Z': '2026-01-31|2026/1/31|31.01.2026|01/31/2026|Jan 31|January 31st, 2026',
  '2026-06-29T22:00Z': 'yesterday|Yesterday|Tuesday|last tue|yesterday midnight',
  '2026-06-30T15:00Z': 'yesterday 17:00|yesterday at 5pm|5 PM yesterday|yesterday 15:00 UTC',
  '2026-06-23T22:00Z': 'last Wednesday',
  '2026-07-01T00:00Z': 'today UTC|00:00Z|2:00|12am GMT',
  '2026-07-01T12:00Z': 'now|0s',
  '2026-07-01T12:05Z': '+5min|5min left',
  '2026-07-01T11:50Z': '-10min|-10m|10 minutes ago|ten minutes ago|600s|9min 60sec ago',
  '2026-07-01T10:00Z': '2 hours ago|2.hours|1 hour, 60 minutes ago|noon',
  '2026-06-29T12:00Z': '2.days.ago|-2d|1.day.24.hours.ago',
  '2026-06-24T12:00Z': '1w|a week ago|last week',
  '2025-12-31T22:59Z': 'Dec 31 23:59:00|E1231 23:59:00.000000',
  '2026-02-03T11:00Z': 'Feb  3 12:00:00|Feb 03 12:00',
  '2026-01-31T12:00Z': '@1769860800|1769860800 +0100|1769860800.000000|@1769860800000',
  '2026-01-31T11:00:00.123Z': '2026-01-31 12:00:00,123|2026-01-31T11:00:00.123456789Z',
  '2026-01-31T11:00Z': `Sat Jan 31 12:00:00 2026 +0100|2026/01/31 12:00:00|Jan 31 12:00:00
Sat, 31 Jan 2026 12:00:00 +0100|Sat 2026-01-31 12:00:00 CET|Sat Jan 31 11:00:00 AM UTC 2026
[31/Jan/2026:06:00:00 -0500]|2026-01-31 11:00:00 +0000 UTC m=+0.01|2026-01-31T12:00:00+0100
20260131T110000Z|2026-01-31T11-00-00Z|2026-01-31 16:30 Asia/Kolkata|2026-01-31 06:00 EST
Sat Jan 31 2026 12:00:00 GMT+0100 (Central European Standard Time)|2026-01-31 08:00:00 -0300 -03`,
};

it.each(Object.entries(SPELLINGS))('reads %s as people type or paste it', (expected, texts) => {
  for (const text of texts.split(/[|\n]/)) {
    expect(inBerlin(text).millis, text).toBe(Date.parse(expected));
  }
});

it('refuses what has two readings, none, or words left over', () => {
  const texts = `01/02/2026|01.02.2026|26-01-31|10M|1000081234|2026|Jan|UTC|ago|-|@| |13pm|12:60
Feb 30|Fri Jan 31 2026|12:00 IST|12:00 Mars/Base|12:00 XYZ|2 horses ago|yesterday evening|1h-5m
12:00 13:00|1,5h|2026-13-01|2026-01-00|-5|12:00-13:00x`;
  for (const text of texts.split(/[|\n]/)) expect(() => inBerlin(text), text).toThrow('invalid');
});

it('skips no word in parentheses', () => {
  expect(inBerlin('10:05 (UTC)').millis).toBe(Date.parse('2026-07-01T10:05Z'));
  expect(inBerlin('10:05 (yesterday)').millis).toBe(Date.parse('2026-06-30T08:05Z'));
  expect(() => inBerlin('10:05 (Pacific Time)')).toThrow('invalid');
});

it('does not take the end of a period for a zone', () => {
  for (const text of ['9:00-10:00', 'yesterday 14:05-14:10', 'Jun 3 09:00:00-11:00'])
    expect(() => inBerlin(text), text).toThrow('--since and --until');
  for (const text of ['03:00-0500', '07:00-01:00', '2026-07-01 03:00-05:00'])
    expect(inBerlin(text).millis, text).toBe(Date.parse('2026-07-01T08:00Z'));
});

it('reads what the runtime prints, in any zone and season', () => {
  for (const zone of ['UTC', 'America/St_Johns', 'Asia/Kathmandu', 'Pacific/Auckland']) {
    vi.stubEnv('TZ', zone);
    for (let step = 0; step < 50; step++) {
      const date = new Date(NOW - step * 987_654_000);
      for (const text of [date.toString(), date.toUTCString(), date.toISOString()]) {
        expect(parseMoment(text, '', NOW).millis, text).toBe(date.getTime());
      }
    }
  }
});

it('finds the start of a day that has no midnight', () => {
  vi.stubEnv('TZ', 'America/Sao_Paulo');
  expect(timeText(parseMoment('2017-10-15', '', NOW).millis)).toBe('2017-10-15T01:00:00-02:00');
});

it('tells times from revisions and from names', () => {
  const texts = ['yesterday', '25:00', '1769860800', 'host:2379', 'snap.db', ''];
  expect(texts.filter(isMoment)).toEqual(['yesterday', '25:00']);
});
