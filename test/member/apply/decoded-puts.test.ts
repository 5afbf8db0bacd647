import { expect, it } from 'vitest';
import { DecodedPuts } from '../../../src/member/apply/decoded-puts.js';
import { encodeInternalRequest } from '../../../src/protocol/proto/hot/internal-request.js';
import { type Entry, EntryType } from '../../../src/raft/types.js';

const HEADER = { id: 7n, username: 'u', authRevision: 3 };

function entryOf(payload: string, kind: 'put' | 'deleteRange' = 'put'): Entry {
  const data = encodeInternalRequest(HEADER, kind, Buffer.from(payload));
  return { type: EntryType.Normal, term: 1, index: 1, data };
}
const put = (key: string) => entryOf(`\n\x01${key}`);

it('gives each put to its own entry, once', () => {
  const [a, b, c, d] = [put('a'), put('b'), put('c'), put('d')];
  const puts = new DecodedPuts();
  expect(puts.decode([a, b, c, d], 1, 2).map(({ key }) => `${key}`)).toEqual(['b', 'c']);
  expect(puts.take(a)).toBeUndefined();
  expect(puts.take(b)?.logged).toMatchObject({ kind: 'put', header: HEADER });
  expect(puts.take(b)).toBeUndefined();
  expect(`${puts.take(c)?.request.key}`).toBe('c');
  expect(puts.take(d)).toBeUndefined();
});

it.each([
  ['another request', entryOf('\n\x01b', 'deleteRange')],
  ['a malformed put', entryOf('\n\x09b')],
  ['an empty entry', { ...put('b'), data: Buffer.alloc(0) }],
  ['a membership change', { ...put('b'), type: EntryType.ConfChange }],
])('stops before %s', (_, other) => {
  expect(new DecodedPuts().decode([put('a'), other, put('c')], 0, 32)).toHaveLength(1);
});
