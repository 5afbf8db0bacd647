import { Readable } from 'node:stream';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeText, decodeTextStream, toUtf8, utf8Stream } from '../../src/base/decode-text.js';

const TEXT = 'a: Zürich\r\nb: 😀 \ufffd\nc: €';
const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');

async function streamed(bytes: Buffer, size: number): Promise<string> {
  const chunks: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += size) chunks.push(bytes.subarray(at, at + size));
  let text = '';
  for await (const piece of decodeTextStream(Readable.from(chunks))) text += piece;
  return text;
}

describe('a text file', () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE', utf16(`\ufeff${TEXT}`)],
    ['UTF-16BE', utf16(`\ufeff${TEXT}`).swap16()],
  ])('is read in %s, in chunks of any size', async (_, bytes) => {
    const before = Buffer.from(bytes);
    expect(decodeText(bytes)).toBe(TEXT.replace('\r', ''));
    for (let size = 1; size < 9; size++) expect(await streamed(bytes, size)).toBe(TEXT);
    expect(bytes).toEqual(before);
  });

  it.each([[[]], [[0xef, 0xbb, 0xbf]], [[0xff, 0xfe]]])('is empty if it is %j', (bytes) => {
    expect(decodeText(Uint8Array.from(bytes))).toBe('');
  });

  it.each([
    ['line 3: invalid UTF-8', Buffer.from('a\n\xef\xbf\xbd\nZ\xfcrich\n', 'latin1')],
    ['line 2: invalid UTF-8', Buffer.from('a\n€').subarray(0, -1)],
    ['line 2: invalid UTF-16', utf16('\ufeffa\n\ud800b\n')],
    ['line 2: invalid UTF-16', utf16('\ufeffa\nb').subarray(0, -1)],
    ['line 1: UTF-32 is not supported', Buffer.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0)],
    ['line 1: UTF-32 is not supported', Buffer.of(0, 0, 0xfe, 0xff, 0, 0, 0, 0x61)],
    ['line 1: it looks like UTF-16 without a byte order mark', utf16('a: b')],
    ['line 1: it looks like UTF-16 without a byte order mark', utf16('a: b').swap16()],
  ])('is refused with "%s"', async (reason, bytes) => {
    const message = `${reason}; save the file as UTF-8`;
    expect(() => decodeText(bytes)).toThrow(message);
    for (const size of [1, 3, 100]) await expect(streamed(bytes, size)).rejects.toThrow(message);
  });

  it('is refused with the line of its first fault, wherever the chunks end', async () => {
    const lines = fc.array(
      fc.string({ unit: fc.constantFrom('a', 'ü', '€', '😀', '\ufffd', '\u0a0a') }),
    );
    const forms = fc.constantFrom(
      (before: string, after: string) =>
        Buffer.concat([Buffer.from(before), Buffer.of(0xfc), Buffer.from(after)]),
      (before: string, after: string) => utf16(`\ufeff${before}\udc00${after}`),
      (before: string, after: string) => utf16(`\ufeff${before}\udc00${after}`).swap16(),
    );
    const sizes = fc.integer({ min: 1, max: 99 });
    await fc.assert(
      fc.property(lines, lines, forms, sizes, async (before, after, form, size) => {
        const bytes = form(['first', ...before].join('\n'), after.join('\n'));
        const message = `line ${before.length + 1}: invalid UTF-`;
        expect(() => decodeText(bytes)).toThrow(message);
        await expect(streamed(bytes, size)).rejects.toThrow(message);
      }),
      { seed: 1, numRuns: 200 },
    );
  });
});

it('leaves binary files as they are, also if they begin with zeros', () => {
  for (const bytes of [Buffer.alloc(8), Buffer.of(0x30, 0x82, 0, 0xff), Buffer.of(1, 0, 2, 0)]) {
    expect(toUtf8(bytes)).toEqual(bytes);
  }
});

it('passes on a first short line and binary arguments at once', async () => {
  const stream = new Readable({ read() {} });
  const chunks = utf8Stream(stream);
  for (const chunk of [Buffer.from('\n'), Buffer.of(0xff, 0x0a)]) {
    stream.push(chunk);
    expect((await chunks.next()).value).toEqual(chunk);
  }
});
