import { expect, it, onTestFinished, vi } from 'vitest';
import type { CCalls } from '../../../../src/base/platform/c-library.js';
import { trimHeapWhenIdle } from '../../../../src/base/platform/process/heap-trimmer.js';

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
  trimHeapWhenIdle({ library: { func: () => trim } } as unknown as CCalls, (kind, listener) => {
    collect[kind] = () => listener(0);
    return () => {};
  });
  return { second, collect };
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
