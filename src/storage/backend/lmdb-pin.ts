import { futimesSync } from 'node:fs';
import { type FileHandle, open, readdir, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { newPinId, PINS_SUFFIX, type PinFile, parsePinFiles } from './pin-files.js';

/** Least time between two signs of progress, in ms. */
const TOUCH_MILLIS = 500;

/**
 * Asks the server of an LMDB file to keep the pages of the newest commit and of all later ones.
 * Returns undefined if no server takes such requests, or if this process cannot make one.
 *
 * A tool must not begin a read transaction itself. Whenever lmdb-js opens a file, even for reading,
 * it writes the number of the newest commit that it has seen to the shared reader table, without a
 * lock. If the server has committed in between, its next transaction builds on an older commit.
 */
export async function pinLmdbFile(fs: Fs, path: string): Promise<LmdbPin | undefined> {
  // LMDB can open only real files.
  if (fs !== nodeFs) return undefined;
  try {
    const directory = (await realpath(path)) + PINS_SUFFIX;
    const id = newPinId();
    return new LmdbPin(directory, id, await open(join(directory, id), 'wx', 0o600));
  } catch (error) {
    if (isSystemError(error)) return undefined;
    throw error;
  }
}

/** A tool's side of a pin. `foreign-readers.ts` is the server's side. */
export class LmdbPin {
  readonly #directory: string;
  readonly #id: string;
  #file: FileHandle | undefined;
  #touchedMillis = performance.now();

  constructor(directory: string, id: string, file: FileHandle) {
    this.#directory = directory;
    this.#id = id;
    this.#file = file;
  }

  /**
   * Whether the pages of the commit `read` were intact up to the time when `newest` was the newest
   * commit.
   */
  async hasKept(read: number, newest: number): Promise<boolean> {
    // LMDB keeps the commit before the newest one, and the commit before that of each reader. So the
    // server may find the request one commit late.
    if (newest <= read + 1) return true;
    const held = (await this.#find())?.transaction;
    return held !== undefined && held <= read + 1;
  }

  /** Tells the server that the file is still being read. */
  touch(): void {
    if (this.#file === undefined || performance.now() - this.#touchedMillis < TOUCH_MILLIS) return;
    this.#touchedMillis = performance.now();
    const now = new Date();
    futimesSync(this.#file.fd, now, now);
  }

  async release(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
    // The server cannot rename the request once it is removed.
    await rm(join(this.#directory, this.#id), { force: true });
    const granted = await this.#find();
    if (granted !== undefined) await rm(join(this.#directory, granted.name), { force: true });
  }

  async #find(): Promise<PinFile | undefined> {
    try {
      return parsePinFiles(await readdir(this.#directory)).find(({ id }) => id === this.#id);
    } catch (error) {
      if (isErrno(error, 'ENOENT')) return undefined;
      throw error;
    }
  }
}
