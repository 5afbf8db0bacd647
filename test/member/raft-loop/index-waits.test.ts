import { describe, expect, it } from 'vitest';
import { IndexWaits } from '../../../src/member/raft-loop/index-waits.js';
import { ManualClock } from '../../support/manual-clock.js';

const LATE = { timeoutMillis: 1000, timeoutError: () => new Error('too late') };

describe('calls that wait for a log index', () => {
  it('resolve when the index is reached, while calls for a later index keep waiting', async () => {
    const clock = new ManualClock();
    const waits = new IndexWaits(clock);
    const reached = [waits.wait(5), waits.wait(4, LATE)];
    const rest = waits.wait(6, LATE);
    waits.wake(5);
    await Promise.all(reached);
    expect(waits.size).toBe(1);
    clock.advance(2000);
    await expect(rest).rejects.toThrow('too late');
  });

  it('end at their timeout, while other calls for the same index keep waiting', async () => {
    const clock = new ManualClock();
    const waits = new IndexWaits(clock);
    const late = waits.wait(5, LATE);
    const patient = waits.wait(5);
    clock.advance(1000);
    await expect(late).rejects.toThrow('too late');
    expect(waits.size).toBe(1);
    waits.wake(5);
    await patient;
    expect(waits.size).toBe(0);
  });

  it('are rejected when the loop ends, and so are later calls', async () => {
    const waits = new IndexWaits(new ManualClock());
    const open = waits.wait(5, LATE);
    waits.close(new Error('stopped'));
    await expect(open).rejects.toThrow('stopped');
    await expect(waits.wait(6)).rejects.toThrow('stopped');
  });
});
