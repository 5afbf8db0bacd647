import { describe, expect, it } from 'vitest';
import { shownKey, shownValue } from '../../../src/cli/output/shown-value.js';

describe('a shown key', () => {
  it.each([
    ['text as it is', 'a/b ü', 'a/b ü'],
    ['control characters in quotes', 'a\x1b[2J', '"a\\x1b[2J"'],
    ['line breaks in quotes', 'a\nb', '"a\\nb"'],
    ['a no-break space in quotes', 'a\u00a0b', '"a\\u00a0b"'],
    ['the empty key in quotes', '', '""'],
    ['a leading quotation mark in quotes', '"a"', '"\\"a\\""'],
  ])('has %s', (_name, key, shown) => {
    expect(shownKey(Buffer.from(key))).toBe(shown);
  });

  it('can be hexadecimal or base64', () => {
    expect(shownKey(Buffer.from('a\0'), 'hex')).toBe('6100');
    expect(shownKey(Buffer.from('a\0'), 'base64')).toBe('YQA=');
  });
});

describe('a shown value', () => {
  const key = Buffer.from('/registry/x');

  it('is shown as text, with its line breaks', () => {
    expect(shownValue(key, Buffer.from('a\n\tb'))).toBe('a\n\tb');
  });

  it('is text with any kind of space, but not with a character that reorders it', () => {
    expect(shownValue(key, Buffer.from('a\u00a0b\u3000c'))).toBe('a\u00a0b\u3000c');
    expect(shownValue(key, Buffer.from('a\u202eb'), 'text')).toBe('"a\\u202eb"');
  });

  it('that is not text is shown as base64, or quoted on request', () => {
    expect(shownValue(key, Buffer.from('\x1b[2J'))).toBe('G1sySg==');
    expect(shownValue(key, Buffer.from('\x1b[2J'), 'text')).toBe('"\\x1b[2J"');
  });

  it('is YAML for a Kubernetes object', () => {
    const value = Buffer.from(
      '{"kind":"Widget","apiVersion":"example.com/v1","size":9007199254740993}',
    );
    expect(shownValue(key, value)).toBe(
      'apiVersion: example.com/v1\nkind: Widget\nsize: 9007199254740993',
    );
    expect(shownValue(key, value, 'text')).toBe(value.toString());
  });

  it('hides the contents of a Secret unless they are requested', () => {
    const value = Buffer.from(
      '{"kind":"Secret","apiVersion":"v1","data":{"password":"aHVudGVyMg=="}}',
    );
    expect(shownValue(key, value)).toBe(
      'apiVersion: v1\ndata:\n  password: <hidden, 7 bytes>\nkind: Secret',
    );
    expect(shownValue(key, value, 'auto', { showSecrets: true })).toContain('aHVudGVyMg==');
  });
});
