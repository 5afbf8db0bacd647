import { expect, it } from 'vitest';
import {
  differenceText,
  RowComparison,
} from '../../../src/member/replay/comparison/row-comparison.js';
import { rowsOf } from './rows.js';

/** Each side is its rows, then `|` and its compacted revision. */
async function compare(first: string, second: string, limit?: number) {
  const [[a = '', one = 0], [b = '', other = 0]] = [first.split('|'), second.split('|')];
  async function* rows() {
    for (const row of rowsOf(b)) yield* [[], [row]];
  }
  const keyspace = { bucket: b === '' ? undefined : { rows }, compactRevision: Number(other) };
  const comparison = new RowComparison(keyspace as never, Number(one), limit);
  await comparison.take(rowsOf(a));
  return comparison.finish();
}

it.each<[string, string, string, number, number | undefined, string, number]>([
  ['the same rows', '2a=x 3a 4b=y', '2a=x 3a 4b=y', 4, undefined, '', 4],
  ['another value', '2a=x 3b=y', '2a=x 3b=z', 3, 3, 'b', 2],
  ['another key', '2b=x', '2a=x', 2, 2, 'a b', 1],
  ['another value that is overwritten', '2a=x 3a=z', '2a=y 3a=z', 3, 2, '', 1],
  ['the same value at another revision', '2a=x', '3a=x', 3, 2, '', 1],
  ['the same deletion at another revision', '2a=x 3a', '2a=x 4a', 4, 3, '', 2],
  ['a missing deletion', '2a=x 3a', '2a=x', 3, 3, 'a', 2],
  ['no bucket', '2a=x', '', 2, 2, 'a', 1],
  ['later rows', '2a=x 3a=y', '2a=x', 2, undefined, '', 2],
  ['the row of a raised revision', '2a=x 3', '2a=x', 3, undefined, '', 3],
  ['a compacted value', '2a=x 3a=y', '3a=y|3', 3, undefined, '', 3],
  ['a compacted deletion', '2a=x 3b=y 4a', '3b=y|4', 4, undefined, '', 4],
  ['a deletion after the compaction', '2a=x 3b=y 4a', '3b=y|3', 4, 4, 'a', 3],
  ['a value that no compaction removes', '2a=x 3b=y 4c=z', '4c=z|4', 4, 2, 'a b', 1],
  ['another value before the compaction', '2a=x 3a=z|2', '2a=y 3a=z|2', 3, 2, '', 1],
  ['a compaction that the other has not reached', '2a=x', '3a=y|3', 2, undefined, '', 0],
  ['another value before such a compaction', '2a=x', '2a=y 3b=y|3', 2, 2, 'a', 0],
])('databases with %s', async (_, one, other, limit, revision, keys, confirmed) => {
  const expected = { revision, keys: keys.match(/\w/g) ?? [], confirmed };
  expect(await compare(one, other, limit)).toMatchObject(expected);
  expect(await compare(other, one, limit)).toMatchObject(expected);
});

it.each([
  ['', 'but in no current value'],
  ['a', 'in the key a'],
  ['abcdefghij', 'in the keys a, b, c, d, e, f, g, h, i, j'],
  ['abcdefghijkl', 'in the keys a, b, c, d, e, f, g, h, i, j and 2 more'],
])('names the keys "%s"', (keys, text) => {
  const difference = { revision: 7, keys: [...keys], confirmed: 6, rows: new Map() };
  expect(differenceText(difference)).toBe(`from revision 7 on, ${text}`);
});
