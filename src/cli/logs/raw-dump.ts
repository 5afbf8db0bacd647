import { isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import type { Fs } from '../../base/platform/files/fs.js';
import {
  type RawRecord,
  rawSegments,
  readRawRecords,
} from '../../tools/offline/logs/raw-records.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import { LineBatch } from './line-batch.js';
import { rawJson, rawLine } from './raw-rows.js';

export interface RawDumpOptions {
  readonly terminal: Terminal;
  /** Prints a message that is not part of the dump. */
  readonly log: (text: string) => void;
  readonly write: (content: string) => Promise<void>;
  readonly asJson: boolean;
  /** Entries, snapshots and states below this index are left out. */
  readonly startIndex: bigint;
}

/**
 * Prints the records of a log, like `etcd-dump-logs -raw`.
 * @throws CommandFailure
 */
export async function dumpRaw(fs: Fs, directory: string, options: RawDumpOptions): Promise<void> {
  const { terminal, log, write, asJson, startIndex } = options;
  const names = await segmentNames(fs, directory, log);
  const lines = new LineBatch(write);
  const warnings = new RecordWarnings(log);
  const end = await readRawRecords(fs, directory, names, (record) => {
    warnings.take(record);
    const line = asJson ? rawJson(record, startIndex) : rawLine(record, startIndex);
    return line === undefined ? undefined : lines.add(line);
  }).finally(() => lines.flush());
  if (end.kind === 'end') {
    if (!asJson) await write('EOF: All entries were processed.\n');
    return;
  }
  const { message, file, offset } = end.fault;
  if (end.kind === 'torn') {
    const text = `ErrUnexpectedEOF: The last record might be corrupted, error: ${message}.\n`;
    if (asJson) terminal.error(text);
    else await write(text);
    return;
  }
  const place = `in file '${file}' at position: ${offset}`;
  throw new CommandFailure(ExitCode.Error, `Reading failed: ${message}: ${place}`);
}

async function segmentNames(
  fs: Fs,
  directory: string,
  log: RawDumpOptions['log'],
): Promise<string[]> {
  try {
    const [names, ignored] = await rawSegments(fs, directory);
    for (const name of ignored) log(`Warning: Ignoring not .wal file: ${name}`);
    return names;
  } catch (error) {
    if (!isSystemError(error)) throw error;
    const cause = fileErrorText('open', directory, error);
    const text = `Failed to read directory '${directory}' error:${cause}`;
    throw new CommandFailure(ExitCode.Error, text, { cause: error });
  }
}

/**
 * Warns about records of unknown kind and about wrong CRCs. If several records in a row have a
 * wrong CRC, it reports only the first.
 */
class RecordWarnings {
  readonly #log: RawDumpOptions['log'];
  #isOutOfStep = false;

  constructor(log: RawDumpOptions['log']) {
    this.#log = log;
  }

  take(record: RawRecord): void {
    const { kind, type, crc, computedCrc, file, offset } = record;
    if (computedCrc !== undefined && !this.#isOutOfStep) {
      this.#log(
        'Error: Reading entry failed with CRC error: walpb: crc mismatch: ' +
          `expected: ${crc.toString(16)} computed: ${computedCrc.toString(16)}: ` +
          `in file '${file}' at position: ${offset}`,
      );
    }
    this.#isOutOfStep = computedCrc !== undefined;
    if (kind === undefined) this.#log(`Unexpected WAL log type: ${type}`);
  }
}
