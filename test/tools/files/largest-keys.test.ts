import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { LargestKeys } from '../../../src/tools/files/keys/largest-keys.js';

const MAX_KEYS = 8;

it('counts each key within the stated bound, and exactly while all keys fit', async () => {
  const write = fc.tuple(fc.nat(20).map(String), fc.integer({ min: 1, max: 1000 }));
  await fc.assert(
    fc.property(fc.array(write, { size: 'medium' }), (writes) => {
      const keys = new LargestKeys(
        () => ({ bytes: 0 }),
        ({ bytes }) => bytes,
        MAX_KEYS,
      );
      const truth = new Map<string, number>();
      for (const [key, bytes] of writes) {
        keys.of(key).bytes += bytes;
        truth.set(key, (truth.get(key) ?? 0) + bytes);
      }
      const counted = new Map(keys.largestFirst());
      expect(counted.size).toBeLessThanOrEqual(MAX_KEYS);
      expect(keys.uncountedBytes === 0).toBe(truth.size <= MAX_KEYS);
      for (const [key, bytes] of truth) {
        const missing = bytes - (counted.get(key)?.bytes ?? 0);
        expect(missing).toBeGreaterThanOrEqual(0);
        expect(missing).toBeLessThanOrEqual(keys.uncountedBytes);
      }
    }),
  );
});
