import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { JsonValueSplitter } from '../../../../src/protocol/proto/json/value-splitter.js';

/** Splits a text that arrives in pieces of the given length. */
function split(text: string, pieceLength = text.length): string[] {
  const bytes = Buffer.from(text);
  const splitter = new JsonValueSplitter();
  const values: string[] = [];
  for (let at = 0; at < bytes.length; at += pieceLength) {
    splitter.push(bytes.subarray(at, at + pieceLength));
    for (let value = splitter.next(); value !== undefined; value = splitter.next()) {
      values.push(value.toString());
    }
  }
  const last = splitter.end();
  return last === undefined ? values : [...values, last.toString()];
}

describe('JsonValueSplitter', () => {
  it('returns each value as it is written', () => {
    const text = ' {"a": [1, {"b":"}"}]}\n[]"x\\"y" true null-1.5e+3 7 ';
    const values = ['{"a": [1, {"b":"}"}]}', '[]', '"x\\"y"', 'true', 'null', '-1.5e+3', '7'];
    expect(split(text)).toEqual(values);
  });

  it('finds the same values however the text is split into pieces', async () => {
    const values = fc.array(fc.json({ stringUnit: 'binary' }), { minLength: 1, maxLength: 5 });
    await fc.assert(
      fc.property(values, fc.integer({ min: 1, max: 9 }), (texts, length) => {
        expect(split(texts.join(' '), length)).toEqual(texts);
      }),
      { seed: 7, numRuns: 200 },
    );
  });

  it('returns nothing for white space', () => {
    expect(split(' \r\n\t')).toEqual([]);
  });

  it.each([
    ['{', 'unexpected EOF'],
    ['{"a":1,}', "invalid character '}' looking for beginning of object key string"],
    ['[1,]', "invalid character ']' looking for beginning of value"],
    ['{"a" 1}', "invalid character '1' after object key"],
    ['[1 2]', "invalid character '2' after array element"],
    ['nul!', "invalid character '!' in literal null (expecting 'l')"],
    ['-x', "invalid character 'x' in numeric literal"],
    ['"\n"', "invalid character '\\n' in string literal"],
    ['"\\x"', "invalid character 'x' in string escape code"],
  ])('refuses %j', (text, message) => {
    expect(() => split(text)).toThrow(message);
    expect(() => split(text, 1)).toThrow(message);
  });
});
