import { join } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { fileAt, isLogFile, type LogFile } from '../../storage/offline/find-log.js';
import { walDirectoryOf } from '../../storage/offline/log-directory.js';
import { type LogDamage, RECORD_KINDS, scanRecords } from '../../storage/offline/scan-records.js';
import { damageText, skippedDamage } from '../../tools/wal/log-limits.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import { LineBatch } from './line-batch.js';
import { rawJson, rawLine } from './raw-rows.js';

export interface RawDumpOptions {
  readonly terminal: Terminal;
  /** Prints a message that is not part of the dump. */
  readonly log: (text: string) => void;
  readonly write: (content: string | Uint8Array) => Promise<void>;
  readonly asJson: boolean;
  /** Entries, snapshots and states below this index are left out. */
  readonly startIndex: bigint;
  readonly onProgress: ((done: number, total: number) => void) | undefined;
}

/**
 * Prints the records of a log as they are stored, like `etcd-dump-logs -raw`. Unlike that tool, it
 * continues after damage.
 * @param path a data directory, a WAL directory or a file of a log
 * @throws CommandFailure, ShortfallError
 */
export async function dumpRaw(fs: Fs, path: string, options: RawDumpOptions): Promise<void> {
  const { terminal, log, write, asJson, startIndex, onProgress } = options;
  const files = await filesAt(fs, path, log);
  const lines = new LineBatch(write);
  let damaged = 0;
  const { torn } = await scanRecords(fs, files, {
    record: (record) => {
      if (!RECORD_KINDS.has(record.type)) log(`Unexpected WAL log type: ${record.type}`);
      const line = asJson ? rawJson(record, startIndex) : rawLine(record, startIndex);
      return line === undefined ? undefined : lines.add(line);
    },
    damage: (damage) => {
      damaged += 1;
      log(`Error: ${rawDamageText(damage)}`);
    },
    onProgress,
  }).finally(() => lines.flush());
  if (torn !== undefined) {
    const text = `ErrUnexpectedEOF: The last record might be corrupted, error: unexpected EOF.\n`;
    if (asJson) terminal.error(text);
    else await write(text);
  } else if (!asJson) await write('EOF: All entries were processed.\n');
  requireNoShortfall(skippedDamage(damaged));
}

function rawDamageText(damage: LogDamage): string {
  const { kind, reason, file, offset } = damage;
  if (kind !== 'checksum') return damageText(damage);
  return `Reading entry failed with CRC error: ${reason}: in file '${file}' at position: ${offset}`;
}

/** Like etcd's tool, takes every file of a directory whose name ends with `.wal`. */
async function filesAt(fs: Fs, path: string, log: RawDumpOptions['log']): Promise<LogFile[]> {
  let directory = path;
  try {
    if (await isLogFile(fs, path)) return [fileAt(path)];
    if ((await fs.stat(join(path, 'member')))?.isDirectory) directory = walDirectoryOf(path);
    const files: LogFile[] = [];
    for (const name of await fs.readDirectory(directory)) {
      if (name.endsWith('.wal')) files.push(fileAt(join(directory, name)));
      else log(`Warning: Ignoring not .wal file: ${name}`);
    }
    if (files.length > 0) return files;
  } catch (error) {
    if (!isSystemError(error)) throw error;
    const cause = fileErrorText('open', directory, error);
    const text = `Failed to read directory '${directory}' error:${cause}`;
    throw new CommandFailure(ExitCode.Error, text, { cause: error });
  }
  throw new CommandFailure(ExitCode.Error, `there is no write-ahead log in "${directory}"`);
}
