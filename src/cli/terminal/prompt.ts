/** Asks the user for a password, or for a confirmation. */

import { isUtf8 } from 'node:buffer';
import type { Readable } from 'node:stream';
import { ReadStream } from 'node:tty';
import { toUtf8 } from '../../base/decode-text.js';
import type { SecretText } from '../../base/flags/declaration.js';
import { secretText } from '../../base/flags/secret-flags.js';
import { printableMessage } from '../../base/shown-key.js';
import type { Terminal } from './terminal.js';

/** Maximum length of a line of input. */
const MAX_LINE_BYTES = 1024 * 1024;

/** Keys that end or edit a line. A raw terminal sends a carriage return for Enter. */
const NEWLINE = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const INTERRUPT = 0x03;
const END_OF_INPUT = 0x04;
const BACKSPACE = 0x08;
const ERASE_LINE = 0x15;
const DELETE = 0x7f;

/**
 * Prints a prompt to stdout and reads a line from stdin without echo. Surrounding spaces are
 * removed. The end of the input ends the line too.
 * @throws Error if reading fails, or the line is longer than 1 MiB or not UTF-8
 */
export async function askSecret(terminal: Terminal, prompt: string): Promise<SecretText> {
  const stdin = terminal.keyboard ?? terminal.stdin;
  const cut = stdin instanceof ReadStream ? editedLine : plainLine;
  // Switch the echo off before the prompt appears, so that not even the first keystroke is shown.
  if (stdin instanceof ReadStream) stdin.setRawMode(true);
  try {
    terminal.out(printableMessage(prompt));
    return secretText((await readUntil(stdin, cut, terminal.interruption)).trim());
  } finally {
    if (stdin instanceof ReadStream) stdin.setRawMode(false);
    terminal.out('\n');
  }
}

/** Reads a line without its newline. The end of the input ends the line too. */
export function readLine(stdin: Readable, signal?: AbortSignal): Promise<string> {
  return readUntil(stdin, plainLine, signal);
}

interface CutInput {
  readonly line: Buffer;
  readonly rest: Buffer;
}

/**
 * Reads until `cut` finds a line. Puts the bytes after the line back into the stream, because they
 * may be the answer to the next prompt.
 */
async function readUntil(
  stdin: Readable,
  cut: (bytes: Buffer) => CutInput | undefined,
  signal: AbortSignal | undefined,
): Promise<string> {
  let bytes: Buffer = Buffer.alloc(0);
  for (;;) {
    const chunk = await nextChunk(stdin, signal);
    if (chunk === undefined) return textOf(bytes);
    // Stdin may be a file in UTF-16, as Windows writes them. Only the first chunk is converted,
    // because a file with passwords is small enough to arrive in one.
    bytes = bytes.length === 0 ? toUtf8(chunk) : Buffer.concat([bytes, chunk]);
    const found = cut(bytes);
    if (found === undefined) {
      if (bytes.length > MAX_LINE_BYTES) throw new Error('line too long');
      continue;
    }
    if (found.rest.length > 0) stdin.unshift(found.rest);
    return textOf(found.line);
  }
}

/** With replacement characters, a password would not be the one that was given. */
function textOf(line: Buffer): string {
  if (!isUtf8(line)) throw new Error('the input is not UTF-8');
  return line.toString();
}

/** Returns the next chunk of a stream, or undefined at its end. */
function nextChunk(stdin: Readable, signal?: AbortSignal): Promise<Buffer | undefined> {
  return new Promise((resolve, reject) => {
    const settle = (act: () => void): void => {
      stdin.off('readable', look).off('end', onEnd).off('error', onError);
      signal?.removeEventListener('abort', onAbort);
      act();
    };
    const look = (): void => {
      const chunk: Buffer | string | null = stdin.read();
      if (chunk !== null) settle(() => resolve(Buffer.from(chunk)));
    };
    const onEnd = (): void => settle(() => resolve(undefined));
    const onError = (error: Error): void => settle(() => reject(error));
    const onAbort = (): void => onError(signal?.reason);
    signal?.throwIfAborted();
    if (stdin.readableEnded) {
      resolve(undefined);
      return;
    }
    stdin.on('readable', look).on('end', onEnd).on('error', onError);
    signal?.addEventListener('abort', onAbort);
    look();
  });
}

function plainLine(bytes: Buffer): CutInput | undefined {
  const end = bytes.indexOf(NEWLINE);
  return end < 0 ? undefined : { line: bytes.subarray(0, end), rest: bytes.subarray(end + 1) };
}

/** Applies the keystrokes so far. Returns the line once it is complete. */
function editedLine(keys: Buffer): CutInput | undefined {
  const line: number[] = [];
  for (const [at, key] of keys.entries()) {
    switch (key) {
      case NEWLINE:
      case CARRIAGE_RETURN:
      case END_OF_INPUT:
        return { line: Buffer.from(line), rest: keys.subarray(at + 1) };
      case INTERRUPT:
        // A raw terminal sends no signal for Ctrl-C.
        process.kill(process.pid, 'SIGINT');
        return undefined;
      case BACKSPACE:
      case DELETE:
        eraseCharacter(line);
        break;
      case ERASE_LINE:
        line.length = 0;
        break;
      default:
        line.push(key);
    }
  }
  return undefined;
}

/** Removes the last character: a byte and any UTF-8 continuation bytes after it. */
function eraseCharacter(line: number[]): void {
  let last = line.pop();
  while (last !== undefined && (last & 0xc0) === 0x80) last = line.pop();
}

/** Asks for confirmation. Returns false if there is no terminal, because nobody could answer. */
export async function agrees(terminal: Terminal, question: string): Promise<boolean> {
  if (!terminal.errorIsTerminal) return false;
  terminal.error(`${question} [y/N] `);
  const answer = await readLine(terminal.keyboard ?? terminal.stdin, terminal.interruption);
  return /^y(es)?$/i.test(answer.trim());
}
