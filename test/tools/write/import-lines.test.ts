import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { readRecords } from '../../../src/tools/write/import/read-records.js';

async function faultOf(text: string): Promise<string> {
  try {
    for await (const _writes of readRecords(Readable.from([text])));
  } catch (error) {
    return (error as Error).message;
  }
  return 'no fault';
}

const indented = (value: unknown) => JSON.stringify(value, undefined, 2);
const MAP = indented({ '/a': '1', '/b': '2', '/c': 'here', '/d': '4' });
const RECORDS = indented(['1', 'here', '3'].map((value, at) => ({ key: `/${at}`, value })));
const RESPONSE = indented({
  header: { revision: 3 },
  kvs: ['YQ==', 'here', 'Yw=='].map((key) => ({ key, version: 1, value: 'MQ==' })),
  count: 3,
});
const RESPONSE_END = RESPONSE.replace('"here"', '"Yg=="').replace('"count": 3', '"count": "here"');
const LONG_MAP = indented({
  ...Object.fromEntries(Array.from({ length: 3000 }, (_, at) => [`/${at}`, 'x'.repeat(1000)])),
  '/c': 'here',
});

it.each([
  ['a map with a word without quotes', MAP, 'green', 0],
  ['a map with single quotes', MAP, "'green'", 0],
  ['a map with a string that is not closed', MAP, '"green', 0],
  ['a map with a comment', MAP, '"green" /* why */', 0],
  ['a map with a last comma in a list', MAP, '[1,\n]', 0],
  ['a map with very deep lists', MAP, '['.repeat(100_000) + ']'.repeat(100_000), 0],
  ['a map with very deep lists that are not closed', MAP, '['.repeat(100_000), 0],
  ['a map with two commas', MAP, '"green",', 0],
  ['a map with a key without a value', MAP, 'null', 0],
  ['a map with a list as a value', MAP, '[1]', 0],
  ['a map with a key twice', MAP, '"1", "/a": "2"', 0],
  ['a long map with a key without a value', LONG_MAP, 'null', 0],
  ['a record with a bad escape', RECORDS, '"C:\\path"', 0],
  ['a record with a last comma', RECORDS, '"2",', 0],
  ['a response with a word without quotes', RESPONSE, 'green', 0],
  ['a response with a fault after its keys', RESPONSE_END, 'three', 0],
  ['a response with a key that is not base64', RESPONSE, '"!"', -1],
])('the error for %s names its line', async (_name, file, mistake, distance) => {
  const line = file.slice(0, file.indexOf('"here"')).split('\n').length + distance;
  expect(await faultOf(file.replace('"here"', mistake))).toMatch(new RegExp(`^line ${line}: `));
});

it.each([
  ['a map of YAML', '/a: one\n/b: tw'],
  ['a record of YAML', '- key: /a\n  value: tw'],
  ['a block of YAML', '/a: |\n  tw'],
  ['a table', 'key,value\n/a,tw'],
  ['JSON lines', '{"key":"/a","value":"one"}\n'],
])('refuses zeros in %s', async (_, start) => {
  for (const end of ['', 'o\n'])
    expect(await faultOf(`${start}\0\0\0${end}`)).toMatch(/^line 2: it has zero bytes/);
});

it.each(['/a: "\\0"\n', '{"/a":"\\u0000"}', 'key,value,value_encoding\n/a,AA==,base64\n'])(
  'reads the encoded zero in %j',
  async (text) => {
    const [write] = (await Array.fromAsync(readRecords(Readable.from([text])))).flat();
    expect(write?.content?.value).toEqual(Buffer.of(0));
  },
);

it('does not take the cut-off start of a diff for a map', async () => {
  expect(await faultOf('---\nkind: added\n')).toContain('it has no "key"');
  expect(await faultOf('---\nkind: added\nsize: large\n')).toBe('no fault');
});

it('refuses a record whose long lease id follows too many levels, and does not drop the lease', async () => {
  const deep = '['.repeat(2000) + ']'.repeat(2000);
  const record = `{"key":"/a","value":"b c","more":${deep},"lease":7587869753412345678}`;
  expect(await faultOf(record)).toBe('line 1: it has more than 1000 levels');
});
