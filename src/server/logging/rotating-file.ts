import { join, parse } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { Logger } from '../../base/logger.js';
import { DAY, MINUTE } from '../../base/period.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { LogRotation } from '../config/log-rotation.js';

const BYTES_PER_MEGABYTE = 1024 * 1024;
/** Number of bytes that are read and compressed at a time. */
const COMPRESS_CHUNK_BYTES = 1024 * 1024;
const NEW_LINE = 0x0a;

export interface RotatingFileOptions {
  readonly fs: Fs;
  readonly clock: Pick<Clock, 'wallMillis'>;
  readonly path: string;
  readonly rotation: LogRotation | undefined;
  /** Permission bits of new files. */
  readonly mode: number;
  /** Receives errors about old files that could not be compressed or removed. */
  readonly logger: Logger;
}

/**
 * A file of lines, opened for appending and optionally rotated by size. Only one {@link append} may
 * run at a time.
 */
export class RotatingFile {
  readonly #options: RotatingFileOptions;
  #handle: FileHandle;

  private constructor(options: RotatingFileOptions, handle: FileHandle) {
    this.#options = options;
    this.#handle = handle;
  }

  /** @throws ErrnoException if the file cannot be opened */
  static async open(options: RotatingFileOptions): Promise<RotatingFile> {
    return new RotatingFile(options, await openForAppend(options));
  }

  /** Ends a line that a crash left incomplete, so that the next entry starts on a new line. */
  async finishLine(): Promise<void> {
    const size = await this.#handle.size();
    if (size === 0) return;
    const [last] = await this.#handle.read(size - 1, 1);
    if (last !== NEW_LINE) await this.#handle.write([Buffer.of(NEW_LINE)], size);
  }

  /**
   * Writes lines, starting at index `from`: as many as fit into one file, but at least one line.
   * @returns the index of the first line that was not written
   * @throws ErrnoException; in that case no line was written, and the caller may try again
   */
  async append(lines: readonly string[], from: number): Promise<number> {
    // Determine the size each time, because an external tool may have truncated the file.
    let size = await this.#handle.size();
    if (this.#options.rotation === undefined) {
      await this.#write(Buffer.from((from === 0 ? lines : lines.slice(from)).join('')), size);
      return lines.length;
    }
    const limit = this.#options.rotation.maxSizeMegabytes * BYTES_PER_MEGABYTE;
    let next = from;
    let end = size;
    for (; next < lines.length; next++) {
      const length = Buffer.byteLength(lines[next] ?? '');
      if (limit > 0 && end > 0 && end + length > limit) {
        if (next > from) break;
        await this.#rotate();
        size = 0;
        end = 0;
      }
      end += length;
    }
    const text = from === 0 && next === lines.length ? lines : lines.slice(from, next);
    await this.#write(Buffer.from(text.join('')), size);
    return next;
  }

  /**
   * Like {@link append}, for text that consists of complete lines.
   * @returns number of bytes written, up to the end of a line
   */
  async appendText(text: Buffer): Promise<number> {
    let size = await this.#handle.size();
    let end = text.length;
    const limit = (this.#options.rotation?.maxSizeMegabytes ?? 0) * BYTES_PER_MEGABYTE;
    if (limit > 0 && size + end > limit) {
      end = endOfLines(text, limit - size);
      if (end === 0 && size > 0) {
        await this.#rotate();
        size = 0;
        end = endOfLines(text, limit);
      }
      // A line that exceeds the maximum file size gets its own file.
      if (end === 0) end = text.indexOf(NEW_LINE) + 1;
    }
    await this.#write(text.subarray(0, end), size);
    return end;
  }

  async close(): Promise<void> {
    await this.#handle.close();
  }

  async #write(text: Buffer, position: number): Promise<void> {
    try {
      await this.#handle.write([text], position);
    } catch (error) {
      // Remove the part that was written before the error, so that a retry does not write it twice.
      await this.#handle.truncate(position);
      throw error;
    }
  }

  async #rotate(): Promise<void> {
    const { fs, path, clock, rotation, logger } = this.#options;
    if (rotation === undefined) return;
    let time = clock.wallMillis();
    let backup = backupPath(path, time, rotation.localTime);
    // Avoid an existing name: two files may fill up within a millisecond.
    while ((await fs.stat(backup)) !== undefined || (await fs.stat(`${backup}.gz`)) !== undefined) {
      time += 1;
      backup = backupPath(path, time, rotation.localTime);
    }
    // The file may no longer exist. Another program may have moved it, or an earlier rotation may
    // have renamed it and then failed.
    if ((await fs.stat(path)) !== undefined) await fs.rename(path, backup);
    // Keep the old file open until the new one is open, so that the rotation can be retried after a
    // failure.
    const old = this.#handle;
    this.#handle = await openForAppend(this.#options);
    try {
      await old.close();
      await this.#tidy(rotation);
    } catch (error) {
      logger.error('failed to tidy old log files', { path, error });
    }
  }

  /** Compresses old files, and removes those beyond the maximum number or age. */
  async #tidy(rotation: LogRotation): Promise<void> {
    const { fs, path, clock } = this.#options;
    const { directory, stem, extension } = splitPath(path);
    const oldest = clock.wallMillis() - rotation.maxAgeDays * DAY;
    const backups = (await fs.readDirectory(directory))
      .map((name) => ({ name, time: backupTime(name, stem, extension, rotation.localTime) }))
      .filter((backup) => backup.time !== undefined)
      .sort((a, b) => (a.name < b.name ? 1 : -1));
    for (const [index, { name, time = 0 }] of backups.entries()) {
      const tooMany = rotation.maxBackups > 0 && index >= rotation.maxBackups;
      const tooOld = rotation.maxAgeDays > 0 && time < oldest;
      const backup = join(directory, name);
      if (tooMany || tooOld) await fs.remove(backup);
      else if (rotation.compress && !name.endsWith('.gz')) await compressFile(fs, backup);
    }
  }
}

function openForAppend({ fs, path, mode }: RotatingFileOptions): Promise<FileHandle> {
  return fs.open(path, { read: true, write: true, create: true, mode });
}

/** Returns the end of the last complete line before `limit`; 0 if there is none. */
function endOfLines(text: Buffer, limit: number): number {
  if (limit >= text.length) return text.length;
  return limit <= 0 ? 0 : text.lastIndexOf(NEW_LINE, limit - 1) + 1;
}

interface PathParts {
  readonly directory: string;
  readonly stem: string;
  readonly extension: string;
}

function splitPath(path: string): PathParts {
  const { dir, base: name } = parse(path);
  const dot = name.lastIndexOf('.');
  return {
    directory: dir || '.',
    stem: dot < 0 ? name : name.slice(0, dot),
    extension: dot < 0 ? '' : name.slice(dot),
  };
}

/** Returns the name for a rotated file: `name-2006-01-02T15-04-05.000.ext`. */
function backupPath(path: string, timeMillis: number, localTime: boolean): string {
  const { directory, stem, extension } = splitPath(path);
  const shift = localTime ? new Date(timeMillis).getTimezoneOffset() * MINUTE : 0;
  const time = new Date(timeMillis - shift).toISOString().slice(0, 23).replaceAll(':', '-');
  return join(directory, `${stem}-${time}${extension}`);
}

/**
 * Reads the rotation time from a file name. Returns undefined if the file is not a rotated file of
 * this log.
 */
function backupTime(
  name: string,
  stem: string,
  extension: string,
  localTime: boolean,
): number | undefined {
  const plain = name.endsWith('.gz') ? name.slice(0, -'.gz'.length) : name;
  if (!plain.startsWith(`${stem}-`) || !plain.endsWith(extension)) return undefined;
  const text = plain.slice(stem.length + 1, plain.length - extension.length);
  const match = /^(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d\.\d{3})$/.exec(text);
  if (match === null) return undefined;
  return Date.parse(`${match[1]}:${match[2]}:${match[3]}${localTime ? '' : 'Z'}`);
}

/**
 * Replaces a file with a gzip file. The chunks are compressed separately; a gzip file may consist
 * of several parts.
 */
async function compressFile(fs: Fs, path: string): Promise<void> {
  const source = await fs.open(path, { read: true });
  const target = await fs.open(`${path}.gz`, { write: true, create: true, truncate: true });
  try {
    let written = 0;
    const size = await source.size();
    for (let position = 0; position < size; position += COMPRESS_CHUNK_BYTES) {
      const chunk = await promisify(gzip)(await source.read(position, COMPRESS_CHUNK_BYTES));
      await target.write([chunk], written);
      written += chunk.length;
    }
  } finally {
    await source.close();
    await target.close();
  }
  await fs.remove(path);
}
