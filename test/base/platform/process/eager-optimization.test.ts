import { expect, it } from 'vitest';
import {
  BEGIN_WRITES,
  EagerOptimization,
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
  write(5 * BEGIN_WRITES, 20);
  write(BEGIN_WRITES - 1, 0);
  clock.advance(5000);
  write(BEGIN_WRITES - 1, 0);
  expect(changes).toEqual([false]);
  write(50 * BEGIN_WRITES, 5);
  expect(changes).toEqual([false, true]);
  clock.advance(2000);
  expect(changes).toEqual([false, true, false]);
  write(2 * BEGIN_WRITES, 1);
  expect(changes).toEqual([false, true, false, true]);
});
