import { expect, it } from 'vitest';
import { Latencies } from '../../../../src/cli/etcdctl/check/latencies.js';
import { Pace } from '../../../../src/cli/etcdctl/check/pace.js';
import { ManualClock } from '../../../support/manual-clock.js';

/** Runs several clients whose writes take `writeMillis` each, and returns the number of writes. */
async function countWrites(clients: number, writeMillis: number): Promise<number> {
  const clock = new ManualClock();
  const pace = new Pace(clock, { perSecond: 100, seconds: 2 }, new AbortController().signal);
  let writes = 0;
  let open = clients;
  const write = async (): Promise<void> => {
    while (await pace.next()) {
      writes++;
      await new Promise<void>((done) => clock.setTimer(writeMillis, done));
    }
    open--;
  };
  const all = Promise.all(Array.from({ length: clients }, write));
  while (open > 0) {
    clock.advance(1);
    await new Promise((turn) => setImmediate(turn));
  }
  await all;
  return writes;
}

it('makes as many writes as requested, or fewer if the server is too slow', async () => {
  expect(await countWrites(10, 5)).toBeGreaterThan(190);
  expect(await countWrites(10, 5)).toBeLessThanOrEqual(200);
  // Two clients that need 100 ms for each write make 20 writes a second.
  expect(await countWrites(2, 100)).toBeLessThanOrEqual(42);
});

it('computes the standard deviation', () => {
  const latencies = new Latencies();
  for (const seconds of [0.2, 0.4, 0.4, 0.4, 0.5, 0.5, 0.7, 0.9]) latencies.add(seconds);
  expect(latencies.deviation).toBeCloseTo(0.2);
  expect([latencies.count, latencies.slowest]).toEqual([8, 0.9]);
});
