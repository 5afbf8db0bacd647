import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { formatQuery, parseQuery } from '../../../src/cli/ui/page/query.js';
import { shownKey, timeText, toBytes, withZone } from '../../../src/cli/ui/page/text.js';
import { shownDiff, shownValue } from '../../../src/cli/ui/value-text.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { jsonObject, kubernetesObjects } from '../../support/kubernetes-objects.js';

const anyKey = fc
  .uint8Array({ minLength: 1 })
  .map((bytes) => Buffer.from(bytes).toString('latin1'));
const stored = (value: string | Buffer) =>
  KeyValue.create({ key: Buffer.from('/key'), value: Buffer.from(value) });
const textOf = (value: string | Buffer): string => shownValue(stored(value), {}).text;

describe('a key', () => {
  it('survives a URL', async () => {
    await fc.assert(
      fc.property(anyKey, (key) => {
        const { search } = new URL(`http://127.0.0.1/?${formatQuery({ key, rev: '1' })}`);
        expect(parseQuery(search.slice(1))).toEqual({ key, rev: '1' });
      }),
    );
  });

  it.each([
    ['/app/grüße', '/app/grüße'],
    ['a\nb', '"a\\x0ab"'],
    ['a\\x0ab', 'a\\x0ab'],
    ['"a"', '"\\"a\\""'],
    ['txt.\u202eexe', '"txt.\\u{202e}exe"'],
  ])('%j is shown as %s', (key, shown) => expect(shownKey(toBytes(key))).toBe(shown));
});

describe('a value', () => {
  it('in JSON is indented as JSON.stringify does it', async () => {
    const ascii = fc.jsonValue({ stringUnit: 'grapheme-ascii', maxDepth: 4 });
    await fc.assert(
      fc.property(fc.array(ascii), (value) => {
        expect(textOf(JSON.stringify(value))).toBe(JSON.stringify(value, undefined, 2));
      }),
    );
  });

  it('keeps all digits of a number', () => {
    expect(textOf('{"id":12345678901234567891}')).toBe('{\n  "id": 12345678901234567891\n}');
  });

  it('of Kubernetes is shown as kubectl prints it', () => {
    for (const { kind, value, yaml } of kubernetesObjects()) {
      const shown = shownValue(stored(Buffer.from(value, 'base64')), { showSecrets: true });
      if (shown.notes.length === 0) expect(shown.text, kind).toBe(yaml);
    }
  });

  it('has its managedFields only on request', () => {
    const object = stored(jsonObject('v1', 'Pod', { metadata: { name: 'a', managedFields: [] } }));
    expect(shownValue(object, {}).text).toContain('managedFields');
    expect(shownValue(object, { hidesBookkeeping: true })).toMatchObject({
      text: 'apiVersion: v1\nkind: Pod\nmetadata:\n  name: a\n',
      hasBookkeeping: true,
    });
  });

  it('is text with escapes if it has invisible characters, and a dump if it is binary', () => {
    expect(textOf('["👩\u200d💻\u202e"]')).toBe('[\n  "👩\\u200d💻\\u202e"\n]');
    expect(textOf('a\0')).toMatch(/^6100 +a\.$/);
  });

  it('is not indented if that would make it huge', () => {
    const json = `${'['.repeat(20)}${'0,'.repeat(250_000)}0${']'.repeat(20)}`;
    expect(textOf(json).length).toBe(json.length);
  });

  it('has a difference or a note, whatever has changed', () => {
    expect(shownDiff(stored('a'), stored('a'), {}).notes).toEqual(['The value is the same.']);
    expect(shownDiff(stored('[1]'), stored('[ 1]'), {}).diff).toContain('+[ 1]');
    expect(shownDiff(stored('[1]'), stored('[1]\n'), {}).diff.join()).toContain('No newline');
    expect(shownDiff(stored('a\n'), stored('a\r\n'), {}).diff).toContain('+a\\r');
  });
});

describe('a time', () => {
  const at = new Date(2020, 0, 31, 12, 0, 0).getTime();

  it.each([
    [at, at + 900, true, '2020-01-31 12:00:00'],
    [at + 500, at + 9100, false, 'between 2020-01-31 12:00:00 and 12:00:10'],
    [undefined, at + 1, false, 'before 2020-01-31 12:00:01'],
    [at, undefined, false, 'after 2020-01-31 12:00:00'],
    [undefined, undefined, false, ''],
  ])('from %s to %s is shown with its bounds', (notBefore, notAfter, isExact, text) => {
    expect(timeText({ notBefore, notAfter, isExact })).toBe(text);
  });

  it("is typed in the browser's zone", () => {
    expect(withZone('2020-01-31 12:00')).toMatch(/[+-]\d\d:\d\d$/);
    expect(Date.parse(withZone('2020-01-31 12:00'))).toBe(at);
    const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
    for (const text of ['yesterday', '2020-01-31', 'Jan 31 12:00:00'])
      expect(withZone(text)).toBe(`${text} ${timeZone}`);
    for (const text of ['1 day', 'last week', '12:00 +01:00', '2020-01-31T12:00-05:00'])
      expect(withZone(text)).toBe(text);
    expect(['10m', '123', '2020-01-31T12:00Z'].map(withZone)).toEqual([
      '10m',
      '123',
      '2020-01-31T12:00Z',
    ]);
  });
});
