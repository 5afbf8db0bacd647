import { createReadStream } from 'node:fs';
import type { Readable } from 'node:stream';
import { isSystemError } from '../../platform/errno.js';
import { argumentText } from '../args/argument-bytes.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../offline-command.js';
import type { Terminal } from '../terminal.js';

/** Maximum length of a line in bytes. This is far above etcd's default request size limit. */
const MAX_LINE_BYTES = 64 * 1024 * 1024;

/**
 * Reads a file, or standard input if the path is `-`, line by line. Bytes that are not UTF-8 are
 * preserved.
 * @throws CommandFailure if the file cannot be read or a line is too long
 */
export async function* readLines(path: string, terminal: Terminal): AsyncGenerator<string> {
  try {
    yield* linesOf(path === '-' ? terminal.stdin : createReadStream(path));
  } catch (error) {
    throw isSystemError(error) ? fileFailure(error.syscall ?? 'open', path, error) : error;
  }
}

async function* linesOf(stream: Readable): AsyncGenerator<string> {
  let parts: Buffer[] = [];
  let length = 0;
  for await (const chunk of stream) {
    let rest = Buffer.from(chunk);
    for (let end = rest.indexOf('\n'); end >= 0; end = rest.indexOf('\n')) {
      yield argumentText(Buffer.concat([...parts, rest.subarray(0, end)]));
      parts = [];
      length = 0;
      rest = rest.subarray(end + 1);
    }
    parts.push(rest);
    length += rest.length;
    if (length > MAX_LINE_BYTES) {
      const message = `a line has more than ${MAX_LINE_BYTES} bytes`;
      throw new CommandFailure(ExitCode.InvalidInput, message);
    }
  }
  if (length > 0) yield argumentText(Buffer.concat(parts));
}
