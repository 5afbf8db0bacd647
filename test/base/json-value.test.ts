import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { readJson } from '../../src/base/json-value.js';
import { parseJson } from '../../src/base/plain-value.js';

/** A text with this number is not left to `JSON.parse`. */
const LARGE = 18446744073709551615n;
const SEEDED = { seed: 1, numRuns: 2000 };

it('reads what JSON.parse reads, and keeps the digits of large integers', async () => {
  await fc.assert(
    fc.property(fc.json({ maxDepth: 3 }), fc.bigInt({ min: 2n ** 53n }), (json, large) => {
      const { value, fault } = readJson(`[${json}, ${large}, -${large}, ${large}.5]`) ?? {};
      const rounded = JSON.stringify(value, (_, each) =>
        typeof each === 'bigint' ? Number(each) : each,
      );
      expect(JSON.parse(rounded)[0]).toEqual(JSON.parse(json));
      expect(Object.values(value ?? []).slice(1)).toEqual([large, -large, Number(`${large}.5`)]);
      expect(fault).toBeUndefined();
    }),
    { ...SEEDED, numRuns: 100 },
  );
});

it('reports a fault in exactly the texts that JSON.parse refuses', async () => {
  const text = `{"a": [${LARGE}, -1.5e3, true, null], "b\\n": {"c": "d\\u00fc"}, "e": []}`;
  const pieces = fc.constantFrom('', ...'{}[],:"\\ \n\t\v\0\u00a0\ufeff01-+.eux', '/**/', '//');
  await fc.assert(
    fc.property(fc.nat(text.length), fc.nat(2), pieces, (at, removed, piece) => {
      const changed = text.slice(0, at) + piece + text.slice(at + removed);
      const json = readJson(changed);
      expect(json !== undefined && json.fault === undefined).toBe(parseJson(changed) !== undefined);
    }),
    SEEDED,
  );
});

it.each([
  ['{"a":1,"b":[2,x],"c":3}', { a: 1, b: [2] }, 14, 'damaged JSON'],
  ['{"a":1,"b":', { a: 1 }, 11, 'damaged JSON'],
  ['{"a":1', { a: 1 }, 6, 'damaged JSON'],
  ['{"a":"b\0c","kind":"Secret"}', { a: 'b\0c', kind: 'Secret' }, 5, 'damaged JSON'],
  ['{"a":1} {}', { a: 1 }, 8, 'text after the JSON value'],
])('reads %j as far as its structure is certain', (text, value, end, reason) => {
  expect(readJson(text)).toEqual({ value, fault: { end, reason } });
});

it('takes __proto__ for an ordinary name', () => {
  const { value } = readJson(`{"__proto__":{"a":${LARGE}}}`) ?? {};
  expect(Object.entries(value ?? {})).toEqual([['__proto__', { a: LARGE }]]);
});
