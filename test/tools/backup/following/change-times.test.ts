import { expect, it } from 'vitest';
import { ChangeTimes } from '../../../../src/tools/backup/following/change-times.js';
import { seededRandom } from '../../../support/seeded-random.js';

const TOLERANCE_MILLIS = 1500;

/** A cluster that is written to and asked for its revision, and a watch that delivers with delays. */
function simulate(seed: number, maxStallMillis: number) {
  const random = seededRandom(seed);
  const times = new ChangeTimes();
  const made = [0];
  const dated: { madeMillis: number; millis: number; lateMillis: number }[] = [];
  let [watchResumes, processResumes] = [0, 0];
  for (let now = 100; now < 120_000; now += 100) {
    if (random.integer(5) === 0) made.push(now);
    const stall = now + random.integer(maxStallMillis);
    if (now >= watchResumes + 500 && random.integer(100) === 0) watchResumes = stall;
    if (now >= processResumes + 500 && random.integer(100) === 0) processResumes = stall;
    if (now < processResumes) continue;
    if (now % 500 === 0) times.addAnswer(made.length - 1, now);
    while (now >= watchResumes && dated.length < made.length - 1) {
      const revision = dated.length + 1;
      dated.push({ madeMillis: made[revision] as number, ...times.arrivalOf(revision, now, 0) });
    }
  }
  return { times, dated };
}

it.each([1, 2, 3])('no change is made before the earliest time that it gets (seed %d)', (seed) => {
  const { times, dated } = simulate(seed, 10_000);
  expect(dated.some(({ lateMillis }) => lateMillis > 0)).toBe(true);
  for (const [at, { madeMillis, millis, lateMillis }] of dated.entries()) {
    expect(madeMillis).toBeGreaterThanOrEqual(millis - (lateMillis || TOLERANCE_MILLIS));
    // It keeps its times when it is received again.
    expect(times.arrivalOf(at + 1, 1e9, 0)).toMatchObject({ millis, lateMillis });
  }
});

it('short delays leave all changes their times', () => {
  expect(simulate(1, 250).dated.filter(({ lateMillis }) => lateMillis > 0)).toEqual([]);
});
