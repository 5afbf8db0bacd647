import { expect, test } from 'vitest';
import { gapTable, type Outcome, type Result, worstFirst } from '../../bench/breadth/gaps.js';
import { outcomeOf } from '../../bench/breadth/stage.js';

function done(cpuSeconds: number, mebibytes = 100, clusterSeconds = 0) {
  return { kind: 'done', cpuSeconds, peak: mebibytes * 2 ** 20, clusterSeconds } as const;
}

function result(title: string, small: Outcome, large: Outcome, peer?: Outcome): Result {
  return { title, small, large, peer };
}

function lineOf(row: Result): string | undefined {
  return gapTable([row]).split('\n')[2];
}

test('puts the worst gap first, whatever its kind', () => {
  const expected = [
    result('failed', done(1), { kind: 'failed', reason: 'exit 1' }),
    result('five times the peer', done(1), done(1, 100, 4), done(0.8)),
    result('three times the growth', done(0.1), done(3.6)),
    result('twice the memory', done(1), done(1, 600)),
    result('costly, within all bounds', done(1), done(12, 300), done(12)),
    result('slower only by its start', done(0.05), done(0.05), done(0.01)),
  ];
  expect(worstFirst(expected.toReversed())).toEqual(expected);
});

test("counts etcd's CPU time on both sides of the ratio", () => {
  expect(lineOf(result('get', done(1, 50), done(2, 60, 1), done(1, 10, 5)))).toBe(
    '| get | 1.00 | 2.00 | 2.0 | 50 | 60 | 1.00 | 6.00 | 0.50 |  |',
  );
});

test('gives a failed run no figures, and one that was cut off only lower bounds', () => {
  expect(lineOf(result('get', done(1), { kind: 'failed', reason: 'a\nb' }, done(1)))).toBe(
    '| get | 1.00 |  |  | 100 |  |  | 1.00 |  | FAILED: a b |',
  );
  const cut = { ...done(20), kind: 'cut off', limit: 'CPU' } as const;
  expect(lineOf(result('get', done(1), cut, done(1)))).toBe(
    '| get | 1.00 | >20.00 |  | 100 | >100 | >0.00 | 1.00 |  | CUT OFF: CPU |',
  );
});

test.each([
  ['success', [], 0, '0', 'done'],
  ['an error', [], 1, '80', 'failed'],
  ['a difference', [1], 1, '80', 'done'],
  ['an error with the code of a difference', [1], 1, '0', 'failed'],
  ['an error after some differences', [1], 2, '80', 'failed'],
])('judges the exit of %s', (_, answers, code, output, kind) => {
  const run = { code, output, errors: '', cutOff: undefined, cpuSeconds: 1, peak: 1 };
  expect(outcomeOf({ answers }, run, false, 0).kind).toBe(kind);
});
