import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  PutRequest,
  RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  TxnRequest,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeJson } from '../../../../src/protocol/proto/json/from-json.js';
import { jsonSteps } from '../../../../src/protocol/proto/json/to-json.js';
import { messageTable } from '../../../../src/protocol/proto/message-table.js';

const json = (name: string, pieces: readonly Buffer[]): string =>
  [...jsonSteps(pieces, messageTable(`etcdserverpb.${name}`))].join('');

const bytes = (name: string, text: string): Buffer =>
  encodeJson(Buffer.from(text), messageTable(`etcdserverpb.${name}`));

const requests = fc.record({
  key: fc.uint8Array({ maxLength: 9 }).map((array) => Buffer.from(array)),
  limit: fc.maxSafeInteger(),
  keysOnly: fc.boolean(),
  sortOrder: fc.constantFrom(SortOrder.NONE, SortOrder.ASCEND, SortOrder.DESCEND),
});

describe('the JSON form of messages', () => {
  it('has the same content as the message', async () => {
    await fc.assert(
      fc.property(requests, (fields) => {
        const encoded = Buffer.from(RangeRequest.encode(RangeRequest.create(fields)).finish());
        expect(bytes('RangeRequest', json('RangeRequest', [encoded]))).toEqual(encoded);
      }),
      { seed: 7, numRuns: 200 },
    );
  });

  it('does not depend on how the message is split into pieces', () => {
    const value = Buffer.alloc(200_000, 'value');
    const put = PutRequest.create({ key: Buffer.from('k'), value });
    const request = { $case: 'requestPut', value: put } as const;
    const txn = TxnRequest.create({ success: [{ request }, { request }] });
    const encoded = Buffer.from(TxnRequest.encode(txn).finish());
    const whole = json('TxnRequest', [encoded]);
    expect(JSON.parse(whole).success[1].request_put).toEqual({
      key: 'aw==',
      value: value.toString('base64'),
    });
    for (const cut of [1, 7, 100_000, 300_001]) {
      expect(json('TxnRequest', [encoded.subarray(0, cut), encoded.subarray(cut)])).toBe(whole);
    }
  });

  it('keeps numbers beyond 2^53', () => {
    const text = '{"ID":"9007199254740993"}';
    expect(json('LeaseRevokeRequest', [bytes('LeaseRevokeRequest', text)])).toBe(text);
  });
});
