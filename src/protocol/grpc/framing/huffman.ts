/**
 * The Huffman code of HPACK (RFC 7541, appendix B). It is canonical: codes of one length are
 * consecutive numbers in the order of their symbols, so the lengths alone define it.
 */
// biome-ignore format: sixteen symbols a line, so that the length of a symbol is easy to find
const CODE_LENGTHS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
  28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
  6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6,
  5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
  7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
  15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
  6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
  20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
  24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
  22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
  21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
  26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
  19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
  20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
  26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
  30,
];
const END_OF_STRING = 256;
const LONGEST_CODE = 30;
/** Maximum number of padding bits after the last symbol. All padding bits are 1. */
const MAX_PADDING_BITS = 7;

interface CodeTree {
  /** `next[2 * node + bit]` is the next node, or `-1 - symbol` at a leaf. */
  readonly next: Int16Array;
  /** The nodes at which a string may end. */
  readonly ends: readonly number[];
}

let known: CodeTree | undefined;
const scratch = Buffer.alloc(256);

/** Returns the code as a binary tree. It is built when it is first needed. */
function codeTree(): CodeTree {
  if (known !== undefined) return known;
  // A complete code of 257 symbols has 256 inner nodes. They are numbered level by level.
  const next = new Int16Array(2 * END_OF_STRING);
  const symbols: number[][] = Array.from({ length: LONGEST_CODE + 1 }, () => []);
  CODE_LENGTHS.forEach((length, symbol) => void symbols[length]?.push(symbol));
  let edge = 0;
  let node = 1;
  for (const leaves of symbols.slice(1)) {
    const levelEnd = 2 * node;
    // Shorter codes have smaller values, so the leaves of each level come first.
    for (const symbol of leaves) next[edge++] = -1 - symbol;
    while (edge < levelEnd) next[edge++] = node++;
  }
  const ends = [0];
  for (let bit = 1; bit <= MAX_PADDING_BITS; bit++)
    ends.push(next[2 * (ends.at(-1) ?? 0) + 1] ?? 0);
  known = { next, ends };
  return known;
}

/** Thrown for a string that is not valid Huffman code. */
export class HuffmanError extends Error {}

/**
 * Decodes a Huffman-coded string; each byte becomes one Latin-1 character.
 * @throws HuffmanError
 */
export function decodeHuffman(bytes: Buffer, start: number, end: number): string {
  const { next: edges, ends } = codeTree();
  // The shortest code has five bits.
  const most = Math.ceil(((end - start) * 8) / 5);
  const text = most <= scratch.length ? scratch : Buffer.allocUnsafe(most);
  let length = 0;
  let node = 0;
  for (let position = start; position < end; position++) {
    const byte = bytes[position] ?? 0;
    for (let bit = 7; bit >= 0; bit--) {
      const next = edges[2 * node + ((byte >>> bit) & 1)] ?? 0;
      if (next >= 0) {
        node = next;
        continue;
      }
      const symbol = -1 - next;
      if (symbol === END_OF_STRING) throw new HuffmanError('end-of-string symbol in a string');
      text[length++] = symbol;
      node = 0;
    }
  }
  if (!ends.includes(node)) throw new HuffmanError('wrong padding');
  return text.toString('latin1', 0, length);
}
