import { expect, it } from 'vitest';
import { encodeNewestRow, encodePlainRange } from '../../../../src/member/apply/kv/plain-range.js';
import { AT_ONCE, executeRange } from '../../../../src/member/apply/kv/range.js';
import type { RangeRequest } from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeRangeResponse } from '../../../../src/protocol/proto/hot/range.js';
import type { SplitMessage } from '../../../../src/protocol/proto/hot/range-builder.js';
import { isPlainRange } from '../../../../src/protocol/proto/requests/range-rules.js';
import type { MvccReader } from '../../../../src/storage/mvcc/reader.js';
import { openClosingStore } from '../../../storage/mvcc/support.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { Client, range } from './support.js';

const KEYS = 500;
const ROUNDS = 2000;
const HEADER = Buffer.from([0x18, 0x01]);

function expected(reader: MvccReader, request: RangeRequest): Buffer {
  const { keyValues, more, count } = executeRange(reader, request);
  return encodeRangeResponse(HEADER, keyValues, more, count);
}

function joined(response: Buffer | SplitMessage | undefined): Buffer | undefined {
  if (response === undefined || Buffer.isBuffer(response)) return response;
  const bytes = Buffer.concat(response.pieces);
  expect(response.length).toBe(bytes.length);
  expect(response.heldBytes).toBeGreaterThanOrEqual(bytes.length);
  return bytes;
}

it('gives the same responses as the general code, whatever was cached before', async () => {
  const { store } = await openClosingStore();
  const client = new Client(store);
  const random = seededRandom(1);
  const keyOf = (): string => `key/${random.integer(KEYS)}`;
  let pinned = store.pin();
  for (let round = 0; round < ROUNDS; round++) {
    const key = keyOf();
    const kind = random.integer(20);
    if (kind < 6) client.put(key, 'v'.repeat(random.integer(100) === 0 ? 20_000 : kind * 40));
    else if (kind < 8) client.del(key, kind === 7 ? `${key}~` : '');
    if (round % 500 === 499) {
      pinned.close();
      await store.compact(store.currentRevision - random.integer(100));
      pinned = store.pin();
    }
    // Read while a transaction that takes several turns has changed some keys.
    const open = random.integer(10) === 0 ? store.write() : undefined;
    open?.put(Buffer.from(keyOf()), Buffer.from('unfinished'), 0n);
    open?.deleteRange(keyOf(), '');
    const reader = random.integer(4) === 0 ? pinned : store.reader;
    const oldest = Math.max(reader.compactRevision, 1);
    const request = range(keyOf(), ['key/9', '\0', `${key}~`][random.integer(3)], {
      limit: random.integer(3) === 0 ? random.integer(50) : 0,
      revision: random.integer(3) === 0 ? oldest + random.integer(reader.revision - oldest + 1) : 0,
    });
    expect(isPlainRange(request)).toBe(true);
    const found = encodePlainRange(reader, request, AT_ONCE, () => HEADER);
    expect(joined(found?.response)?.equals(expected(reader, request)), `round ${round}`).toBe(true);
    const bytes = Buffer.from(`..${key}.`);
    const row = joined(encodeNewestRow(store.reader, bytes, 2, bytes.length - 1, HEADER));
    const one = expected(store.reader, range(key));
    // The response may be missing for deleted keys and for keys that are being changed.
    const mayLack = one.length === HEADER.length + 2 || open !== undefined;
    if (row !== undefined || !mayLack) expect(row?.equals(one), `round ${round}`).toBe(true);
    open?.end();
  }
  pinned.close();
});

it('returns nothing for ranges with more keys or bytes than allowed', async () => {
  const { store } = await openClosingStore();
  const client = new Client(store);
  for (let index = 0; index < 20; index++) client.put(`key/${index}`, 'v'.repeat(100));
  const encode = (keys: number, bytes: number, limit = 0) =>
    encodePlainRange(store.reader, range('\0', '\0', { limit }), { keys, bytes }, () => HEADER);
  expect(encode(20, 10_000)?.rows).toBe(20);
  expect(encode(19, 10_000)).toBeUndefined();
  expect(encode(20, 1000)).toBeUndefined();
  expect(encode(20, 1000, 5)?.rows).toBe(5);
});

it('does not change an unsent response when its keys are written and evicted', async () => {
  const { store } = await openClosingStore({ readCacheBytes: 1024 * 1024 });
  const client = new Client(store);
  const request = range('\0', '\0', { limit: 499 });
  const encode = () => encodePlainRange(store.reader, request, AT_ONCE, () => HEADER)?.response;
  const unsent = [...'abcdef'].map((letter) => {
    for (let index = 0; index < 500; index++) client.put(`key/${index}`, letter.repeat(1000));
    encode();
    return { response: encode(), bytes: expected(store.reader, request) };
  });
  expect(store.reader.rows.bytes).toBe(1024 * 1024);
  for (const { response, bytes } of unsent) {
    expect(response).toHaveProperty('pieces');
    expect(joined(response)?.equals(bytes)).toBe(true);
  }
});

it('returns the newest large value of each key, even if one transaction wrote both keys', async () => {
  const { store } = await openClosingStore();
  for (const round of [1, 2]) {
    const transaction = store.write();
    for (const key of 'ab')
      transaction.put(Buffer.from(key), Buffer.alloc(100_000, key + round), 0n);
    transaction.end();
    for (const key of 'ababab') {
      const response = encodeNewestRow(store.reader, Buffer.from(key), 0, 1, HEADER);
      expect(joined(response)?.equals(expected(store.reader, range(key)))).toBe(true);
    }
  }
  new Client(store).del('a', '');
  expect(encodeNewestRow(store.reader, Buffer.from('a'), 0, 1, HEADER)).toBeUndefined();
});
