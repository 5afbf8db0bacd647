import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { encodeTxnResult } from '../../../../src/member/apply/kv/encode-txn.js';
import { executeRange } from '../../../../src/member/apply/kv/range.js';
import { type ReadPace, readRangeInSteps } from '../../../../src/member/apply/kv/range-steps.js';
import { executeReadOnlyTxn } from '../../../../src/member/apply/kv/txn.js';
import { readTxnInSteps } from '../../../../src/member/apply/kv/txn-steps.js';
import {
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeRangeResponse } from '../../../../src/protocol/proto/hot/range.js';
import { isPlainRange } from '../../../../src/protocol/proto/requests/range-rules.js';
import type { MessagePieces } from '../../../../src/protocol/proto/wire/message-pieces.js';
import { openTestStore, type TestStore } from '../../../storage/mvcc/support.js';
import { Client, compare, op, range, txn } from './support.js';

const KEYS = 3000;
const header = (revision: number): Buffer => Buffer.from([0x18, revision & 0x7f]);

let test: TestStore;
let client: Client;

beforeEach(async () => {
  test = await openTestStore();
  client = new Client(test.store);
  for (let i = 0; i < KEYS; i++) {
    const key = `key${(i * 7919) % KEYS}`;
    client.put(key, i % 50 === 0 ? `${i % 7}`.repeat(20_000) : `${i % 101}`);
    if (i % 3 === 0) client.put(key, `again ${i % 13}`);
    if (i % 11 === 0) client.del(key);
  }
});

afterEach(() => test.close());

function joined(pieces: MessagePieces): Buffer {
  const bytes = Buffer.concat(pieces.take());
  expect(bytes).toHaveLength(pieces.length);
  return bytes;
}

/** Pauses a read at every `interval`-th step, calls `others` meanwhile, and counts the pauses. */
class BusyPace implements ReadPace {
  pauses = 0;
  #steps = 0;
  readonly #interval: number;
  readonly #others: () => void;

  constructor(interval: number, others: () => void) {
    this.#interval = interval;
    this.#others = others;
  }

  pause(): Promise<void> | undefined {
    if (++this.#steps % this.#interval !== 0) return undefined;
    this.pauses++;
    return new Promise((resolve) => {
      setImmediate(() => {
        this.#others();
        resolve();
      });
    });
  }
}

/** Returns a function that changes keys, as other requests would while a read pauses. */
function changeKeys(): () => void {
  let changes = 0;
  return () => {
    changes++;
    const key = `key${(changes * 104_729) % KEYS}`;
    if (changes % 3 === 0) client.del(key);
    else client.put(key, `changed ${changes}`);
    client.put(`key-new-${changes}`, 'new');
    if (changes % 10 === 0) void test.store.compact(test.store.currentRevision).catch(() => {});
  };
}

const { KEY, VERSION, CREATE, MOD, VALUE } = SortTarget;
const { NONE, ASCEND, DESCEND } = SortOrder;

describe('a range in steps', () => {
  const requests = [KEY, VERSION, CREATE, MOD, VALUE].flatMap((sortTarget) =>
    [NONE, ASCEND, DESCEND].flatMap((sortOrder) => [
      { sortTarget, sortOrder },
      { sortTarget, sortOrder, limit: 700 },
      { sortTarget, sortOrder, keysOnly: true, limit: 2000 },
      { sortTarget, sortOrder, minModRevision: 900, maxCreateRevision: 3000, limit: 10 },
    ]),
  );

  it.each([...requests, { countOnly: true }, { limit: 1 }, { limit: KEYS * 2 }])(
    'returns the same for %o as in one step, whatever changes meanwhile',
    async (options) => {
      const request = range('key', 'kez', options);
      const { revision, keyValues, more, count } = executeRange(test.store.reader, request);
      const expected = encodeRangeResponse(header(revision), keyValues, more, count);
      // Complete rows in key order are read in fewer and larger steps.
      const pace = new BusyPace(isPlainRange(request) ? 1 : 40, changeKeys());
      const reader = test.store.pin();
      const actual = joined(await readRangeInSteps(reader, request, header, pace));
      reader.close();
      expect(actual.equals(expected)).toBe(true);
    },
  );

  it('returns single keys, with or without options', async () => {
    let found = 0;
    for (const key of ['key', 'key1', 'key50', 'key100', 'key150', 'none']) {
      for (const options of [{}, { keysOnly: true }, { countOnly: true }, { revision: 2000 }]) {
        const request = range(key, '', options);
        const { revision, keyValues, more, count } = executeRange(test.store.reader, request);
        found += count;
        const expected = encodeRangeResponse(header(revision), keyValues, more, count);
        const reader = test.store.pin();
        const pace = new BusyPace(1, () => {});
        const actual = joined(await readRangeInSteps(reader, request, header, pace));
        reader.close();
        expect(actual.equals(expected), `${key} ${JSON.stringify(options)}`).toBe(true);
      }
    }
    expect(found).toBeGreaterThan(8);
  });

  it('can pause after 128 rows from the backend, and after each row that is sorted', async () => {
    const pauses = async (options: Parameters<typeof range>[2]): Promise<number> => {
      const pace = new BusyPace(1, () => {});
      const reader = test.store.pin();
      await readRangeInSteps(reader, range('key', 'kez', options), header, pace);
      reader.close();
      return pace.pauses;
    };
    const keys = executeRange(test.store.reader, range('key', 'kez')).count;
    expect(await pauses({})).toBeGreaterThanOrEqual(keys / 128);
    expect(await pauses({ sortOrder: DESCEND })).toBeGreaterThan(keys);
  });

  it('reads an old revision that is compacted during the read', async () => {
    const revision = 1000;
    const request = range('', '\0', { revision });
    const found = executeRange(test.store.reader, request);
    const expected = encodeRangeResponse(header(1), found.keyValues, found.more, found.count);
    const reader = test.store.pin();
    const compacted = test.store.compact(test.store.currentRevision);
    const actual = joined(
      await readRangeInSteps(reader, request, () => header(1), new BusyPace(50, changeKeys())),
    );
    reader.close();
    await compacted;
    expect(actual.equals(expected)).toBe(true);
    expect(() => executeRange(test.store.reader, request)).toThrow(/compacted/);
  });
});

describe('a transaction of ranges in steps', () => {
  it.each([
    ['that holds', compare('version', 'key', '>', 0, 'kez')],
    ['that does not hold', compare('value', 'key', '=', 'again 1', 'kez')],
    ['of a missing key', compare('value', 'absent', '!=', 'x', 'absenu')],
  ])(
    'chooses the branch by a comparison %s, and returns results of the same revision',
    async (_name, condition) => {
      const ranges = [op.range('key', 'kez'), op.range('key1'), op.range('key5', 'key6')];
      const request = txn(
        ranges,
        [op.range('', '\0', { countOnly: true }), ...ranges],
        [condition],
      );
      const result = executeReadOnlyTxn(test.store, request);
      const expected = encodeTxnResult(header(result.revision), result);
      const reader = test.store.pin();
      const pace = new BusyPace(1, changeKeys());
      const { response, counts } = await readTxnInSteps(reader, request, header, pace);
      const actual = joined(response);
      reader.close();
      expect(pace.pauses).toBeGreaterThan(0);
      expect(actual.equals(expected)).toBe(true);
      expect(counts).toEqual(
        result.results.map(({ kind, value }) => kind === 'range' && value.keyValues.length),
      );
    },
  );
});
