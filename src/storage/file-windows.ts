import type { FileHandle } from '../base/platform/files/fs.js';

/** Maximum number of windows kept in memory. */
const MAX_WINDOWS = 32;
/** A window is not overwritten until at least this many other windows have been read. */
export const KEPT_WINDOWS = 16;

/** A window that is being read. */
interface ComingWindow {
  readonly number: number;
  readonly reading: Promise<Buffer>;
}

export interface FileWindowsOptions {
  /** Read the next window ahead once two neighbouring windows have been read. Default false. */
  readonly readsAhead?: boolean;
  /**
   * Reuse the memory of evicted windows, which saves a lot of garbage collection in a scan of a
   * whole file. Views are then valid until {@link KEPT_WINDOWS} other windows have been read.
   * Default false.
   */
  readonly reuses?: boolean;
}

/**
 * Reads short ranges of a file through a bounded cache of larger windows, because neighbouring
 * ranges are usually read together.
 */
export class FileWindows {
  readonly #file: Pick<FileHandle, 'read'>;
  readonly #windowBytes: number;
  /** The cached windows, keyed by number, least recently used first. */
  readonly #windows = new Map<number, Buffer>();
  readonly #readsAhead: boolean;
  readonly #reuses: boolean;
  /** Memory of evicted windows. */
  readonly #free: Buffer[] = [];
  /** The last window that was read ahead. At most one such read is in progress. */
  #coming: ComingWindow | undefined;
  #isComing = false;
  #last = -1;

  /**
   * @param windowBytes length of a window; a range must not cross the boundary between two windows
   */
  constructor(
    file: Pick<FileHandle, 'read'>,
    windowBytes: number,
    options: FileWindowsOptions = {},
  ) {
    this.#readsAhead = options.readsAhead === true;
    this.#reuses = options.reuses === true;
    this.#file = file;
    this.#windowBytes = windowBytes;
  }

  /**
   * Returns a view that stays valid, unless windows are reused. It is shorter than `length` only at
   * the end of the file.
   */
  async read(offset: number, length: number): Promise<Buffer> {
    const number = Math.floor(offset / this.#windowBytes);
    let window = this.#windows.get(number);
    if (window === undefined) {
      window = await this.#load(number);
      this.#dropOldWindows();
    } else {
      this.#windows.delete(number);
    }
    this.#windows.set(number, window);
    this.#last = number;
    const at = offset - number * this.#windowBytes;
    return window.subarray(at, at + length);
  }

  /** Like {@link read}, but returns undefined if the window is not in memory. */
  peek(offset: number, length: number): Buffer | undefined {
    const number = Math.floor(offset / this.#windowBytes);
    const window = this.#windows.get(number);
    if (window === undefined) return undefined;
    if (number !== this.#last) {
      this.#windows.delete(number);
      this.#windows.set(number, window);
      this.#last = number;
    }
    const at = offset - number * this.#windowBytes;
    return window.subarray(at, at + length);
  }

  /** Resolves when no read-ahead is in progress, so that the file can be closed. */
  async settled(): Promise<void> {
    await this.#coming?.reading.catch(() => {});
  }

  async #load(number: number): Promise<Buffer> {
    const coming = this.#coming;
    const wasAhead = coming?.number === number;
    const window = await (wasAhead ? coming.reading : this.#fetch(number));
    // Forget the window that was read ahead: its memory may be reused later, so it must not be
    // returned a second time.
    if (wasAhead && this.#coming === coming) this.#coming = undefined;
    const isInOrder = this.#windows.has(number - 1) && !this.#windows.has(number + 1);
    const isWhole = window.length === this.#windowBytes;
    if (this.#readsAhead && isInOrder && isWhole && !this.#isComing) this.#readAhead(number + 1);
    return window;
  }

  #readAhead(number: number): void {
    const reading = this.#fetch(number);
    this.#coming = { number, reading };
    this.#isComing = true;
    const done = () => {
      this.#isComing = false;
    };
    // An error is reported by the next `read` of that window.
    reading.then(done, done);
  }

  #fetch(number: number): Promise<Buffer> {
    return this.#file.read(number * this.#windowBytes, this.#windowBytes, this.#free.pop());
  }

  #dropOldWindows(): void {
    for (const [number, window] of this.#windows) {
      if (this.#windows.size < MAX_WINDOWS) return;
      this.#windows.delete(number);
      if (this.#reuses && window.length === this.#windowBytes) this.#free.push(window);
    }
  }
}
