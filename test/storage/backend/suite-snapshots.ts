import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { BackendSnapshot } from '../../../src/storage/backend/backend.js';
import { all, bytes, get, type OpenBackend, put, texts } from './support.js';

/** Tests that a snapshot stays the same when the backend changes. */
export function describeSnapshots(open: OpenBackend): void {
  describe('snapshots', () => {
    it('contain everything written before the call and nothing after it', async () => {
      const backend = await open();
      put(backend, 'a', '1');
      put(backend, 'b', '1');
      await backend.commit();
      put(backend, 'b', '2');
      const pending = backend.snapshot();
      put(backend, 'c', '3');
      backend.delete('key', bytes('a'));
      const snapshot = await pending;
      const expected = [
        ['a', '1'],
        ['b', '2'],
      ];
      expect(all(snapshot)).toEqual(expected);
      for (let round = 0; round < 5; round++) {
        put(backend, 'b', `later ${round}`);
        put(backend, `d${round}`, 'x');
        await backend.commit();
        await sleep(1);
        expect(all(snapshot)).toEqual(expected);
        expect(get(snapshot, 'a')).toBe('1');
        expect(get(snapshot, 'c')).toBeUndefined();
      }
      expect(texts(snapshot.range('key', bytes('a'), bytes('b')))).toEqual([['a', '1']]);
      expect(texts(snapshot.range('key', bytes('a'), undefined, 1))).toEqual([['a', '1']]);
      snapshot.close();
      expect(get(backend, 'b')).toBe('later 4');
    });

    it('keep an iteration unchanged over many turns', async () => {
      const backend = await open();
      const keys = Array.from({ length: 200 }, (_, n) => String(n).padStart(3, '0'));
      for (const key of keys) {
        put(backend, key, key);
      }
      const snapshot = await backend.snapshot();
      const seen: string[] = [];
      for (const [key] of snapshot.range('key', bytes('0'))) {
        seen.push(key.toString());
        if (seen.length % 20 === 0) {
          backend.delete('key', key);
          backend.delete('key', bytes(String(seen.length + 5).padStart(3, '0')));
          await backend.commit();
          await sleep(1);
        }
      }
      expect(seen).toEqual(keys);
      snapshot.close();
    });

    it('give each caller the state at the time of its call', async () => {
      const backend = await open();
      const pending: Promise<BackendSnapshot>[] = [];
      for (let n = 0; n < 5; n++) {
        put(backend, 'n', String(n));
        pending.push(backend.snapshot());
      }
      const snapshots = await Promise.all(pending);
      expect(snapshots.map((snapshot) => get(snapshot, 'n'))).toEqual(['0', '1', '2', '3', '4']);
      for (const snapshot of snapshots) {
        snapshot.close();
      }
    });

    it('can be closed twice, but not read afterwards', async () => {
      const backend = await open();
      const snapshot = await backend.snapshot();
      snapshot.close();
      snapshot.close();
      expect(() => get(snapshot, 'a')).toThrow(/closed/);
      expect(() => all(snapshot)).toThrow(/closed/);
    });
  });
}
