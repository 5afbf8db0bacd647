import { constants } from 'node:buffer';
import { describe, expect, it } from 'vitest';
import { readRecords } from '../../../../src/tools/write/import/read-records.js';
import { IS_EXHAUSTIVE } from '../../../support/scale.js';

/** Without it, only the cheaper cases go past the limit of a string. */
const HAS_ALL = IS_EXHAUSTIVE;
const VALUE = 'a b'.repeat(10_000);
const base64 = (text: string) => Buffer.from(text).toString('base64');
const ENCODED = base64(VALUE);

interface Form {
  readonly name: string;
  readonly start?: string;
  readonly item: (key: string) => string;
  readonly between?: string;
  readonly end?: string;
  readonly isCheap?: boolean;
}

const FORMS: readonly Form[] = [
  {
    name: "etcd's JSON",
    start: '{"header":{},"kvs":[',
    item: (key) => `{"key":"${base64(key)}","value":"${ENCODED}"}`,
    between: ',',
    end: ']}',
    isCheap: true,
  },
  { name: 'JSON lines', item: (key) => `{"key":"${key}","value":"${VALUE}"}\n`, isCheap: true },
  {
    name: 'a list in JSON',
    start: '[',
    item: (key) => `{"key":"${key}","value":"${VALUE}"}`,
    between: ',',
    end: ']',
  },
  {
    name: 'a map in JSON',
    start: '{',
    item: (key) => `"${key}": "${VALUE}"`,
    between: ',\n  ',
    end: '}',
  },
  { name: 'YAML documents', item: (key) => `---\nkey: ${key}\nvalue: |-\n  ${VALUE}\n` },
  {
    name: 'a list in YAML',
    start: '---\n# keys\n',
    item: (key) => `- key: ${key}\n  value: |-\n    ${VALUE}\n`,
  },
  { name: 'a map in YAML', item: (key) => `${key}: |-\n  ${VALUE}\n` },
  { name: 'CSV', start: 'key,value\n', item: (key) => `${key},${VALUE}\n` },
];

async function* chunksOf(
  { start = '', item, between = '', end = '' }: Form,
  count: number,
  keyOf = (index: number) => `/k${index}`,
): AsyncGenerator<Buffer> {
  for (let index = 0; index < count; index++)
    yield Buffer.from((index === 0 ? start : between) + item(keyOf(index)));
  yield Buffer.from(end);
}

describe.each(FORMS)('$name', (form) => {
  it('is read whole, without holding it whole', async () => {
    const count =
      HAS_ALL || form.isCheap ? Math.ceil(constants.MAX_STRING_LENGTH / form.item('').length) : 200;
    const value = Buffer.from(VALUE);
    let read = 0;
    for await (const writes of readRecords(chunksOf(form, count))) {
      expect(writes.length).toBeLessThanOrEqual(100);
      for (const { key, content } of writes) {
        expect(key.toString() === `/k${read++}` && content?.value.equals(value)).toBe(true);
      }
    }
    expect(read).toBe(count);
  });
});

it.each(FORMS.filter(({ name }) => name.startsWith('a map')))(
  '$name is refused if a key occurs in two of its parts',
  async (form) => {
    const reading = async () => {
      for await (const _writes of readRecords(chunksOf(form, 61, (index) => `/k${index % 60}`)));
    };
    await expect(reading()).rejects.toThrow('occurs twice');
  },
);

it.each([
  ['JSON', `{"key": "k", "value": "${VALUE.repeat(50)}", "version": 1, "mod_revision": 2}`],
  ['YAML', `key: k\nvalue: ${VALUE.repeat(50)}\nversion: 1\nmod_revision: 2\n`],
])('one long record in %s stays one record', async (_name, text) => {
  const chunks = async function* () {
    for (let at = 0; at < text.length; at += 65_536) yield text.slice(at, at + 65_536);
  };
  const found: unknown[] = [];
  for await (const writes of readRecords(chunks())) {
    found.push(
      ...writes.map(({ key, content, notAfter }) => [String(key), content?.value.length, notAfter]),
    );
  }
  expect(found).toEqual([['k', 50 * VALUE.length, 2]]);
});
