/**
 * Formats ids, names and lines like etcdctl. Patterns such as `%x` are the Go formats that it uses.
 */

import { joined, mapped, type Output } from './output.js';

const HEX_DIGITS = '0123456789abcdef';

/** Formats a uint64 id like `%x`. */
export function hexId(id: bigint): string {
  return id.toString(16);
}

/**
 * Formats an id like `%16x`, padded with spaces. etcdctl pads only in the messages of `member`
 * commands.
 */
export function paddedHexId(id: bigint): string {
  return hexId(id).padStart(16, ' ');
}

/** Formats a lease id, which is signed, like `%016x`. */
export function leaseId(id: bigint): string {
  return id < 0n ? `-${(-id).toString(16).padStart(15, '0')}` : id.toString(16).padStart(16, '0');
}

/** Returns the name of an enum value, or the number if it is unknown. */
export function enumName(names: Readonly<Record<string, number>>, value: number): string {
  for (const [name, candidate] of Object.entries(names)) {
    if (candidate === value) return name;
  }
  return String(value);
}

/** Formats bytes as `--hex` shows them: `\x66\x6f`. */
export function hexBytes(bytes: Buffer): Buffer {
  const text = Buffer.alloc(4 * bytes.length, '\\x00');
  for (let index = 0; index < bytes.length; index++) {
    const byte = bytes[index] as number;
    text[4 * index + 2] = HEX_DIGITS.charCodeAt(byte >> 4);
    text[4 * index + 3] = HEX_DIGITS.charCodeAt(byte & 15);
  }
  return text;
}

/** Joins lines, each followed by a newline. Returns an empty buffer if there are no lines. */
export function lines(texts: readonly string[]): Buffer {
  return joined(lineOutput(texts));
}

export function lineOutput(texts: Iterable<string>): Output {
  return mapped(texts, (text) => `${text}\n`);
}
