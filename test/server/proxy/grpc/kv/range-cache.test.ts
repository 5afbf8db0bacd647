import { describe, expect, it } from 'vitest';
import { RangeRequest } from '../../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { RangeCache } from '../../../../../src/server/proxy/grpc/kv/range-cache.js';

const NONE = Buffer.alloc(0);
const range = (key: string, rangeEnd = '', revision = 0): RangeRequest =>
  RangeRequest.create({ key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd), revision });

function read(cache: RangeCache, request: RangeRequest, response: string, token = ''): void {
  cache.finish(cache.begin(request, token), Buffer.from(response));
}

const find = (cache: RangeCache, request: RangeRequest, token = ''): string | undefined =>
  cache.find(request, token)?.toString();

describe('the cache for serializable reads', () => {
  it('drops the responses that a write has made stale', () => {
    const cache = new RangeCache();
    const requests = {
      a: range('a'),
      b: range('b'),
      'a to b': range('a', 'b'),
      'a to the end': range('a', '\0'),
      'c to d': range('c', 'd'),
      'a at revision 3': range('a', '', 3),
    };
    const left = (): string[] =>
      Object.entries(requests)
        .filter(([, request]) => find(cache, request) !== undefined)
        .map(([name]) => name);
    const fill = (): void => {
      for (const [name, request] of Object.entries(requests)) read(cache, request, name);
    };
    fill();
    expect(left()).toEqual(Object.keys(requests));
    cache.written({ key: Buffer.from('a'), rangeEnd: NONE });
    expect(left()).toEqual(['b', 'c to d', 'a at revision 3']);
    fill();
    cache.written({ key: Buffer.from('b'), rangeEnd: Buffer.from('c') });
    expect(left()).toEqual(['a', 'a to b', 'c to d', 'a at revision 3']);
    cache.written({ key: Buffer.from('a'), rangeEnd: Buffer.of(0) });
    expect(left()).toEqual(['a at revision 3']);
    expect(cache.size).toBe(1);
  });

  it('does not cache a response that was in flight during a write', () => {
    const cache = new RangeCache();
    const old = cache.begin(range('a'), '');
    const other = cache.begin(range('b'), '');
    cache.written({ key: Buffer.from('a'), rangeEnd: NONE });
    cache.finish(old, Buffer.from('old'));
    cache.finish(other, Buffer.from('other'));
    expect([find(cache, range('a')), find(cache, range('b'))]).toEqual([undefined, 'other']);
  });

  it('caches responses separately for each user', () => {
    const cache = new RangeCache();
    read(cache, range('a'), 'secret', 'token of root');
    expect(find(cache, range('a'), 'token of root')).toBe('secret');
    expect(find(cache, range('a'))).toBeUndefined();
  });

  it('refuses revisions that were compacted', () => {
    const cache = new RangeCache();
    read(cache, range('a', '', 3), 'v');
    cache.compacted(4);
    expect(() => find(cache, range('a', '', 3))).toThrow('required revision has been compacted');
    expect(find(cache, range('a', '', 4))).toBeUndefined();
  });

  it('counts the age of a response from its request', () => {
    let now = 0;
    const cache = new RangeCache(1000, { monotonicMillis: () => now });
    const slow = cache.begin(range('a'), '');
    now = 999;
    cache.finish(slow, Buffer.from('v'));
    expect(find(cache, range('a'))).toBe('v');
    now = 1000;
    expect(find(cache, range('a'))).toBeUndefined();
    expect(cache.size).toBe(0);
  });

  it('forgets a compaction, which a restored cluster may not have', () => {
    let now = 0;
    const cache = new RangeCache(1000, { monotonicMillis: () => now });
    read(cache, range('a', '', 3), 'v');
    cache.compacted(4);
    now = 1000;
    expect(find(cache, range('a', '', 3))).toBeUndefined();
  });

  it('keeps at most 2048 responses and 128 MiB, and no response larger than 8 MiB', () => {
    const cache = new RangeCache();
    for (let at = 0; at < 2100; at++) read(cache, range(`k${at}`), 'v');
    expect(cache.size).toBe(2048);
    expect([find(cache, range('k0')), find(cache, range('k2099'))]).toEqual([undefined, 'v']);

    const large = Buffer.alloc(8 * 1024 * 1024);
    cache.finish(cache.begin(range('too large'), ''), Buffer.alloc(large.length + 1));
    expect(find(cache, range('too large'))).toBeUndefined();
    for (let at = 0; at < 17; at++) cache.finish(cache.begin(range(`large${at}`), ''), large);
    expect(cache.size).toBe(16);
  });
});
