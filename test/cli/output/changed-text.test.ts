import { describe, expect, it } from 'vitest';
import { contentDiff } from '../../../src/cli/output/change-text.js';
import { fieldsText } from '../../../src/cli/read/fields-text.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { describeChange } from '../../../src/tools/read/describe-change.js';

const stored = (value: string) =>
  KeyValue.create({ key: Buffer.from('/key'), value: Buffer.from(value), version: 2 });
const NO_NEWLINE = '\\ No newline at end of file';

describe('a change of a text', () => {
  it.each([
    ['a', 'a\n', ['-a', NO_NEWLINE, '+a']],
    ['a\n', 'a', ['-a', '+a', NO_NEWLINE]],
    ['', '\n', ['+']],
    ['a', 'b', ['-a', '+b']],
    ['a\n', 'b\n', ['-a', '+b']],
    ['a\r\nb\r\n', 'a\r\nc\r\n', [' a\\r', '-b\\r', '+c\\r']],
    ['a', '\ufeffa\u202e\u009b', ['-a', '+\\ufeffa\\u202e\\u009b']],
    ['a', '\x1b[2J', ['-a', '+G1sySg==']],
  ])('from %j to %j has a diff', (before, after, lines) => {
    expect(contentDiff(stored(before), stored(after), {}).slice(1)).toEqual(lines);
  });

  it.each([
    ['{"a":"b\u3000c","n":1}', '{"a":"b\u3000d","n":2}', 'a: b\u3000c -> b\u3000d, n: 1 -> 2'],
    ['{"a":"👩\u200d💻","n":1}', '{"a":"👩\u200d💻","n":2}', 'n: 1 -> 2'],
    ['a: 1\r\nb: 2\r\n', 'a: 1\r\nb: 3\r\n', 'b: 2 -> 3'],
    ['a b', 'a\u00a0b', '"a b" -> "a\\u00a0b"'],
    ['a', 'a ', '"a" -> "a "'],
    ['a', 'a\n', '"a" -> "a\\n"'],
    ['a', 'a\u202e', 'a -> "a\\u202e"'],
    ['\0a', '\0b', '<2 bytes> -> <2 bytes, changed>'],
    ['{"port":80}', '{"port":"80"}', 'port: 80 -> "\\"80\\""'],
  ])('from %j to %j is named in one line', (before, after, text) => {
    const change = { isDelete: false, previous: stored(before), keyValue: stored(after) };
    expect(fieldsText(describeChange(change, {}))).toBe(text);
  });
});
