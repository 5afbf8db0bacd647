import { Readable } from 'node:stream';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { finish } from '../../../src/base/steps.js';
import { AT_ONCE, executeRange, type RangeResult } from '../../../src/member/apply/kv/range.js';
import { executeRangeInTxn } from '../../../src/member/apply/kv/range-in-txn.js';
import { readRangeInSteps } from '../../../src/member/apply/kv/range-steps.js';
import {
  type RangeRequest,
  RangeResponse,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { answerRange } from '../../../src/protocol/proto/requests/range-answer.js';
import { answerCached } from '../../../src/server/proxy/grpc/kv/leased-keys.js';
import { Client, keyValues, range } from '../../member/apply/kv/support.js';
import { openTestStore, type TestStore } from '../../storage/mvcc/support.js';

// `test/interop/kv-execution.test.ts` compares `executeRange` with a real etcd. Here it is the
// oracle for all other code that answers a range.

const KEYS = 'abcdefghijk';
const WRITES = 40;

let test: TestStore;

beforeAll(async () => {
  test = await openTestStore();
  const client = new Client(test.store);
  // Each sort target gives another order. Some versions and some values are equal.
  for (let i = 0; i < WRITES; i++) client.put(KEYS.charAt((i * 7) % KEYS.length), `${i % 4}`);
  // These deleted keys make the range of all keys too large to be read without a pause.
  for (let i = 0; i < AT_ONCE.keys; i++) client.put(`0/${i}`);
  client.del('0', '1');
});

afterAll(() => test.close());

const bound = fc.oneof(
  { weight: 5, arbitrary: fc.constant(0) },
  { weight: 1, arbitrary: fc.integer({ min: -1, max: WRITES + 2 }) },
);

function requests(keys: string, ends: readonly string[]): fc.Arbitrary<RangeRequest> {
  return fc.record<RangeRequest>({
    key: fc.constantFrom(...keys).map((key) => Buffer.from(key)),
    rangeEnd: fc.constantFrom(...ends).map((end) => Buffer.from(end)),
    revision: bound,
    serializable: fc.boolean(),
    limit: fc.integer({ min: -1, max: KEYS.length }),
    sortOrder: fc.constantFrom(...Object.values(SortOrder)),
    sortTarget: fc.constantFrom(...Object.values(SortTarget)),
    keysOnly: fc.boolean(),
    countOnly: fc.constantFrom(false, false, false, true),
    minModRevision: bound,
    maxModRevision: bound,
    minCreateRevision: bound,
    maxCreateRevision: bound,
  });
}

type Answer = Omit<RangeResponse, 'header'>;

function decoded(result: RangeResult): Answer {
  return { kvs: keyValues(result), more: result.more, count: result.count };
}

/** Returns all keys that a request names, as a file or a cache has them. */
function stored({ key, rangeEnd, revision }: RangeRequest): Answer {
  return decoded(executeRange(test.store.reader, range(`${key}`, `${rangeEnd}`, { revision })));
}

async function expectServersAnswers(
  generated: fc.Arbitrary<RangeRequest>,
  answer: (request: RangeRequest) => Answer | Promise<Answer>,
): Promise<void> {
  const property = fc.property(generated, async (request) => {
    const { kvs, more, count } = await answer(request);
    expect({ kvs, more, count }).toEqual(decoded(executeRange(test.store.reader, request)));
  });
  await fc.assert(property, { numRuns: 400 });
}

describe("a range gets the server's answer", () => {
  const ranges = requests('ac', ['', 'h', 'z', '\0']);

  it('from the keys of a snapshot', () =>
    expectServersAnswers(ranges, (request) =>
      answerRange(Readable.from(stored(request).kvs), request),
    ));

  it('from a key that the proxy has cached', () =>
    expectServersAnswers(requests(`${KEYS}z`, ['']), async (request) =>
      RangeResponse.decode(await answerCached(RangeResponse.create(stored(request)), request)),
    ));

  it('in a long read', () =>
    expectServersAnswers(ranges, async (request) => {
      const pace = { pause: () => undefined };
      const pieces = await readRangeInSteps(test.store.reader, request, () => Buffer.of(), pace);
      return RangeResponse.decode(Buffer.concat(pieces.take()));
    }));

  it('in a large transaction', () =>
    expectServersAnswers(requests('\0', ['\0']), (request) =>
      decoded(finish(executeRangeInTxn(test.store.reader, request))),
    ));
});
