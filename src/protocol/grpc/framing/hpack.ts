import { decodeHuffman, HuffmanError } from './huffman.js';

/** One header field; each character stands for one byte (Latin-1). */
export interface HeaderField {
  readonly name: string;
  readonly value: string;
}

/** Thrown for a header block that violates RFC 7541. The connection must then be closed. */
export class HpackError extends Error {
  constructor(what: string) {
    super(`HPACK: ${what}`);
    this.name = 'HpackError';
  }
}

/** Thrown for a header list that is larger than the decoder allows. */
export class HeaderListTooLargeError extends Error {
  constructor(limit: number) {
    super(`header list of more than ${limit} octets`);
    this.name = 'HeaderListTooLargeError';
  }
}

/** Bytes that each field counts in addition to its name and value (RFC 7541, section 4.1). */
const FIELD_OVERHEAD = 32;
/** Size of the dynamic table in bytes, unless SETTINGS change it. */
export const DEFAULT_TABLE_BYTES = 4096;
/**
 * Maximum number of continuation bytes of an integer. Four bytes hold 28 bits, which is enough for
 * any length.
 */
const MAX_INTEGER_OCTETS = 4;

/** The static table (RFC 7541, appendix A); its first entry has index 1. */
const STATIC_TABLE: readonly HeaderField[] = `:authority
:method GET
:method POST
:path /
:path /index.html
:scheme http
:scheme https
:status 200
:status 204
:status 206
:status 304
:status 400
:status 404
:status 500
accept-charset
accept-encoding gzip, deflate
accept-language
accept-ranges
accept
access-control-allow-origin
age
allow
authorization
cache-control
content-disposition
content-encoding
content-language
content-length
content-location
content-range
content-type
cookie
date
etag
expect
expires
from
host
if-match
if-modified-since
if-none-match
if-range
if-unmodified-since
last-modified
link
location
max-forwards
proxy-authenticate
proxy-authorization
range
referer
refresh
retry-after
server
set-cookie
strict-transport-security
transfer-encoding
user-agent
vary
via
www-authenticate`
  .split('\n')
  .map((line) => {
    const space = line.indexOf(' ');
    return space < 0
      ? { name: line, value: '' }
      : { name: line.slice(0, space), value: line.slice(space + 1) };
  });

const sizeOf = ({ name, value }: HeaderField): number =>
  name.length + value.length + FIELD_OVERHEAD;

/** Decodes the header blocks that one side of a connection sends (RFC 7541). */
export class HeaderDecoder {
  readonly #maxListBytes: number;
  /** The dynamic table, oldest entry first. The entries before `#first` have been evicted. */
  #dynamic: HeaderField[] = [];
  #first = 0;
  #tableBytes = 0;
  #capacity = DEFAULT_TABLE_BYTES;
  #version = 0;
  #usedTable = false;
  #block: Buffer = Buffer.alloc(0);
  #position = 0;
  #end = 0;

  /** @param maxListBytes maximum size of a header list as defined in RFC 7541, section 4.1 */
  constructor(maxListBytes: number = Number.POSITIVE_INFINITY) {
    this.#maxListBytes = maxListBytes;
  }

  /** Changes whenever a block changes the dynamic table. */
  get version(): number {
    return this.#version;
  }

  /** Whether the last block referred to the dynamic table. */
  get usedTable(): boolean {
    return this.#usedTable;
  }

  /**
   * Calls `visit` for each field of the block, in order.
   * @throws HpackError, HeaderListTooLargeError; the decoder must not be used afterwards
   */
  decode(block: Buffer, start: number, end: number, visit: (field: HeaderField) => void): void {
    this.#block = block;
    this.#position = start;
    this.#end = end;
    this.#usedTable = false;
    let listBytes = 0;
    while (this.#position < end) {
      const first = block[this.#position] ?? 0;
      if (first >= 0x20 && first < 0x40) {
        if (listBytes > 0) throw new HpackError('table size update after a field');
        this.#resize(this.#integer(5));
        continue;
      }
      const field = first >= 0x80 ? this.#entry(this.#integer(7)) : this.#literal(first);
      listBytes += sizeOf(field);
      if (listBytes > this.#maxListBytes) throw new HeaderListTooLargeError(this.#maxListBytes);
      visit(field);
    }
  }

  #literal(first: number): HeaderField {
    const isIndexed = first >= 0x40;
    const index = this.#integer(isIndexed ? 6 : 4);
    const name = index === 0 ? this.#string() : this.#entry(index).name;
    const field = { name, value: this.#string() };
    if (isIndexed) this.#remember(field);
    return field;
  }

  #entry(index: number): HeaderField {
    const isStatic = index <= STATIC_TABLE.length;
    this.#usedTable ||= !isStatic;
    const position = this.#dynamic.length - (index - STATIC_TABLE.length);
    const field = isStatic
      ? STATIC_TABLE[index - 1]
      : position >= this.#first
        ? this.#dynamic[position]
        : undefined;
    if (field === undefined) throw new HpackError(`no table entry ${index}`);
    return field;
  }

  #string(): string {
    const isHuffman = (this.#block[this.#position] ?? 0) >= 0x80;
    const length = this.#integer(7);
    const start = this.#position;
    if (length > this.#end - start) throw new HpackError('truncated string');
    this.#position += length;
    if (!isHuffman) return this.#block.toString('latin1', start, this.#position);
    try {
      return decodeHuffman(this.#block, start, this.#position);
    } catch (error) {
      if (error instanceof HuffmanError) throw new HpackError(error.message);
      throw error;
    }
  }

  #integer(prefixBits: number): number {
    const limit = (1 << prefixBits) - 1;
    let value = this.#octet() & limit;
    if (value < limit) return value;
    for (let octets = 0, factor = 1; octets < MAX_INTEGER_OCTETS; octets++, factor *= 128) {
      const octet = this.#octet();
      value += (octet & 0x7f) * factor;
      if (octet < 0x80) return value;
    }
    throw new HpackError('integer out of range');
  }

  #octet(): number {
    if (this.#position >= this.#end) throw new HpackError('truncated header block');
    return this.#block[this.#position++] ?? 0;
  }

  #resize(bytes: number): void {
    if (bytes > DEFAULT_TABLE_BYTES) throw new HpackError(`table size ${bytes} was not offered`);
    this.#version++;
    this.#capacity = bytes;
    this.#evict();
  }

  #remember(field: HeaderField): void {
    this.#version++;
    this.#dynamic.push(field);
    this.#tableBytes += sizeOf(field);
    this.#evict();
  }

  #evict(): void {
    while (this.#tableBytes > this.#capacity) {
      const oldest = this.#dynamic[this.#first++];
      if (oldest === undefined) break;
      this.#tableBytes -= sizeOf(oldest);
    }
    if (this.#first * 2 <= this.#dynamic.length) return;
    this.#dynamic = this.#dynamic.slice(this.#first);
    this.#first = 0;
  }
}

/**
 * Encodes a field as a literal without indexing, so that the same bytes are valid in every block of
 * every connection. Name and value are Latin-1.
 */
export function encodeHeader(name: string, value: string): Buffer {
  const index = STATIC_TABLE.findIndex((entry) => entry.name === name) + 1;
  const head = index === 0 ? `\0${stringOctets(name)}` : integerOctets(index, 4, 0);
  return Buffer.from(head + stringOctets(value), 'latin1');
}

/** Encodes a field as a literal that the decoder adds to its dynamic table. */
export function encodeTableEntry(name: string, value: string): Buffer {
  return Buffer.from(`\x40${stringOctets(name)}${stringOctets(value)}`, 'latin1');
}

/** Encodes a reference to an entry of the dynamic table. The newest entry has `age` 0. */
export function encodeTableReference(age: number): Buffer {
  return encodeInteger(STATIC_TABLE.length + 1 + age, 7, 0x80);
}

/**
 * Encodes an integer with a prefix of `prefixBits` bits; `pattern` fills the bits before the
 * prefix.
 */
export function encodeInteger(value: number, prefixBits: number, pattern: number): Buffer {
  return Buffer.from(integerOctets(value, prefixBits, pattern), 'latin1');
}

// Each character of these strings is one octet.

function stringOctets(text: string): string {
  return integerOctets(text.length, 7, 0) + text;
}

function integerOctets(value: number, prefixBits: number, pattern: number): string {
  const limit = 2 ** prefixBits - 1;
  if (value < limit) return String.fromCharCode(pattern | value);
  let octets = String.fromCharCode(pattern | limit);
  let rest = value - limit;
  for (; rest >= 128; rest = Math.floor(rest / 128)) {
    octets += String.fromCharCode(0x80 | (rest & 0x7f));
  }
  return octets + String.fromCharCode(rest);
}
