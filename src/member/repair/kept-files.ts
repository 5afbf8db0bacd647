import { join } from 'node:path';
import { isErrno } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { REPAIRS } from './damaged-file.js';

const KEPT = /^damaged-\d{8}T\d{9}Z$/;
/** The files of this many recoveries are kept. */
const MAX_KEPT = 3;
const DIRECTORY_MODE = 0o700;

interface Directories {
  readonly data: string;
  readonly snap: string;
  readonly wal: string;
}

export function isKeptDirectoryName(name: string): boolean {
  return KEPT.test(name);
}

export function keptDirectoryName(wallMillis: number): string {
  return `damaged-${new Date(wallMillis).toISOString().replace(/[-:.]/g, '')}`;
}

/**
 * Moves a member's log and database into a directory that the tools read like a data directory. The
 * files on another file system stay there, in a directory of the same name. After a crash, another
 * call moves the rest.
 * @returns the directories that have got files
 */
export async function setFilesAside(
  fs: Fs,
  { data, snap, wal }: Directories,
  name: string,
): Promise<string[]> {
  const kept = new Set<string>();
  const sources = [
    // The operator may keep other files in the directory of the log.
    { from: wal, part: 'wal', isMoved: (file: string) => /\.wal(\.broken)?$/.test(file) },
    { from: snap, part: 'snap', isMoved: (file: string) => file !== REPAIRS && !KEPT.test(file) },
  ];
  for (const { from, part, isMoved } of sources) {
    const files = (await fs.readDirectory(from)).filter(isMoved);
    if (files.length === 0) continue;
    try {
      await move(fs, from, files, data, [name, 'member', part]);
      kept.add(join(data, name));
    } catch (error) {
      if (!isErrno(error, 'EXDEV', 'EACCES', 'EROFS')) throw error;
      await move(fs, from, files, from, [name]);
      kept.add(join(from, name));
    }
  }
  for (const directory of [data, wal, snap]) {
    const older = (await fs.readDirectory(directory)).filter(
      (old) => KEPT.test(old) && old !== name,
    );
    for (const old of older.slice(0, 1 - MAX_KEPT)) await fs.removeTree(join(directory, old));
  }
  return [...kept];
}

/** Removes the segments of a log. */
export async function removeLog(fs: Fs, directory: string): Promise<void> {
  for (const file of await fs.readDirectory(directory)) {
    if (file.endsWith('.wal')) await fs.remove(join(directory, file));
  }
}

async function move(
  fs: Fs,
  from: string,
  files: readonly string[],
  base: string,
  parts: readonly string[],
): Promise<void> {
  let target = base;
  for (const part of parts) {
    await fs.makeDirectory(join(target, part), { recursive: true, mode: DIRECTORY_MODE });
    await fs.syncDirectory(target);
    target = join(target, part);
  }
  for (const file of files) await fs.rename(join(from, file), join(target, file));
  await fs.syncDirectory(target);
  await fs.syncDirectory(from);
}
