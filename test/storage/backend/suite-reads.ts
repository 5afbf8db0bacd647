import { describe, expect, it } from 'vitest';
import { MAX_KEY_BYTES } from '../../../src/storage/backend/backend.js';
import { all, bytes, get, type OpenBackend, put, texts } from './support.js';

/** Tests what reads return, including rows that are not committed yet. */
export function describeReads(open: OpenBackend): void {
  describe('reads', () => {
    it('see a write immediately', async () => {
      const backend = await open();
      put(backend, 'a', '1');
      expect(get(backend, 'a')).toBe('1');
      expect(get(backend, 'b')).toBeUndefined();
      expect(get(backend, 'a', 'lease')).toBeUndefined();
    });

    it('combine committed rows, rows being committed and pending rows', async () => {
      const backend = await open();
      for (const key of ['a', 'b', 'c', 'd', 'e']) {
        put(backend, key, 'committed');
      }
      await backend.commit();
      put(backend, 'b', 'flying');
      backend.delete('key', bytes('c'));
      backend.delete('key', bytes('e'));
      put(backend, 'f', 'flying');
      const flying = backend.commit();
      backend.delete('key', bytes('d'));
      backend.delete('key', bytes('f'));
      put(backend, 'c', 'pending');
      put(backend, 'g', 'pending');
      const expected = [
        ['a', 'committed'],
        ['b', 'flying'],
        ['c', 'pending'],
        ['g', 'pending'],
      ];
      expect(all(backend)).toEqual(expected);
      expect(['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((key) => get(backend, key))).toEqual([
        'committed',
        'flying',
        'pending',
        undefined,
        undefined,
        undefined,
        'pending',
      ]);
      await flying;
      expect(all(backend)).toEqual(expected);
      await backend.commit();
      expect(all(backend)).toEqual(expected);
    });

    it('respect start, end and limit, and do not count deleted rows', async () => {
      const backend = await open();
      for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) {
        put(backend, key, key);
      }
      await backend.commit();
      backend.delete('key', bytes('c'));
      put(backend, 'bb', 'bb');
      const keys = (start: string, end?: string, limit?: number): string[] =>
        texts(backend.range('key', bytes(start), end === undefined ? end : bytes(end), limit)).map(
          ([key]) => key,
        );
      expect(keys('b', 'e')).toEqual(['b', 'bb', 'd']);
      expect(keys('b', 'e', 3)).toEqual(['b', 'bb', 'd']);
      expect(keys('b', undefined, 3)).toEqual(['b', 'bb', 'd']);
      expect(keys('b', 'e', 1)).toEqual(['b']);
      expect(keys('b', 'e', 0)).toEqual([]);
      expect(keys('c', 'd')).toEqual([]);
      expect(keys('e', 'b')).toEqual([]);
      expect(keys('ba', undefined)).toEqual(['bb', 'd', 'e', 'f']);
      expect(keys('g')).toEqual([]);
    });

    it('start at the first key if the start is empty', async () => {
      const backend = await open();
      backend.put('key', Buffer.from([0]), bytes('nul'));
      put(backend, 'x', 'y');
      await backend.commit();
      backend.put('key', Buffer.from([0, 0]), bytes('nulnul'));
      expect(texts(backend.range('key', Buffer.alloc(0)))).toEqual([
        ['\0', 'nul'],
        ['\0\0', 'nulnul'],
        ['x', 'y'],
      ]);
    });

    it('sort keys as unsigned bytes and preserve every byte', async () => {
      const backend = await open();
      const keys = ['\x01', '\x01\x00', '\x7f', '\x80', '\xff', '\xff\xff'];
      for (const key of [...keys].reverse()) {
        put(backend, key, `<${key}>`, 'meta');
      }
      const expected = keys.map((key) => [key, `<${key}>`]);
      expect(all(backend, 'meta')).toEqual(expected);
      await backend.commit();
      expect(all(backend, 'meta')).toEqual(expected);
    });

    it('support empty and large values', async () => {
      const backend = await open();
      const large = Buffer.alloc(3_000_000, 7);
      backend.put('key', bytes('empty'), Buffer.alloc(0));
      backend.put('key', bytes('large'), large);
      put(backend, 'small', 's');
      for (let round = 0; round < 2; round++) {
        expect(get(backend, 'empty')).toBe('');
        expect(backend.get('key', bytes('large'))?.equals(large)).toBe(true);
        const rows = [...backend.range('key', bytes('a'))];
        expect(rows.map(([, value]) => value.length)).toEqual([0, large.length, 1]);
        expect(rows[1]?.[1].equals(large)).toBe(true);
        await backend.commit();
      }
    });

    it('find nothing for an empty or oversized key, and writing such a key throws', async () => {
      const backend = await open();
      for (const key of [Buffer.alloc(0), Buffer.alloc(MAX_KEY_BYTES + 1, 1)]) {
        expect(() => backend.put('key', key, bytes('v'))).toThrow(RangeError);
        expect(() => backend.delete('key', key)).toThrow(RangeError);
        expect(backend.get('key', key)).toBeUndefined();
      }
      const longest = Buffer.alloc(MAX_KEY_BYTES, 1);
      backend.put('key', longest, bytes('v'));
      await backend.commit();
      expect(backend.get('key', longest)?.toString()).toBe('v');
      expect([...backend.range('key', longest)][0]?.[0].equals(longest)).toBe(true);
    });

    it('return bytes that later calls do not change', async () => {
      const backend = await open();
      put(backend, 'a', 'first');
      put(backend, 'b', 'second');
      await backend.commit();
      const first = backend.get('key', bytes('a'));
      const rows = [...backend.range('key', bytes('a'))];
      backend.get('key', bytes('b'));
      put(backend, 'a', 'third');
      await backend.commit();
      get(backend, 'a');
      expect(first?.toString()).toBe('first');
      expect(texts(rows)).toEqual([
        ['a', 'first'],
        ['b', 'second'],
      ]);
    });

    it('return a key as it was written, even if the caller changes its buffer later', async () => {
      const backend = await open();
      const key = bytes('a');
      backend.put('key', key, bytes('1'));
      key[0] = 0x7a;
      expect(all(backend)).toEqual([['a', '1']]);
    });

    it('allow deleting and writing rows while iterating', async () => {
      const backend = await open();
      const keys = Array.from({ length: 1000 }, (_, n) => String(n).padStart(4, '0'));
      for (const key of keys.slice(0, 600)) {
        put(backend, key, key);
      }
      await backend.commit();
      for (const key of keys.slice(600)) {
        put(backend, key, key);
      }
      const seen: string[] = [];
      for (const [key] of backend.range('key', bytes('0'))) {
        seen.push(key.toString());
        backend.delete('key', key);
      }
      expect(seen).toEqual(keys);
      expect(all(backend)).toEqual([]);
    });
  });
}
