import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Examiner } from '../../../src/cli/ui/examiner.js';
import { ManualClock } from '../../support/manual-clock.js';

const { signal } = new AbortController();

function scene() {
  const [clock, vitals] = [new ManualClock(), { changes: 0, members: [] }];
  /** The vitals' changes at the start of each examination. */
  const seen: number[] = [];
  const examine = async () => {
    seen.push(vitals.changes);
    await setImmediate();
    return { database: undefined, pastFacts: undefined };
  };
  return { clock, vitals, seen, examiner: new Examiner(examine, { history: 0 }, vitals, clock) };
}

it('shares an examination only among requests of the same condition', async () => {
  const { vitals, seen, examiner } = scene();
  const early = [examiner.health(signal), examiner.health(signal)];
  await Promise.resolve();
  vitals.changes++;
  await Promise.all([...early, examiner.health(signal), examiner.health(signal)]);
  expect(seen).toEqual([0, 1]);
});

it('has a new condition every two minutes', () => {
  const { clock, examiner } = scene();
  const { condition } = examiner;
  clock.advance(119_000);
  expect(examiner.condition).toBe(condition);
  clock.advance(1000);
  expect(examiner.condition).not.toBe(condition);
});

it('gives a cluster that keeps changing a rest, but does not make the user wait', async () => {
  const { clock, vitals, seen, examiner } = scene();
  for (; vitals.changes < 5; vitals.changes++) await examiner.health(signal);
  const waiting = examiner.health(signal);
  await setImmediate();
  expect(seen).toEqual([0, 1, 2, 3, 4]);
  clock.advance(20_000);
  await waiting;
  await examiner.health(signal);
  expect(seen.slice(5)).toEqual([5, 5]);
});
