import { describe, expect, it } from 'vitest';
import { WritePace } from '../../../../src/base/platform/files/write-pace.js';

function paceAfter(...millis: number[]): WritePace {
  const pace = new WritePace();
  for (const each of millis) pace.note(each);
  return pace;
}

const times = (count: number, millis: number): number[] => Array(count).fill(millis);

describe('WritePace', () => {
  it('considers a disk fast after ten fast writes', () => {
    expect(paceAfter(...times(9, 0.1)).isFast).toBe(false);
    expect(paceAfter(...times(10, 0.1)).isFast).toBe(true);
  });

  it('never considers a disk fast if its writes take milliseconds', () => {
    expect(paceAfter(...times(1000, 2)).isFast).toBe(false);
  });

  it('ignores slow writes if most writes are fast', () => {
    const pace = paceAfter(...times(20, 0.1));
    for (let round = 0; round < 100; round++) {
      for (const millis of [0.1, 3, 0.2, 9, 0.1]) pace.note(millis);
      expect(pace.isFast).toBe(true);
    }
  });

  it('recognizes a fast disk although most writes wait for a busy processor', () => {
    expect(paceAfter(...times(10, 0).flatMap(() => [2, 4, 0.6])).isFast).toBe(true);
  });

  it('never considers a disk fast for an occasional fast write', () => {
    expect(paceAfter(...times(100, 0).flatMap(() => [...times(16, 3), 0.1])).isFast).toBe(false);
  });

  it('considers a disk slow after 16 slow writes in a row', () => {
    expect(paceAfter(...times(1000, 0.1), ...times(15, 3)).isFast).toBe(true);
    expect(paceAfter(...times(1000, 0.1), ...times(16, 3)).isFast).toBe(false);
  });

  it('considers a disk slow at once after a very slow write, and fast again later', () => {
    const pace = paceAfter(...times(1000, 0.1), 11);
    expect(pace.isFast).toBe(false);
    for (const millis of times(10, 0.1)) pace.note(millis);
    expect(pace.isFast).toBe(true);
  });
});
