import { isUtf8 } from 'node:buffer';

/**
 * Command-line arguments may be any bytes, but a JavaScript string holds only text. A byte that is
 * not part of valid UTF-8 is represented by a lone surrogate U+DC80..U+DCFF, as in Python's
 * `surrogateescape`.
 */

const ESCAPE_BASE = 0xdc00;
const LONE_SURROGATE = /[\udc80-\udcff]/;

/** Returns the bytes of an argument as the shell passed them. */
export function argumentBytes(argument: string): Buffer {
  if (!LONE_SURROGATE.test(argument)) return Buffer.from(argument);
  const parts: Buffer[] = [];
  // Iterating by code points keeps well-formed surrogate pairs together.
  for (const rune of argument) {
    const code = rune.codePointAt(0) ?? 0;
    const escaped = code >= ESCAPE_BASE + 0x80 && code <= ESCAPE_BASE + 0xff;
    parts.push(escaped ? Buffer.of(code - ESCAPE_BASE) : Buffer.from(rune));
  }
  return Buffer.concat(parts);
}

/** Returns the string that represents these bytes: the inverse of {@link argumentBytes}. */
export function argumentText(bytes: Uint8Array): string {
  const buffer = Buffer.from(bytes);
  if (isUtf8(buffer)) return buffer.toString();
  let out = '';
  for (let at = 0; at < buffer.length;) {
    const length = runeLength(buffer, at);
    out +=
      length === 0
        ? String.fromCharCode(ESCAPE_BASE + (buffer[at] ?? 0))
        : buffer.toString('utf8', at, at + length);
    at += Math.max(length, 1);
  }
  return out;
}

/**
 * Restores the bytes that Node replaced by U+FFFD when it decoded the command line.
 * @param commandLine content of /proc/self/cmdline: a list of NUL-terminated arguments that ends
 *   with `argv`
 */
export function restoreArguments(argv: readonly string[], commandLine: Uint8Array): string[] {
  const raw: string[] = [];
  let start = 0;
  for (let end = commandLine.indexOf(0); end >= 0; end = commandLine.indexOf(0, start)) {
    raw.push(argumentText(commandLine.subarray(start, end)));
    start = end + 1;
  }
  return raw.length < argv.length ? [...argv] : raw.slice(raw.length - argv.length);
}

/** Returns the length of the UTF-8 sequence at `at`, or 0 if the sequence is invalid. */
function runeLength(bytes: Buffer, at: number): number {
  for (let length = 1; length <= 4 && at + length <= bytes.length; length++) {
    if (isUtf8(bytes.subarray(at, at + length))) return length;
  }
  return 0;
}
