import { describe, expect, it } from 'vitest';
import { Measurement } from '../../../src/cli/ui/measurement.js';
import { ManualClock } from '../../support/manual-clock.js';

const MB = 1_000_000;

function sourceOf(bytes: number) {
  const clock = new ManualClock();
  const measurement = new Measurement(clock);
  const source = {
    bytes,
    revision: 1,
    measured: 0,
    fails: false,
    ask: (wish: string | undefined, arrivedAt = clock.monotonicMillis()) =>
      measurement.get({
        state: { stamp: String(source.revision), bytes: source.bytes },
        wish,
        arrivedAt,
        async measure() {
          source.measured++;
          await clock.advance(10);
          if (source.fails) throw new Error('the disk is full');
          return { bytes: source.bytes };
        },
      }),
    /** Asks each second for ten minutes, as an open page does. */
    async stayOpen(isWritten: boolean) {
      for (let second = 0; second < 600; second++) {
        if (isWritten) source.revision++;
        await source.ask('page');
        await clock.advance(1000);
      }
      return source.ask('page');
    },
  };
  return source;
}

describe('a measurement', () => {
  it('is never repeated for a source that stays the same', async () => {
    const source = sourceOf(MB);
    expect(await source.stayOpen(false)).toMatchObject({ isOutdated: false, ageMillis: 600_010 });
    await source.ask('reload');
    expect(source.measured).toBe(1);
  });

  it.each([1, 5, 20])(
    'follows a source of %i MB, for less than 500 MB in ten minutes',
    async (size) => {
      const source = sourceOf(size * MB);
      await source.stayOpen(true);
      expect(source.measured).toBeGreaterThan(10);
      expect(source.measured * size).toBeLessThan(500);
    },
  );

  it('of a large source is repeated once for each wish, and when the source has shrunk', async () => {
    const source = sourceOf(500 * MB);
    expect(await source.stayOpen(true)).toMatchObject({ isOutdated: true });
    expect(source.measured).toBe(1);
    expect(await source.ask('reload')).toMatchObject({ isOutdated: false });
    source.revision++;
    for (const wish of ['reload', 'page']) await source.ask(wish);
    expect(source.measured).toBe(2);
    source.bytes = MB;
    expect(await source.stayOpen(false)).toMatchObject({ isOutdated: false });
    expect(source.measured).toBe(3);
  });

  it('serves the wishes that have waited for it', async () => {
    const source = sourceOf(500 * MB);
    await source.ask('page');
    source.revision++;
    expect(await source.ask('reload', 5)).toMatchObject({ isOutdated: true });
    expect(source.measured).toBe(1);
  });

  it.each([
    [1, 8],
    [500, 1],
  ])('of %i MB that fails is tried %i times in ten minutes, and on a wish', async (size, tries) => {
    const source = sourceOf(size * MB);
    source.fails = true;
    expect((await source.stayOpen(false)).outcome.status).toBe('rejected');
    expect(source.measured).toBe(tries);
    source.fails = false;
    expect((await source.ask('button')).outcome.status).toBe('fulfilled');
  });
});
