import { expect, it, onTestFinished, vi } from 'vitest';
import type { CCalls } from '../../../../src/base/platform/c-library.js';
import { collectYoung, onCollection } from '../../../../src/base/platform/process/collections.js';
import {
  BURST_COLLECTIONS,
  trimHeapWhenIdle,
} from '../../../../src/base/platform/process/heap-trimmer.js';

function trimmer() {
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
  const collectNow = vi.fn(() => collect.young());
  trimHeapWhenIdle(
    { library: { func: () => trim } } as unknown as CCalls,
    (kind, listener) => {
      collect[kind] = () => listener(0);
      return () => {};
    },
    collectNow,
  );
  return { second, collect, collectNow };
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
  const { second, collect, collectNow } = trimmer();
  for (let at = 0; at < 2 * BURST_COLLECTIONS; at++) {
    collect.young();
    second(0.1);
  }
  expect(collectNow).not.toHaveBeenCalled();
  const trims = Array.from({ length: 60 }, () => second(0));
  expect([trims[0], trims.at(-1)]).toEqual([1, 2]);
  expect(collectNow).toHaveBeenCalledOnce();
});

it('V8 collects the young generation when asked to', async () => {
  const times: number[] = [];
  onTestFinished(onCollection('young', (atMillis) => times.push(atMillis)));
  for (let at = 0; at < 20; at++) collectYoung();
  await expect.poll(() => times.length).toBeGreaterThanOrEqual(20);
});
