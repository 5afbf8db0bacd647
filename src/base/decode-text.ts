import { isUtf8 } from 'node:buffer';
import { startsWith } from './bytes.js';

/**
 * Decodes text files in the forms in which editors and shells save them: UTF-8 with or without a
 * byte order mark, and UTF-16 in both byte orders. Other bytes are never replaced by U+FFFD.
 */

/** A file is not valid text. The message names the line and says what to do. */
export class TextError extends Error {
  override readonly name = 'TextError';
}

type Encoding = 'UTF-8' | 'UTF-16LE' | 'UTF-16BE' | 'UTF-32';
type Chunks = AsyncIterable<Uint8Array | string>;

/** The mark of UTF-32LE begins with that of UTF-16LE, so it comes first. */
const MARKS: readonly (readonly [Encoding, Buffer])[] = [
  ['UTF-8', Buffer.of(0xef, 0xbb, 0xbf)],
  ['UTF-32', Buffer.of(0xff, 0xfe, 0, 0)],
  ['UTF-32', Buffer.of(0, 0, 0xfe, 0xff)],
  ['UTF-16LE', Buffer.of(0xff, 0xfe)],
  ['UTF-16BE', Buffer.of(0xfe, 0xff)],
];
const NEWLINE = 0x0a;
const NO_BYTES: Buffer = Buffer.alloc(0);
/** With the flag `u`, this matches only surrogates that are not part of a pair. */
const LONE_SURROGATE = /\p{Surrogate}/u;

/**
 * Returns the text of a file, without a byte order mark and with each CRLF as a newline.
 * @throws TextError
 */
export function decodeText(bytes: Uint8Array): string {
  return validText(toUtf8(bytes), 1).replaceAll('\r\n', '\n');
}

/**
 * Converts a file in UTF-16 to UTF-8, and removes a byte order mark. Any other file is returned
 * unchanged and unchecked: this is for files that may also be binary, such as certificates.
 * @throws TextError
 */
export function toUtf8(bytes: Uint8Array): Buffer {
  return new Transcoder().push(bytes, true);
}

/**
 * Yields the text of a stream in pieces, without a byte order mark. Line ends stay as they are,
 * because a quoted field of CSV may contain them.
 * @throws TextError
 */
export async function* decodeTextStream(chunks: Chunks): AsyncGenerator<string> {
  let line = 1;
  let rest = NO_BYTES;
  for await (const chunk of utf8Stream(chunks)) {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    const whole = bytes.subarray(0, wholeCharacters(bytes));
    rest = bytes.subarray(whole.length);
    if (whole.length > 0) yield validText(whole, line);
    line += countNewlines(whole);
  }
  if (rest.length > 0) yield validText(rest, line);
}

/**
 * Converts a stream in UTF-16 to UTF-8, and removes a byte order mark. Any other stream passes
 * unchanged and unchecked: this is for commands, whose arguments may be any bytes. A complete line
 * is never held back.
 * @throws TextError
 */
export async function* utf8Stream(chunks: Chunks): AsyncGenerator<Buffer> {
  const transcoder = new Transcoder();
  for await (const chunk of chunks) {
    const bytes = transcoder.push(typeof chunk === 'string' ? Buffer.from(chunk) : chunk);
    if (bytes.length > 0) yield bytes;
  }
  const last = transcoder.end();
  if (last.length > 0) yield last;
}

/** Finds the encoding from the first bytes, and converts UTF-16 to UTF-8. */
class Transcoder {
  #encoding: Encoding | undefined;
  /** The start of a byte order mark, or of a character in UTF-16. */
  #held = NO_BYTES;
  #line = 1;

  push(chunk: Uint8Array, isLast = false): Buffer {
    let bytes =
      this.#held.length === 0
        ? Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length)
        : Buffer.concat([this.#held, chunk]);
    this.#held = NO_BYTES;
    if (this.#encoding === undefined) {
      if (
        !isLast &&
        MARKS.some(([, mark]) => mark.length > bytes.length && startsWith(mark, bytes))
      ) {
        this.#held = bytes;
        return NO_BYTES;
      }
      const [encoding, mark] = MARKS.find(([, each]) => startsWith(bytes, each)) ?? [
        unmarked(bytes),
      ];
      this.#encoding = encoding;
      bytes = bytes.subarray(mark?.length ?? 0);
    }
    if (this.#encoding === 'UTF-32') throw invalid(1, 'UTF-32 is not supported');
    return this.#encoding === 'UTF-8' ? bytes : this.#fromUtf16(bytes, isLast);
  }

  end(): Buffer {
    return this.push(NO_BYTES, true);
  }

  #fromUtf16(bytes: Buffer, isLast: boolean): Buffer {
    const units = Buffer.from(bytes.subarray(0, bytes.length & ~1));
    if (this.#encoding === 'UTF-16BE') units.swap16();
    const all = units.toString('utf16le');
    const text = /[\ud800-\udbff]/.test(all.slice(-1)) ? all.slice(0, -1) : all;
    this.#held = bytes.subarray(2 * text.length);
    const fault = text.search(LONE_SURROGATE);
    const utf8 = Buffer.from(fault < 0 ? text : text.slice(0, fault));
    this.#line += countNewlines(utf8);
    if (fault >= 0 || (isLast && this.#held.length > 0))
      throw invalid(this.#line, 'invalid UTF-16');
    return utf8;
  }
}

/** Recognizes UTF-16 without a mark by the zero bytes of its first two characters. */
function unmarked(bytes: Buffer): Encoding {
  const zeros = [...bytes.subarray(0, 4)].map((byte) => (byte === 0 ? '0' : 'x')).join('');
  if (zeros === 'x0x0') return 'UTF-16LE';
  return zeros === '0x0x' ? 'UTF-16BE' : 'UTF-8';
}

/** Returns the length of the bytes without a last character that the next chunk may continue. */
function wholeCharacters(bytes: Buffer): number {
  for (let back = 1; back <= Math.min(3, bytes.length); back++) {
    const byte = bytes[bytes.length - back] ?? 0;
    if (byte < 0x80) break;
    if (byte >= 0xc0) return bytes.length - back;
  }
  return bytes.length;
}

function validText(bytes: Buffer, firstLine: number): string {
  if (isUtf8(bytes)) return bytes.toString();
  let line = firstLine;
  for (let start = 0; ; line++) {
    const end = bytes.indexOf(NEWLINE, start);
    if (end < 0 || !isUtf8(bytes.subarray(start, end))) throw invalid(line, 'invalid UTF-8');
    start = end + 1;
  }
}

function countNewlines(bytes: Buffer): number {
  let count = 0;
  for (let at = bytes.indexOf(NEWLINE); at >= 0; at = bytes.indexOf(NEWLINE, at + 1)) count++;
  return count;
}

function invalid(line: number, reason: string): TextError {
  return new TextError(`line ${line}: ${reason}; save the file as UTF-8`);
}
