import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { finish, type Steps } from '../../../../src/base/steps.js';
import {
  encodeDeleteInSteps,
  encodeTxnInSteps,
  isLargeResult,
} from '../../../../src/member/apply/kv/encode-in-steps.js';
import { encodeTxnResult } from '../../../../src/member/apply/kv/encode-txn.js';
import { executeRange } from '../../../../src/member/apply/kv/range.js';
import { executeRangeInTxn } from '../../../../src/member/apply/kv/range-in-txn.js';
import { applyTxn } from '../../../../src/member/apply/kv/txn.js';
import {
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeDeleteRangeResponse } from '../../../../src/protocol/proto/hot/delete-range.js';
import type { MessagePieces } from '../../../../src/protocol/proto/wire/message-pieces.js';
import { openTestStore, type TestStore } from '../../../storage/mvcc/support.js';
import { Client, op, range, txn } from './support.js';

const KEYS = 6000;
const HEADER = Buffer.from('header');

let test: TestStore;

beforeAll(async () => {
  test = await openTestStore();
  const client = new Client(test.store);
  for (let i = 0; i < KEYS; i++) client.put(`key${(i * 1009) % KEYS}`, `value ${i % 97}`);
  for (let i = 0; i < KEYS; i += 7) client.put(`key${i}`, `again ${i}`);
});

afterAll(() => test.close());

const joined = (pieces: MessagePieces): Buffer => Buffer.concat(pieces.take());

function countSteps(steps: Steps<unknown>): number {
  let count = 1;
  while (steps.next().done !== true) count++;
  return count;
}

describe('a range in a transaction that writes', () => {
  const { KEY, VERSION, CREATE, MOD, VALUE } = SortTarget;
  const { NONE, ASCEND, DESCEND } = SortOrder;
  const requests = [KEY, VERSION, CREATE, MOD, VALUE].flatMap((sortTarget) =>
    [NONE, ASCEND, DESCEND].flatMap((sortOrder) => [
      { sortTarget, sortOrder },
      { sortTarget, sortOrder, limit: 5000 },
      { sortTarget, sortOrder, keysOnly: true, limit: 4500 },
      { sortTarget, sortOrder, minModRevision: 900, maxCreateRevision: 5900 },
    ]),
  );

  it.each([...requests, { countOnly: true, revision: 3000 }, { limit: 1 }])(
    'returns the same for %o in steps as at once',
    (options) => {
      const request = range('key', 'kez', options);
      const { reader } = test.store;
      expect(finish(executeRangeInTxn(reader, request))).toEqual(executeRange(reader, request));
    },
  );

  it('takes many steps for many keys', () => {
    const request = txn([op.put('other'), op.range('key', 'kez')]);
    expect(countSteps(applyTxn(test.store, request, true))).toBeGreaterThan(2 * (KEYS / 256));
  });
});

describe('the response of a transaction or a deletion', () => {
  it('is encoded in steps if it is large, with the same bytes as in a single call', () => {
    const nested = op.txn([op.range('key', 'kez', { limit: 10 }), op.put('key1')]);
    const operations = [
      op.put('other'),
      op.range('key', 'kez'),
      nested,
      op.del('key2', 'key3', true),
    ];
    const result = finish(applyTxn(test.store, txn(operations), true));
    expect(isLargeResult(result.results)).toBe(true);
    const expected = encodeTxnResult(HEADER, result);
    expect(joined(finish(encodeTxnInSteps(HEADER, result))).equals(expected)).toBe(true);
    expect(countSteps(encodeTxnInSteps(HEADER, result))).toBeGreaterThan(KEYS / 256);
    const [, , , deletion] = result.results;
    if (deletion?.kind !== 'deleteRange') throw new Error('the last operation must be a deletion');
    const { deleted, previous } = deletion.value;
    expect(deleted).toBeGreaterThan(1000);
    expect(joined(finish(encodeDeleteInSteps(HEADER, deletion.value)))).toEqual(
      encodeDeleteRangeResponse(HEADER, deleted, previous),
    );
  });

  it('is encoded at once if it is small', () => {
    const { results } = finish(applyTxn(test.store, txn([op.put('a'), op.range('a')]), true));
    expect(isLargeResult(results)).toBe(false);
  });
});
