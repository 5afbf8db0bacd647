import { createReadStream } from 'node:fs';
import type { Readable } from 'node:stream';
import { argumentText } from '../../base/argument-bytes.js';
import { TextError, utf8Stream } from '../../base/decode-text.js';
import { isSystemError } from '../../base/platform/errno.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import type { Terminal } from '../terminal/terminal.js';

/** Maximum length of a line in bytes. This is far above etcd's default request size limit. */
const MAX_LINE_BYTES = 64 * 1024 * 1024;

/**
 * Reads a file, or standard input if the path is `-`, and yields the lines that have arrived
 * together. UTF-16 is converted; other bytes that are not UTF-8 are preserved, as by a shell.
 * @throws CommandFailure if the file cannot be read or a line is too long
 */
export async function* readLines(path: string, terminal: Terminal): AsyncGenerator<string[]> {
  try {
    yield* linesOf(path === '-' ? terminal.stdin : createReadStream(path));
  } catch (error) {
    if (error instanceof TextError) throw new CommandFailure(ExitCode.InvalidInput, error.message);
    throw isSystemError(error) ? fileFailure(error.syscall ?? 'open', path, error) : error;
  }
}

async function* linesOf(stream: Readable): AsyncGenerator<string[]> {
  let parts: Buffer[] = [];
  let length = 0;
  for await (let rest of utf8Stream(stream)) {
    const lines: string[] = [];
    for (let end = rest.indexOf('\n'); end >= 0; end = rest.indexOf('\n')) {
      lines.push(argumentText(Buffer.concat([...parts, rest.subarray(0, end)])));
      parts = [];
      length = 0;
      rest = rest.subarray(end + 1);
    }
    yield lines;
    parts.push(rest);
    length += rest.length;
    if (length > MAX_LINE_BYTES) {
      const message = `a line has more than ${MAX_LINE_BYTES} bytes`;
      throw new CommandFailure(ExitCode.InvalidInput, message);
    }
  }
  if (length > 0) yield [argumentText(Buffer.concat(parts))];
}
