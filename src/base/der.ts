/** Writes and reads the subset of DER (X.690) that certificates and revocation lists need. */

export const DerTag = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectIdentifier: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

/** Encodes an element: tag, length and contents. */
export function der(tag: number, ...contents: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(contents);
  return Buffer.concat([Buffer.from([tag]), lengthBytes(body.length), body]);
}

function lengthBytes(length: number): Buffer {
  if (length < 0x80) return Buffer.from([length]);
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(length);
  const significant = bytes.subarray(bytes.findIndex((byte) => byte !== 0));
  return Buffer.concat([Buffer.from([0x80 | significant.length]), significant]);
}

export function derSequence(...elements: readonly Uint8Array[]): Buffer {
  return der(DerTag.sequence, ...elements);
}

/** Encodes a non-negative integer from its big-endian bytes. */
export function derInteger(bytes: Uint8Array): Buffer {
  const start = bytes.findIndex((byte) => byte !== 0);
  const significant = start < 0 ? Uint8Array.of(0) : bytes.subarray(start);
  // A leading 1 bit would make the number negative, so a zero byte is put before it.
  const isHigh = ((significant[0] ?? 0) & 0x80) !== 0;
  return der(DerTag.integer, isHigh ? Uint8Array.of(0) : Uint8Array.of(), significant);
}

/** @param text for example `2.5.4.3` */
export function derObjectIdentifier(text: string): Buffer {
  const [first = 0, second = 0, ...rest] = text.split('.').map(Number);
  const bytes = [first * 40 + second, ...rest].flatMap(base128);
  return der(DerTag.objectIdentifier, Uint8Array.from(bytes));
}

function base128(value: number): number[] {
  const bytes = [value % 128];
  for (let rest = Math.floor(value / 128); rest > 0; rest = Math.floor(rest / 128)) {
    bytes.unshift((rest % 128) | 0x80);
  }
  return bytes;
}

/**
 * Encodes a time, truncated to whole seconds. Uses UTCTime up to the year 2049 and GeneralizedTime
 * afterwards, as RFC 5280 section 4.1.2.5 requires.
 */
export function derTime(millis: number): Buffer {
  const digits = new Date(millis)
    .toISOString()
    .replace(/\.\d+Z$/, 'Z')
    .replace(/[-:T]/g, '');
  const isShort = digits < '2050';
  return der(
    isShort ? DerTag.utcTime : DerTag.generalizedTime,
    Buffer.from(isShort ? digits.slice(2) : digits),
  );
}

/** Encodes a bit string that consists of whole bytes. */
export function derBitString(bytes: Uint8Array): Buffer {
  return der(DerTag.bitString, Uint8Array.of(0), bytes);
}

export interface DerElement {
  readonly tag: number;
  readonly contents: Buffer;
  /** The whole element, including tag and length. */
  readonly raw: Buffer;
}

/**
 * Iterates over the elements in `bytes`.
 *
 * @throws Error if they are not valid DER
 */
export function* derElements(bytes: Buffer): Generator<DerElement> {
  let offset = 0;
  while (offset < bytes.length) {
    const element = elementAt(bytes, offset);
    if (element === undefined) throw new Error('malformed DER');
    yield element;
    offset += element.raw.length;
  }
}

function elementAt(bytes: Buffer, offset: number): DerElement | undefined {
  const tag = bytes[offset];
  const first = bytes[offset + 1];
  if (tag === undefined || first === undefined || (tag & 0x1f) === 0x1f) return undefined;
  const lengthSize = first < 0x80 ? 0 : first & 0x7f;
  const start = offset + 2 + lengthSize;
  if (first === 0x80 || lengthSize > 4 || start > bytes.length) return undefined;
  const length = lengthSize === 0 ? first : bytes.readUIntBE(offset + 2, lengthSize);
  // DER allows only the shortest form of a length.
  const isPadded = lengthSize > 0 && (length < 0x80 || bytes[offset + 2] === 0);
  if (isPadded || start + length > bytes.length) return undefined;
  return {
    tag,
    contents: bytes.subarray(start, start + length),
    raw: bytes.subarray(offset, start + length),
  };
}

/** Reads elements one after another. The caller can test for optional elements. */
export class DerReader {
  readonly #bytes: Buffer;
  #offset = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isEmpty(): boolean {
    return this.#offset >= this.#bytes.length;
  }

  /** Whether the next element has this tag. */
  isNext(tag: number): boolean {
    return this.#bytes[this.#offset] === tag;
  }

  /**
   * Reads the next element if it is well-formed and has this tag. Otherwise returns undefined and
   * does not advance. If `tag` is omitted, any tag matches.
   */
  read(tag?: number): DerElement | undefined {
    const element = elementAt(this.#bytes, this.#offset);
    if (element === undefined || (tag !== undefined && element.tag !== tag)) return undefined;
    this.#offset += element.raw.length;
    return element;
  }

  /**
   * Like {@link read}, for a required element.
   *
   * @param problem message of the error thrown if the element is missing
   */
  need(tag: number, problem: string): DerElement {
    const element = this.read(tag);
    if (element === undefined) throw new Error(problem);
    return element;
  }
}

/** Decodes an object identifier, for example to `2.5.4.3`. Returns undefined if it is malformed. */
export function objectIdentifierText(contents: Buffer): string | undefined {
  const arcs: number[] = [];
  let arc = 0;
  let isOpen = false;
  for (const byte of contents) {
    // An arc is a number in base 128. It must not have leading zeros and must fit into 31 bits.
    if (!isOpen && byte === 0x80) return undefined;
    arc = arc * 128 + (byte & 0x7f);
    if (arc > 0x7fffffff) return undefined;
    isOpen = (byte & 0x80) !== 0;
    if (isOpen) continue;
    arcs.push(arc);
    arc = 0;
  }
  const [first, ...rest] = arcs;
  if (first === undefined || isOpen) return undefined;
  const root = Math.min(Math.floor(first / 40), 2);
  return [root, first - root * 40, ...rest].join('.');
}
