import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { oldGenerationLimit } from '../../src/base/platform/process/heap-use.js';
import { HeapGuard } from '../../src/member/heap-guard.js';

const MIB = 2 ** 20;

/** Returns after which of the collections, given by the heap's use in MiB, the alarm is raised. */
function alarmsAfter(uses: number[], keys: number): number[] {
  const raised: number[] = [];
  let collect = () => {};
  let at = 0;
  new HeapGuard({
    onFullCollection: (listener) => {
      collect = listener;
      return () => {};
    },
    heapUse: () => ({ used: (uses[at] ?? 0) * MIB, limit: 100 * MIB }),
    indexSize: () => ({ keys, revisions: 0 }),
    logger: silentLogger,
    raiseAlarm: async () => void raised.push(at),
  }).start();
  for (; at < uses.length; at++) collect();
  return raised;
}

describe('the heap guard', () => {
  it('raises the alarm when two collections in a row leave the heap full', () => {
    expect(alarmsAfter([50, 80, 60, 76, 85, 40], 1_000_000)).toEqual([4]);
  });

  it('does not stop the writes if the keys are too few to be the cause', () => {
    expect(alarmsAfter([90, 90, 90], 10_000)).toEqual([]);
  });

  it.each([
    ['', 304],
    ['--max-old-space-size=100 --max_old_space_size=256', 256],
    ['--max-semi-space-size=16', 256],
  ])('takes the limit of the old generation from the options "%s"', (options, limit) => {
    expect(oldGenerationLimit(304 * MIB, options)).toBe(limit * MIB);
  });
});
