import { describe, expect, it } from 'vitest';
import type { ManualClock } from '../../support/manual-clock.js';
import { all, bytes, get, type OpenBackend, put } from './support.js';

/**
 * Tests when writes are committed, and which writes are committed together.
 * @param currentClock returns the clock of the running test
 */
export function describeCommits(open: OpenBackend, currentClock: () => ManualClock): void {
  describe('commits', () => {
    it('keep committed rows after the backend is opened again', async () => {
      const first = await open();
      put(first, 'a', '1');
      put(first, 'x', '2', 'members_removed');
      await first.commit();
      first.delete('key', bytes('a'));
      put(first, 'b', '3');
      await first.close();
      const second = await open();
      expect(all(second)).toEqual([['b', '3']]);
      expect(get(second, 'x', 'members_removed')).toBe('2');
    });

    it('include the writes of the pre-commit hook', async () => {
      const backend = await open();
      let calls = 0;
      backend.setPreCommitHook(() => put(backend, 'consistent_index', String(++calls), 'meta'));
      put(backend, 'a', '1');
      expect(calls).toBe(0);
      const done = backend.commit();
      expect(calls).toBe(1);
      expect(get(backend, 'consistent_index', 'meta')).toBe('1');
      await done;
      await backend.close();
      const again = await open();
      expect(Number(get(again, 'consistent_index', 'meta'))).toBe(calls);
      expect(get(again, 'a')).toBe('1');
    });

    it('keep everything between hold and release in one batch', async () => {
      const clock = currentClock();
      const backend = await open({ batchIntervalMillis: 50 });
      let calls = 0;
      backend.setPreCommitHook(() => {
        calls++;
      });
      put(backend, 'a', '1');
      backend.hold();
      const settled: string[] = [];
      const committed = backend.commit().then(() => settled.push('commit'));
      const snapshot = backend.snapshot().then((view) => {
        settled.push('snapshot');
        return view;
      });
      clock.advance(500);
      await new Promise((resolve) => setTimeout(resolve, 10));
      expect([calls, settled]).toEqual([0, []]);
      put(backend, 'b', '2');
      backend.release();
      put(backend, 'c', '3');
      await committed;
      const view = await snapshot;
      expect([...view.range('key', bytes('a'))].map(([key]) => key.toString())).toEqual(['a', 'b']);
      view.close();
      expect(calls).toBeGreaterThan(0);
    });

    it('happen once after the interval', async () => {
      const clock = currentClock();
      const backend = await open({ batchIntervalMillis: 50 });
      let calls = 0;
      backend.setPreCommitHook(() => {
        calls++;
      });
      clock.advance(500);
      expect(calls).toBe(0);
      put(backend, 'a', '1');
      clock.advance(49);
      expect(calls).toBe(0);
      clock.advance(1);
      expect(calls).toBe(1);
      await backend.commit();
      calls = 0;
      clock.advance(500);
      expect(calls).toBe(0);
    });

    it('happen when the batch limit is reached, but only after the current turn', async () => {
      const clock = currentClock();
      const backend = await open({ batchLimit: 3 });
      let calls = 0;
      backend.setPreCommitHook(() => {
        calls++;
      });
      for (const key of ['a', 'b', 'c', 'd', 'e', 'f', 'g']) {
        put(backend, key, key);
      }
      expect(calls).toBe(0);
      clock.advance(0);
      expect(calls).toBe(1);
      await backend.commit();
      expect(all(backend)).toHaveLength(7);
    });

    it('include everything written before the call, even with concurrent callers', async () => {
      const backend = await open();
      put(backend, 'a', '1');
      const first = backend.commit();
      put(backend, 'b', '2');
      const second = backend.commit();
      put(backend, 'c', '3');
      const third = backend.commit();
      await Promise.all([first, second, third]);
      expect(all(backend)).toEqual([
        ['a', '1'],
        ['b', '2'],
        ['c', '3'],
      ]);
      await backend.close();
      expect(all(await open())).toHaveLength(3);
    });

    it('are rejected after the backend is closed, and closing leaves no timer', async () => {
      const clock = currentClock();
      const backend = await open();
      put(backend, 'a', '1');
      await backend.close();
      expect(() => put(backend, 'b', '1')).toThrow(/closed/);
      expect(() => get(backend, 'a')).toThrow(/closed/);
      await expect(backend.commit()).rejects.toThrow(/closed/);
      await backend.close();
      expect(clock.pendingTimers).toBe(0);
    });
  });
}
