import { expect, it } from 'vitest';
import { EMPTY_BYTES } from '../../../../../src/base/bytes.js';
import { RangeResponse } from '../../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../../../../src/protocol/proto/gen/mvccpb/kv.js';
import { type LeasedKey, LeasedKeys } from '../../../../../src/server/proxy/grpc/kv/leased-keys.js';

const KEY = Buffer.from('k');

function responseWith(value: Buffer): RangeResponse {
  return RangeResponse.create({ kvs: [KeyValue.create({ key: KEY, value })] });
}

it('caches a response only if it is small and no write began after the read', () => {
  const keys = new LeasedKeys({ monotonicMillis: () => 0 });
  const leased = keys.add('k', 5) as LeasedKey;
  const small = responseWith(Buffer.from('v'));

  keys.cache(leased, 0, responseWith(Buffer.alloc(20_000)));
  expect(leased.response).toBeUndefined();
  keys.cache(leased, 0, small);
  expect(leased.response).toBe(small);

  const write = keys.beginWrite([{ key: KEY, rangeEnd: EMPTY_BYTES }]);
  expect(write.ownedKey).toBe(true);
  keys.cache(leased, 1, small);
  expect(leased.response).toBeUndefined();
  write.end();
  keys.cache(leased, 0, small);
  expect(leased.response).toBeUndefined();
  keys.cache(leased, 1, small);
  expect(leased.response).toBe(small);
});
