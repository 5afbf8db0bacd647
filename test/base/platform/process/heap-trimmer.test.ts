import { expect, it, onTestFinished, vi } from 'vitest';
import type { CCalls } from '../../../../src/base/platform/c-library.js';
import { collectNow, onCollection } from '../../../../src/base/platform/process/collections.js';
import {
  BURST_COLLECTIONS,
  SMALL_HEAP_BYTES,
  trimHeapWhenIdle,
} from '../../../../src/base/platform/process/heap-trimmer.js';

function trimmer(usedBytes = SMALL_HEAP_BYTES) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const use = vi.spyOn(performance, 'eventLoopUtilization');
  onTestFinished(() => {
    vi.useRealTimers();
    use.mockRestore();
  });
  const trim = vi.fn();
  /** Lets a second pass. Returns the number of trims so far. */
  const second = (utilization: number): number => {
    use.mockReturnValue({ idle: 0, active: 0, utilization });
    vi.advanceTimersByTime(1000);
    return trim.mock.calls.length;
  };
  const collect = { young: () => {}, full: () => {} };
  const asked = vi.fn((kind: 'young' | 'full') => collect[kind]());
  trimHeapWhenIdle(
    { library: { func: () => trim } } as unknown as CCalls,
    (kind, listener) => {
      collect[kind] = () => listener(0);
      return () => {};
    },
    asked,
    () => usedBytes,
  );
  return { second, collect, asked };
}

it('trims after the start, a full collection or a burst, once the process is idle', () => {
  const { second, collect } = trimmer();
  expect([second(0), second(0)]).toEqual([1, 1]);
  collect.young();
  expect(second(0)).toBe(1);
  collect.young();
  expect([second(0.9), second(0.9), second(0), second(0)]).toEqual([1, 1, 2, 2]);
  collect.full();
  expect(second(0)).toBe(3);
});

it('collects and trims once more when a burst is over', () => {
  const { second, collect, asked } = trimmer();
  for (let at = 0; at < 2 * BURST_COLLECTIONS; at++) {
    collect.young();
    second(0.1);
  }
  expect(asked).not.toHaveBeenCalled();
  const trims = Array.from({ length: 120 }, () => second(0));
  expect([trims[0], trims.at(-1)]).toEqual([1, 2]);
  expect(asked).toHaveBeenCalledOnce();
});

it.each([
  ['nothing', ['young', 'full']],
  ['a full collection', ['young']],
  ['new load', ['young']],
])('with %s after a burst, a small heap gets the collections %j', (event, kinds) => {
  const { second, collect, asked } = trimmer(SMALL_HEAP_BYTES - 1);
  for (let at = 0; at < BURST_COLLECTIONS; at++) collect.young();
  for (let at = 0; at < 120; at++) {
    if (event === 'a full collection' && at === 3) collect.full();
    if (event === 'new load' && at >= 8) collect.young();
    second(0);
  }
  expect(asked.mock.calls.flat()).toEqual(kinds);
});

it.each(['young', 'full'] as const)('V8 runs a %s collection when asked to', async (kind) => {
  const times: number[] = [];
  onTestFinished(onCollection(kind, (atMillis) => times.push(atMillis)));
  for (let at = 0; at < 5; at++) collectNow(kind);
  await expect.poll(() => times.length).toBeGreaterThanOrEqual(5);
});
