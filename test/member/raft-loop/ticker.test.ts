import { expect, it, vi } from 'vitest';
import { Ticker } from '../../../src/member/raft-loop/ticker.js';
import { ManualClock } from '../../support/manual-clock.js';

function started() {
  const [clock, onTick] = [new ManualClock(), vi.fn()];
  const ticker = new Ticker(clock, 100, onTick);
  ticker.start();
  return { clock, onTick, ticker };
}

it('rests while the member leads alone', () => {
  const { clock, onTick, ticker } = started();
  clock.advance(200);
  ticker.update(true);
  clock.advance(5000);
  expect(onTick).toHaveBeenCalledTimes(2);
  ticker.update(false);
  ticker.update(false);
  clock.advance(300);
  expect(onTick).toHaveBeenCalledTimes(5);
});

it('needs a new proof of the leadership once the member has a peer', () => {
  const { clock, ticker } = started();
  const isSteady = (since: number) => ticker.wasSteady(since, clock.monotonicMillis());
  ticker.update(true);
  clock.advance(5000);
  const proved = clock.monotonicMillis();
  expect(isSteady(proved)).toBe(true);
  ticker.update(false);
  expect(isSteady(proved)).toBe(false);
  clock.advance(200);
  expect([isSteady(proved), isSteady(clock.monotonicMillis())]).toEqual([false, true]);
});

it('stays stopped', () => {
  const { clock, onTick, ticker } = started();
  ticker.update(true);
  ticker.stop();
  ticker.update(false);
  clock.advance(1000);
  expect(onTick).not.toHaveBeenCalled();
  expect(ticker.wasSteady(0, clock.monotonicMillis())).toBe(false);
});
