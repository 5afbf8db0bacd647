import { expect, it } from 'vitest';
import { keyBytes, keyText } from '../../src/base/bytes.js';
import { prefixRange } from '../../src/base/key-range.js';
import { boundsOf, isWithin } from '../../src/base/range-bounds.js';
import { type ReadRange, scanKeys } from '../../src/client/key-scan.js';
import { RangeRequest, RangeResponse } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../src/protocol/proto/gen/mvccpb/kv.js';

const KEYS = 30_000;

it.each([
  ['numbers', '/k/', (at: number) => `/k/${at}`],
  ['directories', '', (at: number) => `/registry/${at % 3}s/team-${at % 70}/object-${at}`],
  ['the last bytes', '\xff', (at: number) => `\xff${at % 2 ? '\xff' : '\0'}${at}`],
])('yields each key once, with few visits by the server: %s', async (_, prefix, keyOf) => {
  const keys = Array.from({ length: KEYS }, (_, at) => keyOf(at)).sort();
  let visits = 0;
  const read: ReadRange = async (fields) => {
    const request = RangeRequest.create(fields);
    const bounds = boundsOf(request);
    const within = keys.filter((key) => isWithin(key, bounds));
    visits += within.length;
    const kvs = within
      .slice(0, request.limit)
      .map((key) => KeyValue.create({ key: keyBytes(key) }));
    return RangeResponse.create({ kvs, count: within.length, more: within.length > kvs.length });
  };
  const found: string[] = [];
  for await (const kvs of scanKeys(read, prefixRange(keyBytes(prefix)))) {
    found.push(...kvs.map(({ key }) => keyText(key)));
  }
  expect(found).toEqual(keys);
  // With the same end for all pages, each key would be visited 30 times.
  expect(visits / KEYS).toBeLessThan(20);
});
