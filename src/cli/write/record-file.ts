import { createReadStream } from 'node:fs';
import { TextError } from '../../base/decode-text.js';
import { isSystemError } from '../../base/platform/errno.js';
import { RecordError } from '../../tools/write/import/field-values.js';
import { readRecords } from '../../tools/write/import/read-records.js';
import type { RecordOptions, RecordWrite } from '../../tools/write/import/record-decoder.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import type { Terminal } from '../frame/terminal/terminal.js';

/** Stands for stdin. */
const STDIN = '-';

/**
 * Reads the records of a file, or of stdin if the path is `-`.
 * @param content the content, if it is not to be read from `path`
 * @throws CommandFailure
 */
export async function* readRecordFile(
  path: string,
  terminal: Terminal,
  options: RecordOptions = {},
  content?: AsyncIterable<Buffer>,
): AsyncGenerator<RecordWrite[]> {
  try {
    const chunks = content ?? (path === STDIN ? terminal.stdin : createReadStream(path));
    yield* readRecords(chunks, options);
  } catch (error) {
    if (error instanceof RecordError || error instanceof TextError) {
      const name = path === STDIN ? 'stdin' : path;
      const separator = error.message.startsWith('line ') ? ',' : ':';
      throw new CommandFailure(ExitCode.InvalidInput, `${name}${separator} ${error.message}`);
    }
    if (!isSystemError(error)) throw error;
    throw fileFailure(error.syscall ?? 'open', path, error);
  }
}
