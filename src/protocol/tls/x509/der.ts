/** Reads the subset of DER (X.690) that certificates and revocation lists need. */

export const DerTag = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectIdentifier: 0x06,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

export interface DerElement {
  readonly tag: number;
  readonly contents: Buffer;
  /** The whole element, including tag and length. */
  readonly raw: Buffer;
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
