import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/base/platform/time/clock.js';
import type { Backend, Bucket } from '../../../src/storage/backend/backend.js';
import type { BatchLimits } from '../../../src/storage/backend/batch-timer.js';
import { ManualClock } from '../../support/manual-clock.js';
import { describeCommits } from './suite-commits.js';
import { describeReads } from './suite-reads.js';
import { describeSnapshots } from './suite-snapshots.js';
import { all, bytes, get, put, texts } from './support.js';

/** Opens the same database repeatedly. */
export interface BackendHarness {
  open(options: BatchLimits & { clock: Clock }): Promise<Backend>;
  /** Removes all files. All backends are closed by then. */
  destroy(): Promise<void>;
}

/** Defines the tests that every Backend implementation must pass. */
export function describeBackend(name: string, makeHarness: () => Promise<BackendHarness>): void {
  describe(name, () => {
    let harness: BackendHarness;
    let clock: ManualClock;
    const opened: Backend[] = [];

    const open = async (limits: BatchLimits = {}): Promise<Backend> => {
      const backend = await harness.open({ clock, ...limits });
      opened.push(backend);
      return backend;
    };

    beforeEach(async () => {
      clock = new ManualClock();
      harness = await makeHarness();
    });

    afterEach(async () => {
      for (const backend of opened.splice(0)) {
        await backend.close();
      }
      await harness.destroy();
    });

    describeReads(open);
    describeCommits(open, () => clock);
    describeSnapshots(open);

    describe('space', () => {
      it('grows with the rows, and shrinks only in a defragmentation', async () => {
        const backend = await open();
        const value = Buffer.alloc(1000, 1);
        for (let n = 0; n < 2000; n++) {
          backend.put('key', bytes(String(n).padStart(6, '0')), value);
        }
        await backend.commit();
        const full = backend.size();
        expect(full.allocated).toBeGreaterThanOrEqual(2_000_000);
        expect(full.inUse).toBeGreaterThanOrEqual(2_000_000);
        expect(full.inUse).toBeLessThanOrEqual(full.allocated);
        for (let n = 10; n < 2000; n++) {
          backend.delete('key', bytes(String(n).padStart(6, '0')));
        }
        await backend.commit();
        const emptied = backend.size();
        expect(emptied.allocated).toBeGreaterThanOrEqual(full.allocated);
        expect(emptied.inUse).toBeLessThan(full.inUse / 4);

        put(backend, 'pending', 'kept');
        const defragmented = backend.defragment();
        await defragmented;
        expect(backend.size().allocated).toBeLessThan(full.allocated / 4);
        expect(all(backend)).toHaveLength(11);
        expect(get(backend, 'pending')).toBe('kept');
        put(backend, 'after', 'works');
        await backend.commit();
        await backend.close();
        const again = await open();
        expect(all(again)).toHaveLength(12);
        expect(again.size().allocated).toBeLessThan(full.allocated / 4);
      });
    });

    it('agrees with a plain sorted map', async () => {
      const key = fc.integer({ min: 0, max: 40 }).map((n) => String.fromCharCode(1 + n * 6));
      const bucket = fc.constantFrom<Bucket>('key', 'lease');
      const step = fc.oneof(
        { weight: 6, arbitrary: fc.tuple(fc.constant('put' as const), bucket, key) },
        { weight: 4, arbitrary: fc.tuple(fc.constant('delete' as const), bucket, key) },
        { weight: 1, arbitrary: fc.tuple(fc.constant('seal' as const)) },
        { weight: 1, arbitrary: fc.tuple(fc.constant('commit' as const)) },
        { weight: 2, arbitrary: fc.tuple(fc.constant('range' as const), bucket, key, key) },
      );
      await fc.assert(
        fc.property(fc.array(step, { maxLength: 80 }), async (steps) => {
          const store = await makeHarness();
          const backend = await store.open({ clock });
          const model: Record<'key' | 'lease', Map<string, string>> = {
            key: new Map(),
            lease: new Map(),
          };
          const flying: Promise<void>[] = [];
          const modelRange = (name: 'key' | 'lease', from: string, to?: string) =>
            [...model[name]]
              .filter(([k]) => k >= from && (to === undefined || k < to))
              .sort(([a], [b]) => (a < b ? -1 : 1));
          try {
            let count = 0;
            for (const [kind, name, first, second] of steps) {
              const table = name === 'lease' ? 'lease' : 'key';
              if (kind === 'put') {
                backend.put(table, bytes(first), bytes(String(++count)));
                model[table].set(first, String(count));
              } else if (kind === 'delete') {
                backend.delete(table, bytes(first));
                model[table].delete(first);
              } else if (kind === 'seal') {
                flying.push(backend.commit());
              } else if (kind === 'commit') {
                await backend.commit();
              } else {
                expect(texts(backend.range(table, bytes(first), bytes(second)))).toEqual(
                  modelRange(table, first, second),
                );
                expect(get(backend, first, table)).toBe(model[table].get(first));
              }
            }
            expect(all(backend)).toEqual(modelRange('key', ''));
            const snapshot = await backend.snapshot();
            expect(all(snapshot, 'lease')).toEqual(modelRange('lease', ''));
            snapshot.close();
            await Promise.all(flying);
            await backend.close();
            const again = await store.open({ clock });
            expect(all(again)).toEqual(modelRange('key', ''));
            expect(all(again, 'lease')).toEqual(modelRange('lease', ''));
            await again.close();
          } finally {
            await backend.close();
            await store.destroy();
          }
        }),
        { numRuns: 40 },
      );
    });
  });
}
