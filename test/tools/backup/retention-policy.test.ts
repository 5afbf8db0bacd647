import { describe, expect, it } from 'vitest';
import { parseRetention } from '../../../src/tools/backup/retention/policy.js';
import {
  type Decision,
  judgeBackups,
  judgeSelected,
} from '../../../src/tools/backup/retention/retention.js';
import { backup, listing, nameOf } from './window/listing.js';

const policy = (keep: string, within = '') => parseRetention(keep, within) ?? { rules: [] };
const touched = (verdicts: Decision[]) =>
  verdicts.filter(({ action }) => action !== 'keep').map(({ name }) => name);

describe('the unit of --keep-within', () => {
  const removed = (within: string, days: number[]) =>
    touched(
      judgeBackups(
        listing(
          days.map((day) => backup(day, day)),
          500,
        ),
        policy('', within),
      ),
    );

  it.each(['6m', '2m15d', '1d,3m', '2y5m7d3h'])('%s is refused', (text) => {
    expect(() => policy('', text)).toThrow('could mean months or minutes');
  });

  it.each([
    ['1h30m', 5400],
    ['2m30s', 150],
  ])('%s can only mean minutes', (text, seconds) => {
    expect(parseRetention('', text)?.withinMillis).toBe(1000 * seconds);
  });

  it.each([
    ['6min', 4],
    ['6mo', 2],
    ['6M', 2],
    ['1y', 1],
    ['1y6mo', 0],
  ])('%s is unambiguous', (text, count) => {
    const days = [50, 100, 300, 430, 499, 500];
    // The steps are short enough not to count as jumps of the clock, except for `6min`.
    const dense = text === '6min' ? [470, 475, 480, 485, 499, 500] : days;
    expect(removed(text, dense)).toEqual(dense.slice(0, count).map(nameOf));
  });
});

describe('tags', () => {
  const tagged = (day: number, ...tags: string[]) => backup(day, day, [], { tags });
  const store = listing([
    tagged(1, 'a'),
    backup(2, 2),
    tagged(3, 'a', 'b'),
    tagged(4, 'a'),
    tagged(5, 'c'),
  ]);

  it('outlive every policy', () => {
    expect(touched(judgeBackups(store, policy('last:1', '1h')))).toEqual([nameOf(2)]);
  });

  it.each([
    [['a'], '', [1, 4]],
    [['a', 'b'], '', [1, 3, 4]],
    [['a'], 'last:1', [1]],
    [['c'], '', []],
  ])('%j with the rules "%s" removes %j', (tags, keep, days) => {
    expect(touched(judgeSelected(store, policy(keep), { names: [], tags }))).toEqual(
      days.map(nameOf),
    );
  });

  it('cut no gap into a continuous backup', () => {
    const followed = listing([
      backup(99.5, 1, [[2, 3, 99.7]], { tags: ['a'] }),
      backup(99.7, 3, [[4, 5, 100]]),
    ]);
    expect(judgeSelected(followed, policy(''), { names: [], tags: ['a'] })).toMatchObject([
      { action: 'keep', reason: 'it has states of the last 1d' },
    ]);
  });
});
