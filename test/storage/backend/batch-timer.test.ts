import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { BatchTimer } from '../../../src/storage/backend/batch-timer.js';
import { ManualClock } from '../../support/manual-clock.js';

it.each([
  [{}, 100],
  [{ batchIntervalMillis: 30 }, 30],
])(
  "commits each write at the next tick of etcd's timer: %j",
  async (limits, interval) =>
    await fc.assert(
      fc.property(fc.array(fc.nat(400), { minLength: 40, maxLength: 60 }), async (gaps) => {
        const clock = new ManualClock();
        const start = clock.monotonicMillis();
        const now = () => clock.monotonicMillis() - start;
        const commits: number[] = [];
        const timer = new BatchTimer(clock, limits, () => {
          commits.push(now());
          timer.reset();
        });
        const ticks = new Set<number>();
        for (const gap of gaps) {
          await clock.advance(gap);
          timer.noteWrites(1);
          ticks.add((Math.floor(now() / interval) + 1) * interval);
        }
        await clock.advance(10 * interval);
        expect(commits).toEqual([...ticks]);
      }),
      { numRuns: 20 },
    ),
);
