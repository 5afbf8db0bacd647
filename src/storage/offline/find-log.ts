import { basename, dirname, join, resolve } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import { withOpenFile } from '../../base/platform/files/whole-file.js';
import { RecordType } from '../wal/record-types.js';
import { parseSegmentName } from '../wal/segment-name.js';
import { SegmentWindow } from '../wal/segment-window.js';
import { snapDirectoryOf, walDirectoryOf } from './log-directory.js';

/*
 * Users name a write-ahead log in several ways: by the data directory, by the WAL directory, or by
 * single files of the log (its segments). This file turns each of these into an ordered list of
 * files, and finds the data directory that they belong to.
 */

/** Before a member repairs a segment, it keeps a copy of it with this ending. */
const BROKEN = /\.broken$/;

export interface LogFile {
  readonly name: string;
  readonly path: string;
  /** The numbers in the name of a segment; undefined if the file has another name. */
  readonly sequence: number | undefined;
  readonly index: number | undefined;
}

/** The files of one log. */
export interface LogFiles {
  readonly directory: string;
  /** In the order in which they were written. Never empty. */
  readonly files: readonly LogFile[];
  /** The member's data directory, if the files are in it. */
  readonly dataDirectory: string | undefined;
  /** Whether these are all files of the directory. False if the user named single files. */
  readonly isWhole: boolean;
  /** Paths of the `.broken` files in the directory. They are read only if they are named. */
  readonly brokenCopies: readonly string[];
}

/** There is no log at the path. */
export class NoLogError extends Error {
  override readonly name = 'NoLogError';
  /** Whether the path is a file, and not a directory without segments. */
  readonly isFile: boolean;

  constructor(message: string, isFile = false) {
    super(message);
    this.isFile = isFile;
  }
}

/**
 * Finds the files of a log.
 * @param location a data directory, its `member` directory, a WAL directory, or files of one log
 * @throws NoLogError, ErrnoException
 */
export async function findLog(fs: Fs, location: string | readonly string[]): Promise<LogFiles> {
  const paths = typeof location === 'string' ? [location] : [...new Set(location)];
  const [first = ''] = paths;
  if (paths.length === 1 && (await fs.stat(first))?.isDirectory !== false) {
    return inDirectory(fs, first);
  }
  const files: LogFile[] = [];
  for (const path of paths) {
    await requireSegment(fs, path);
    files.push(fileAt(path));
  }
  if (files.every(({ sequence }) => sequence !== undefined)) {
    files.sort((a, b) => (a.sequence ?? 0) - (b.sequence ?? 0));
  }
  const directory = dirname(first);
  const dataDirectory = await dataDirectoryOf(fs, directory);
  return { directory, files, dataDirectory, isWhole: false, brokenCopies: [] };
}

/** Whether a path is a file of a log, by its name or by its first record. */
export async function isLogFile(fs: Fs, path: string): Promise<boolean> {
  const stat = await fs.stat(path);
  if (stat?.isDirectory !== false) return false;
  if (/\.wal(\.broken)?$/.test(path)) return true;
  // Opening a pipe would wait for its writer.
  if (stat.size === 0) return false;
  return withOpenFile(fs, path, { read: true }, async (file) => {
    const frame = await SegmentWindow.forHead(file, stat.size).read(0);
    return frame.kind === 'record' && frame.type === RecordType.Crc;
  });
}

/** Whether a path is a directory that has the segments themselves, and is no data directory. */
export async function isLogDirectory(fs: Fs, path: string): Promise<boolean> {
  if ((await fs.stat(path))?.isDirectory !== true) return false;
  const names = await fs.readDirectory(path);
  return !names.includes('member') && names.some((name) => parseSegmentName(name) !== undefined);
}

async function requireSegment(fs: Fs, path: string): Promise<void> {
  if (await isLogFile(fs, path)) return;
  const stat = await fs.stat(path);
  if (stat === undefined) throw new NoLogError(`"${path}" does not exist`);
  if (stat.isDirectory) throw new NoLogError(`"${path}" is a directory: name it alone`);
  throw new NoLogError(`"${path}" is not a WAL file`, true);
}

async function inDirectory(fs: Fs, path: string): Promise<LogFiles> {
  let brokenCopies: string[] = [];
  for (const directory of [walDirectoryOf(path), join(path, 'wal'), path]) {
    if (directory !== path && (await fs.stat(directory))?.isDirectory !== true) continue;
    const names = await fs.readDirectory(directory);
    const copies = names.filter((name) => BROKEN.test(name)).map((name) => join(directory, name));
    const files = names
      .filter((name) => parseSegmentName(name) !== undefined)
      .map((name) => fileAt(join(directory, name)));
    if (files.length > 0) {
      const dataDirectory = await dataDirectoryOf(fs, directory);
      return { directory, files, dataDirectory, isWhole: true, brokenCopies: copies };
    }
    brokenCopies = [...brokenCopies, ...copies];
  }
  const advice = await adviceWithoutLog(fs, path, brokenCopies);
  throw new NoLogError(`there is no write-ahead log in "${path}"${advice}`);
}

/** Returns the end of the message for a directory without a log: what the user can name instead. */
async function adviceWithoutLog(fs: Fs, path: string, [copy]: readonly string[]): Promise<string> {
  if (copy !== undefined) return `, but "${copy}" can be named`;
  const isDataDirectory = (await fs.stat(snapDirectoryOf(path))) !== undefined;
  return isDataDirectory ? '; if the member runs with --wal-dir, name that directory' : '';
}

export function fileAt(path: string): LogFile {
  const name = basename(path);
  const segment = parseSegmentName(name.replace(BROKEN, ''));
  return { name, path, sequence: segment?.sequence, index: segment?.index };
}

/** Returns the data directory if the log is in its usual place there, `member/wal`. */
async function dataDirectoryOf(fs: Fs, walDirectory: string): Promise<string | undefined> {
  const dataDirectory = join(walDirectory, '..', '..');
  if (resolve(walDirectoryOf(dataDirectory)) !== resolve(walDirectory)) return undefined;
  return (await fs.stat(snapDirectoryOf(dataDirectory))) === undefined ? undefined : dataDirectory;
}
