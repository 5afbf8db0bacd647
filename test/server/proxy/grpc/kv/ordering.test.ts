import { expect, it } from 'vitest';
import type { CallContext } from '../../../../../src/protocol/grpc/transport.js';
import {
  RangeResponse,
  ResponseHeader,
} from '../../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { NewestRevision, orderedReads } from '../../../../../src/server/proxy/grpc/kv/ordering.js';

it('the proxy retries a read a limited number of times if the response has a lower revision than an earlier response', async () => {
  const revisions = [7, 5, 6, 8, 4];
  const call = orderedReads(
    async () => {
      const revision = revisions.length > 1 ? revisions.shift() : revisions[0];
      const header = ResponseHeader.create({
        clusterId: 1n,
        memberId: 2n,
        revision: revision ?? 0,
      });
      return Buffer.from(RangeResponse.encode(RangeResponse.create({ header })).finish());
    },
    () => 1,
    new NewestRevision(),
  );
  const read = async (): Promise<number | undefined> => {
    const response = await call('/etcdserverpb.KV/Range', Buffer.alloc(0), {} as CallContext);
    return RangeResponse.decode(response).header?.revision;
  };
  expect([await read(), await read()]).toEqual([7, 8]);
  await expect(read()).rejects.toThrow('no cluster members have a revision higher');
});
