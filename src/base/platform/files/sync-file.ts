import { close, closeSync, openSync, readSync } from 'node:fs';
import { promisify } from 'node:util';

/**
 * A file that is read synchronously. It is meant for files that are also memory-mapped. For those,
 * an asynchronous read through the thread pool would cost more than it saves. The methods throw
 * ErrnoException.
 */
export class SyncFile {
  /** For messages. Whoever renames the file updates it. */
  path: string;
  readonly #descriptor: number;

  private constructor(path: string, descriptor: number) {
    this.path = path;
    this.#descriptor = descriptor;
  }

  static open(path: string): SyncFile {
    return new SyncFile(path, openSync(path, 'r'));
  }

  /** Like FileHandle.read: the result is shorter than `length` only at the end of the file. */
  read(position: number, length: number): Buffer {
    return this.readInto(Buffer.allocUnsafeSlow(length), position);
  }

  /** Reads into a buffer and returns the part that was filled. */
  readInto(bytes: Buffer, position: number): Buffer {
    return readFully(this.#descriptor, bytes, position);
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  /**
   * Closes the file on another thread. The last close of a removed file frees its blocks and its
   * cached pages, which takes about half a second for each gigabyte.
   */
  closeInBackground(): Promise<void> {
    return promisify(close)(this.#descriptor);
  }
}

/** Fills a buffer, unless the file ends first, and returns the part that was filled. */
export function readFully(descriptor: number, bytes: Buffer, position: number): Buffer {
  let got = 0;
  while (got < bytes.length) {
    const count = readSync(descriptor, bytes, got, bytes.length - got, position + got);
    if (count === 0) break;
    got += count;
  }
  return got === bytes.length ? bytes : bytes.subarray(0, got);
}
