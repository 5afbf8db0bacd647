import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import * as rpc from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { MessageCodec } from '../../../src/protocol/proto/wire/message.js';
import { expectOnlyDecodeErrors } from './support/arbitraries.js';
import * as arbitrary from './support/messages.js';

function itDecodes<T>(name: string, messages: fc.Arbitrary<T>, codec: MessageCodec<T>): void {
  it(name, async () => {
    await fc.assert(
      fc.property(messages, (message) => {
        expect(codec.decode(codec.encode(message).finish())).toEqual(message);
      }),
    );
  });

  it(`${name}: malformed bytes throw only DecodeError`, async () => {
    await fc.assert(
      fc.property(messages, (message) => {
        expectOnlyDecodeErrors(codec.encode(message).finish().subarray(0, 400), (bytes) =>
          codec.decode(bytes),
        );
      }),
      { numRuns: 20 },
    );
  });
}

describe('requests are decoded to what was encoded', () => {
  itDecodes('range', arbitrary.rangeRequest, rpc.RangeRequest);
  itDecodes('put', arbitrary.putRequest, rpc.PutRequest);
  itDecodes('delete range', arbitrary.deleteRangeRequest, rpc.DeleteRangeRequest);
  itDecodes('transaction', arbitrary.txnRequest, rpc.TxnRequest);
  itDecodes('watch', arbitrary.watchRequest, rpc.WatchRequest);

  it('with byte fields that are views of the input', () => {
    const put = rpc.PutRequest.create({ key: Buffer.from('key'), value: Buffer.from('value') });
    const encoded = rpc.PutRequest.encode(put).finish();
    expect(rpc.PutRequest.decode(encoded).value.buffer).toBe(encoded.buffer);
  });
});
