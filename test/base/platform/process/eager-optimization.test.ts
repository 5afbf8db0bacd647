import { expect, it } from 'vitest';
import {
  EagerOptimization,
  END_MILLIS,
  STEADY_WRITES,
} from '../../../../src/base/platform/process/eager-optimization.js';
import { ManualClock } from '../../../../src/base/platform/time/manual-clock.js';

it('V8 optimizes sooner only as long as short writes are frequent', () => {
  const clock = new ManualClock();
  const changes: boolean[] = [];
  const optimization = new EagerOptimization(clock, (isEager) => changes.push(isEager));
  const write = (count: number, pauseMillis: number) => {
    for (let done = 0; done < count; done++) {
      optimization.noteShortWrite();
      clock.advance(pauseMillis);
    }
  };
  write(5 * STEADY_WRITES, 20);
  expect(changes).toEqual([]);
  write(50 * STEADY_WRITES, 1);
  expect(changes).toEqual([true]);
  clock.advance(2 * END_MILLIS);
  expect(changes).toEqual([true, false]);
  write(STEADY_WRITES, 1);
  expect(changes).toEqual([true, false, true]);
});
