import { TextDecoder } from 'node:util';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { asBuffer } from './bytes.js';

/*
 * A text file is UTF-8, unless a byte order mark says that it is UTF-16. Node's decoder does the
 * work; this file adds an error that names the line and the cause.
 */

/** A file is not valid text. The message names the line and says what to do. */
export class TextError extends Error {
  override readonly name = 'TextError';
}

type Chunks = AsyncIterable<Uint8Array | string>;

const NEWLINE = 0x0a;
/** So many bytes at the start of a file decide how it is read. */
const START_BYTES = 4;

/**
 * Returns the text of a file, without a byte order mark and with each CRLF as a newline.
 * @throws TextError
 */
export function decodeText(bytes: Uint8Array): string {
  refuseMisleadingStart(bytes);
  return new StrictDecoder(bytes).decode(bytes).replaceAll('\r\n', '\n');
}

/** Decodes a file that may be damaged or cut off, such as a log. Invalid bytes become U+FFFD. */
export function decodeLossily(bytes: Uint8Array): string {
  return decoderFor(bytes, { fatal: false }).decode(bytes);
}

/**
 * Converts a file with a byte order mark to UTF-8 without one. Any other file is returned unchanged
 * and unchecked: this is for files that may also be binary, such as certificates.
 * @throws TextError
 */
export function toUtf8(bytes: Uint8Array): Buffer {
  refuseMisleadingStart(bytes);
  if (getBOMEncoding(bytes) === null) return asBuffer(bytes);
  return Buffer.from(new StrictDecoder(bytes).decode(bytes));
}

/**
 * Yields the text of a stream in pieces, without a byte order mark. Line ends stay as they are,
 * because a quoted field of CSV may contain them.
 * @throws TextError
 */
export async function* decodeTextStream(chunks: Chunks): AsyncGenerator<string> {
  let decoder: StrictDecoder | undefined;
  for await (const chunk of withWholeStart(chunks)) {
    decoder ??= new StrictDecoder(chunk);
    const text = decoder.decode(chunk, { stream: true });
    if (text !== '') yield text;
  }
  // This refuses a last character that is cut off.
  decoder?.decode();
}

/**
 * Does to a stream what {@link toUtf8} does to a file. This is for commands, whose arguments may be
 * any bytes, and with `isLossy` for logs. A complete line is never held back.
 * @throws TextError
 */
export async function* utf8Stream(
  chunks: Chunks,
  { isLossy = false } = {},
): AsyncGenerator<Buffer> {
  let decoder: StrictDecoder | TextDecoder | undefined;
  let isFirst = true;
  for await (const chunk of withWholeStart(chunks)) {
    if (isFirst && getBOMEncoding(chunk) !== null) {
      decoder = isLossy ? decoderFor(chunk, { fatal: false }) : new StrictDecoder(chunk);
    }
    isFirst = false;
    const bytes = decoder ? Buffer.from(decoder.decode(chunk, { stream: true })) : chunk;
    if (bytes.length > 0) yield bytes;
  }
  // This refuses or drops a last character that is cut off.
  decoder?.decode();
}

function decoderFor(start: Uint8Array, options: { readonly fatal: boolean }): TextDecoder {
  return new TextDecoder(getBOMEncoding(start) ?? 'utf-8', options);
}

/** Passes the chunks on. The first has {@link START_BYTES}, a whole line, or all that there is. */
async function* withWholeStart(chunks: Chunks): AsyncGenerator<Buffer> {
  let start: Buffer | undefined = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : asBuffer(chunk);
    if (start === undefined) {
      yield bytes;
      continue;
    }
    start = Buffer.concat([start, bytes]);
    if (start.length < START_BYTES && !start.includes(NEWLINE)) continue;
    refuseMisleadingStart(start);
    yield start;
    start = undefined;
  }
  if (start !== undefined) yield start;
}

/** Refuses the encodings that would pass for valid text with zeros between its characters. */
function refuseMisleadingStart(bytes: Uint8Array): void {
  const start = asBuffer(bytes).toString('latin1', 0, START_BYTES);
  if (start === '\xff\xfe\0\0' || start === '\0\0\xfe\xff') {
    throw invalid(1, 'UTF-32 is not supported');
  }
  if (/^(?:[\t-~]\0){2}|^(?:\0[\t-~]){2}/.test(start)) {
    throw invalid(1, 'it looks like UTF-16 without a byte order mark');
  }
}

/** A `TextDecoder` that refuses invalid bytes, and says in which line they are. */
class StrictDecoder {
  readonly #decoder: TextDecoder;
  /** Node's error has no position. This decoder is a chunk behind, so it can repeat that in parts. */
  readonly #follower: TextDecoder;
  #line = 1;

  constructor(start: Uint8Array) {
    this.#decoder = decoderFor(start, { fatal: true });
    this.#follower = decoderFor(start, { fatal: true });
  }

  /** @throws TextError */
  decode(bytes: Uint8Array = Buffer.alloc(0), { stream = false } = {}): string {
    try {
      const text = this.#decoder.decode(bytes, { stream });
      if (stream) this.#follow(bytes);
      return text;
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
      const name = this.#decoder.encoding === 'utf-8' ? 'UTF-8' : 'UTF-16';
      throw invalid(this.#faultyLine(bytes), `invalid ${name}`);
    }
  }

  #follow(bytes: Uint8Array): void {
    const text = this.#follower.decode(bytes, { stream: true });
    for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) this.#line++;
  }

  #faultyLine(bytes: Uint8Array): number {
    try {
      for (let start = 0, end = 1; end <= bytes.length; end++) {
        // A newline ends with a zero byte in little-endian UTF-16.
        if (bytes[end - 1] !== NEWLINE && bytes[end - 1] !== 0) continue;
        this.#follow(bytes.subarray(start, end));
        start = end;
      }
    } catch {
      // The follower has reached the fault.
    }
    return this.#line;
  }
}

function invalid(line: number, reason: string): TextError {
  return new TextError(`line ${line}: ${reason}; save the file as UTF-8`);
}
