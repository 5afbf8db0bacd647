import { describe, expect, it } from 'vitest';
import { runOnSchedule, Schedule } from '../../../src/base/platform/time/schedule.js';
import { ManualClock } from '../../support/manual-clock.js';

const START = Date.UTC(2026, 0, 1, 12);
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** Runs a schedule on a simulated clock, and records when the work runs, in minutes. */
class Run {
  readonly clock = new ManualClock(START + MINUTE);
  readonly times: number[] = [];
  readonly retries: (number | undefined)[] = [];
  readonly overdue: string[] = [];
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
      onOverdue: (running) => void this.overdue.push(running),
    });
  }

  async pass(millis: number): Promise<void> {
    for (const end = this.clock.monotonicMillis() + millis; ;) {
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

  it('reports work that is still running when the next run is due', async () => {
    const run = new Run('0 * * * *');
    run.workMillis = 75 * MINUTE;
    await run.pass(55 * MINUTE);
    expect(run.overdue).toEqual([]);
    run.workMillis = 0;
    await run.pass(3 * HOUR);
    expect(run.overdue).toEqual(['1h0m0s', '1h10m0s']);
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
  // A Wednesday.
  const now = Date.parse('2026-03-11T12:07:03.500Z');
  const shown = (time: number | undefined) => new Date(time ?? 0).toISOString().slice(5, 19);

  it.each([
    ['0/5 * * * *', '03-11T12:05:00', '03-11T12:10:00', '03-11T12:15:00'],
    ['5/45 * * * *', '03-11T12:05:00', '03-11T12:50:00', '03-11T13:05:00'],
    ['*/90 * * * *', '03-11T12:00:00', '03-11T13:00:00', '03-11T14:00:00'],
    [' +1,,2,  0/12\t* * * ', '03-11T12:02:00', '03-12T00:01:00', '03-12T00:02:00'],
    ['0 0 ? * Mon/2', '03-11T00:00:00', '03-13T00:00:00', '03-16T00:00:00'],
    ['0 0 * * sun/7', '03-08T00:00:00', '03-15T00:00:00', '03-22T00:00:00'],
    ['0 0 * * sun-sun', '03-08T00:00:00', '03-15T00:00:00', '03-22T00:00:00'],
    ['0 0 1 feb/3 ?', '02-01T00:00:00', '05-01T00:00:00', '08-01T00:00:00'],
    ['0 0 */1 * 1', '03-09T00:00:00', '03-16T00:00:00', '03-23T00:00:00'],
    ['0 0 13 * 1', '03-09T00:00:00', '03-13T00:00:00', '03-16T00:00:00'],
    ['0 0 31 * *', '01-31T00:00:00', '03-31T00:00:00', '05-31T00:00:00'],
    ['0 0 * * 5-7', '03-08T00:00:00', '03-13T00:00:00', '03-14T00:00:00'],
    ['0 0 L * *', '02-28T00:00:00', '03-31T00:00:00', '04-30T00:00:00'],
    ['3/20 * * * * *', '03-11T12:07:03', '03-11T12:07:23', '03-11T12:07:43'],
    ['@midnight', '03-11T00:00:00', '03-12T00:00:00', '03-13T00:00:00'],
    ['@every 1h30m', '03-11T12:00:00', '03-11T13:30:00', '03-11T15:00:00'],
    ['@every 100ms', '03-11T12:07:03', '03-11T12:07:04', '03-11T12:07:05'],
  ])('reads "%s"', (text, ...times) => {
    const schedule = Schedule.parse(`TZ=UTC ${text}`);
    const next = schedule.next(now);
    expect([schedule.last(now), next, schedule.next(next)].map(shown)).toEqual(times);
    expect(schedule.last(next)).toBe(next);
  });

  it('takes the time zone from the text', () => {
    const schedule = Schedule.parse('CRON_TZ=Asia/Tokyo 30 4 * * *');
    expect([schedule.last(now), schedule.next(now)].map(shown)).toEqual([
      '03-10T19:30:00',
      '03-11T19:30:00',
    ]);
  });

  it.each(['2026-03-28T22:00:00Z', '2026-10-24T22:00:00Z'])(
    'has a last and a next time all through the night after %s, when the clocks change',
    (evening) => {
      const schedule = Schedule.parse('TZ=Europe/Berlin */30 * * * *');
      for (let minutes = 1; minutes < 300; minutes += 20) {
        const time = Date.parse(evening) + minutes * MINUTE;
        expect(schedule.last(time)).toBeLessThanOrEqual(time);
        expect(schedule.last(time)).toBeGreaterThan(time - 2 * HOUR);
        expect(schedule.next(time)).toBeGreaterThan(time);
      }
    },
  );

  it.each([
    ['x', 'exactly five'],
    ['61 * * * *', 'Invalid value for minute'],
    ['*/0 * * * *', 'is wrong'],
    ['@every often', 'invalid duration'],
    ['@every 0s', 'must be above 0'],
    ['TZ=Mars/Olympus @daily', 'there is no time zone "Mars/Olympus"'],
    ['0 0 31 2 *', 'never comes'],
    ['2020-01-01T00:00:00', 'never comes'],
  ])('refuses %s', (text, message) => {
    expect(() => Schedule.parse(text)).toThrow(message);
  });
});
