import { tmpdir } from 'node:os';
import { basename, dirname, resolve, sep } from 'node:path';
import { humanizeBytes } from '../../go-format.js';
import { isErrno } from '../errno.js';
import type { DiskSpace, FileHandle, Fs, Space } from './fs.js';
import { NoRoomError } from './no-room.js';

/*
 * Keeps temporary files and backups from filling a disk. It may be etcd's disk too, and etcd exits
 * if it gets no block. A file in a `temporaryDirectory` is guarded as soon as it is opened, and a
 * `WholeFile` if it has `leavesRoom`. A tmpfs may be larger than the memory that is left, and filling
 * it has the kernel kill a program, perhaps etcd. So there the memory counts as one more disk.
 */

/** For etcd's next WAL file of 64 MB, and for its database, which grows in steps of 16 MiB. */
const RESERVE_BYTES = 100_000_000;
/** The reserve is at most this share of a volume, so that a small one stays usable. */
const RESERVE_SHARE = 1 / 4;
/**
 * So much of the reserve may be used, so that small jobs still run on a disk that others have filled.
 * It counts for all files together, or a follower's small files would fill the disk one by one.
 */
const SMALL_JOB_BYTES = 4_000_000;
/** Others write too, so the free space is read again after this many bytes. */
const CHECK_BYTES = 1024 * 1024;

const takenFromReserve = new WeakMap<Fs, number>();
const guardedDirectories = new Set<string>();

/** Guards the files that are opened below a directory. Returns a function that ends this. */
export function guardDirectory(path: string): () => void {
  const directory = resolve(path);
  guardedDirectories.add(directory);
  return () => void guardedDirectories.delete(directory);
}

export function isInGuardedDirectory(path: string): boolean {
  return guardedDirectoryOf(path) !== undefined;
}

/** What a file lacks: room on its disk, or the memory that holds the files of a tmpfs. */
export type Shortage = 'disk' | 'memory';

/** Returns undefined if a guarded file of this size fits, or if the system does not tell. */
export async function shortageFor(
  fs: Fs,
  directory: string,
  bytes: number,
): Promise<Shortage | undefined> {
  const space = tightest(await fs.diskSpace?.(directory));
  return space === undefined || bytes <= usableBytes(fs, space) ? undefined : space.kind;
}

/**
 * Refuses a file of a known size before any of it is written.
 * @throws NoRoomError
 */
export async function requireRoom(fs: Fs, path: string, bytes: number): Promise<void> {
  const space = tightest(await fs.diskSpace?.(dirname(path)));
  if (space !== undefined && bytes > usableBytes(fs, space))
    throw noRoom(path, space, `${humanizeBytes(bytes)} are needed, `);
}

/** Makes the writes of an open file fail with a {@link NoRoomError} before they fill its disk. */
export function guardFile(fs: Fs, file: FileHandle): FileHandle {
  const guard = new RoomGuard(fs, file.path);
  const write = file.write.bind(file);
  file.write = async (buffers, position) => {
    await guard.take(buffers.reduce((bytes, { length }) => bytes + length, 0));
    await write(buffers, position).catch(explainingFullDisk(file.path));
  };
  return file;
}

/** Returns a handler that gives the system's own refusal the same advice. */
export function explainingFullDisk(path: string): (error: unknown) => never {
  return (cause) => {
    throw isErrno(cause, 'ENOSPC') ? new NoRoomError(path, adviceFor(path), { cause }) : cause;
  };
}

/** Is asked before each write to one file. */
export class RoomGuard {
  readonly #fs: Fs;
  readonly #path: string;
  /** What may still be written without another look at the disk. */
  #grantedBytes = 0;

  constructor(fs: Fs, path: string) {
    this.#fs = fs;
    this.#path = path;
  }

  /** @throws NoRoomError */
  async take(bytes: number): Promise<void> {
    if (bytes <= this.#grantedBytes) this.#grantedBytes -= bytes;
    else this.#takeFrom(await this.#fs.diskSpace?.(dirname(this.#path)), bytes);
  }

  /** @throws NoRoomError */
  takeSync(bytes: number): void {
    if (bytes <= this.#grantedBytes) this.#grantedBytes -= bytes;
    else this.#takeFrom(this.#fs.diskSpaceSync?.(dirname(this.#path)), bytes);
  }

  #takeFrom(disk: DiskSpace | undefined, bytes: number): void {
    const fs = this.#fs;
    const space = tightest(disk);
    if (space !== undefined && bytes > usableBytes(fs, space)) throw noRoom(this.#path, space);
    const spare = space === undefined ? CHECK_BYTES : space.freeBytes - reserveOf(space) - bytes;
    this.#grantedBytes = Math.max(0, Math.min(spare, CHECK_BYTES));
    if (spare < 0) takenFromReserve.set(fs, takenBytes(fs) + Math.min(bytes, -spare));
  }
}

interface Limit extends Space {
  readonly kind: Shortage;
}

/** Returns the limit that a growing file meets first. */
function tightest(disk: DiskSpace | undefined): Limit | undefined {
  if (disk === undefined) return undefined;
  const spare = (space: Space): number => space.freeBytes - reserveOf(space);
  return (disk.memory ?? []).reduce<Limit>(
    (least, memory) => (spare(memory) < spare(least) ? { ...memory, kind: 'memory' } : least),
    { ...disk, kind: 'disk' },
  );
}

function reserveOf({ totalBytes }: Space): number {
  return Math.min(RESERVE_BYTES, Math.floor(totalBytes * RESERVE_SHARE));
}

function takenBytes(fs: Fs): number {
  return takenFromReserve.get(fs) ?? 0;
}

function usableBytes(fs: Fs, space: Space): number {
  const reserved = Math.min(space.freeBytes, reserveOf(space));
  const taken = takenBytes(fs);
  // Even a small job leaves half of what it found of the reserve.
  const allowed = Math.min(SMALL_JOB_BYTES, (reserved + taken) / 2);
  return space.freeBytes - reserved + Math.max(0, allowed - taken);
}

function noRoom(path: string, space: Limit, needed = ''): NoRoomError {
  const [free, reserve] = [space.freeBytes, reserveOf(space)].map(humanizeBytes);
  const left =
    space.kind === 'memory'
      ? `the directory keeps its files in memory, of which ${free} are available`
      : `${free} are free`;
  const sizes = `${needed}${left}, and ${reserve} are kept in reserve`;
  return new NoRoomError(path, ` (${sizes})${adviceFor(path, space.kind)}`);
}

/** Names TMPDIR if that has decided where the file is. A user's unfinished file has a hidden name. */
function adviceFor(path: string, kind: Shortage = 'disk'): string {
  const top = guardedDirectoryOf(path) ?? resolve(path);
  const isTemporary = dirname(top) === resolve(tmpdir()) && basename(top).startsWith('etcdkit-');
  const better = kind === 'memory' ? 'on a disk, such as /var/tmp' : 'with more room';
  return isTemporary ? `; set TMPDIR to a directory ${better}` : '';
}

function guardedDirectoryOf(path: string): string | undefined {
  return [...guardedDirectories].find((directory) => resolve(path).startsWith(directory + sep));
}
