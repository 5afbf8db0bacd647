import { describe, expect, it } from 'vitest';
import { runOnSchedule, Schedule } from '../../src/backup/schedule.js';
import { ManualClock } from '../../src/platform/manual-clock.js';

const START = Date.UTC(2026, 0, 1, 12);
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** Runs a schedule on a simulated clock, and records when the work runs, in minutes. */
class Run {
  readonly clock = new ManualClock(START + MINUTE);
  readonly times: number[] = [];
  readonly retries: (number | undefined)[] = [];
  failures = 0;
  workMillis = 0;
  readonly #controller = new AbortController();
  readonly #ended: Promise<void>;

  constructor(text: string, done: readonly number[] = []) {
    const { clock } = this;
    this.#ended = runOnSchedule({
      schedule: Schedule.parse(text),
      clock,
      signal: this.#controller.signal,
      work: async (due) => {
        await Promise.resolve();
        const now = clock.wallMillis();
        const isDone = [...done, ...this.times].some((at) => {
          const time = START + at * MINUTE;
          return due <= time && time <= now;
        });
        if (isDone) return;
        if (this.failures-- > 0) throw new Error('refused');
        this.times.push((clock.wallMillis() - START) / MINUTE);
        if (this.workMillis === 0) return;
        await new Promise<void>((resolve) => clock.setTimer(this.workMillis, resolve));
      },
      onFailure: (_error, retryMillis) => void this.retries.push(retryMillis),
    });
  }

  async pass(millis: number): Promise<void> {
    for (const end = this.clock.monotonicMillis() + millis; ; ) {
      for (let turn = 0; turn < 20; turn++) await Promise.resolve();
      const next = Math.min(this.clock.nextDue ?? end, end);
      this.clock.advance(next - this.clock.monotonicMillis());
      if (next === end) break;
    }
    for (let turn = 0; turn < 20; turn++) await Promise.resolve();
  }

  async stop(): Promise<void> {
    this.#controller.abort();
    await this.#ended;
    expect(this.clock.pendingTimers).toBe(0);
  }
}

describe('runOnSchedule', () => {
  it('runs at once if the last scheduled time was missed, and then on schedule', async () => {
    const run = new Run('0 * * * *');
    await run.pass(3 * HOUR);
    expect(run.times).toEqual([1, 60, 120, 180]);
    await run.stop();
  });

  it('skips scheduled times for which another process did the work', async () => {
    const run = new Run('0 * * * *', [0, 60.001]);
    await run.pass(2 * HOUR);
    expect(run.times).toEqual([60, 120]);
    await run.stop();
  });

  it('retries failed work until the next scheduled time, with shorter pauses at the end', async () => {
    const run = new Run('*/10 * * * *');
    run.failures = 18;
    await run.pass(30 * MINUTE);
    const longer = [1, 2, 4, 8, 16, 32, 64, 128];
    const shorter = [142.5, 71.25, 35.625, 17.8125, 8.9065, 4.453, 2.2265, 1.1135, 1];
    expect(run.retries.map(inSeconds)).toEqual([...longer, ...shorter, undefined]);
    expect(run.times).toEqual([10, 20, 30]);
    await run.stop();
  });

  it('runs only once for all scheduled times that passed during the previous run', async () => {
    const run = new Run('*/10 * * * *');
    run.workMillis = 35 * MINUTE;
    await run.pass(80 * MINUTE);
    expect(run.times).toEqual([1, 36, 71]);
    run.workMillis = 0;
    await run.pass(30 * MINUTE);
    await run.stop();
  });

  it('neither runs in a burst nor stalls when the clock jumps', async () => {
    const run = new Run('0 * * * *', [0]);
    await run.pass(HOUR);
    run.clock.skewWall(100 * HOUR);
    await run.pass(HOUR);
    expect(run.times.map(Math.floor)).toEqual([60, 6062, 6120]);
    run.clock.skewWall(-100 * HOUR);
    await run.pass(3 * HOUR);
    expect(run.times.slice(3)).toEqual([expect.any(Number), 180, 240, 300]);
    await run.stop();
  });
});

function inSeconds(millis: number | undefined): number | undefined {
  return millis === undefined ? undefined : millis / 1000;
}

describe('Schedule', () => {
  it.each([
    ['x', 'exactly five'],
    ['61 * * * *', 'Invalid value for minute'],
    ['0 0 31 2 *', 'never comes'],
    ['2020-01-01T00:00:00', 'never comes'],
  ])('refuses %s', (text, message) => {
    expect(() => Schedule.parse(text)).toThrow(message);
  });
});
