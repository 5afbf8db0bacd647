import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { SEED, scaled } from '../../support/scale.js';
import { type DisasterReport, runDisasterSeed } from './disaster-simulation.js';
import { type FollowReport, runFollowSeed } from './follow-simulation.js';

/** A run with two clusters takes as long as several ordinary ones, so fewer seeds are run. */
const COUNT = scaled(20);

it(`clients on both sides see one history through follow and promote, in ${COUNT} seeds`, async () => {
  const reports: FollowReport[] = [];
  for (let seed = SEED; seed < SEED + COUNT; seed++) {
    reports.push(await runFollowSeed(seed));
    await nextTurn();
  }
  const sum = (of: (report: FollowReport) => number) =>
    reports.reduce((total, report) => total + of(report), 0);
  // An idle cluster breaks no rule, so check that each phase has seen work.
  expect(sum(({ answered }) => answered[2])).toBeGreaterThan(10 * COUNT);
  if (COUNT < 4) return;
  for (const phase of [0, 1] as const) {
    expect(sum(({ answered }) => answered[phase])).toBeGreaterThan(10 * COUNT);
  }
  if (COUNT < 40) return;
  expect(sum(({ refusals }) => refusals)).toBeGreaterThan(0);
  expect(sum(({ copies }) => copies)).toBeGreaterThan(COUNT);
});

it(`no write, lock or login is lost when the source comes back changed, in ${COUNT} seeds`, async () => {
  const reports: DisasterReport[] = [];
  for (let seed = SEED; seed < SEED + COUNT; seed++) {
    reports.push(await runDisasterSeed(seed));
    await nextTurn();
  }
  if (COUNT < 20) return;
  expect(reports.some(({ saved }) => saved > 0)).toBe(true);
  expect(reports.flatMap(({ seen }) => seen)).toEqual(
    expect.arrayContaining(['empty', 'restored', 'refusing', 'full source', 'lock', 'take over']),
  );
});
