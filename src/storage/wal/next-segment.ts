import { join } from 'node:path';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';

export interface PreparedSegment {
  readonly file: FileHandle;
  /** Path of the file, still with its temporary name. */
  readonly path: string;
}

export interface NextSegmentOptions {
  readonly segmentBytes: number;
  readonly durableWrites: boolean;
}

/**
 * Keeps one empty segment ready, so that switching to a new segment does not wait for its creation.
 * The file name alternates between `0.tmp` and `1.tmp`.
 *
 * The file is extended without allocating disk blocks. Filling it with zeros would write every byte
 * of the log twice and would not make small appends faster. The disadvantage is that a full disk is
 * noticed at a later write instead of here.
 */
export class NextSegment {
  readonly #fs: Fs;
  readonly #directory: string;
  readonly #options: NextSegmentOptions;
  #count = 0;
  #pending: Promise<PreparedSegment> | undefined;

  constructor(fs: Fs, directory: string, options: NextSegmentOptions) {
    this.#fs = fs;
    this.#directory = directory;
    this.#options = options;
  }

  /**
   * Starts creating a segment unless one is already prepared. If the creation fails, {@link take}
   * throws the error.
   */
  prepare(): void {
    this.#pending ??= this.#make();
    this.#pending.catch(() => {});
  }

  /** Returns the prepared segment. The caller renames and closes it. */
  async take(): Promise<PreparedSegment> {
    const pending = this.#pending ?? this.#make();
    this.#pending = undefined;
    return pending;
  }

  /** Removes the prepared segment if it has not been taken. */
  async discard(): Promise<void> {
    const pending = this.#pending;
    this.#pending = undefined;
    const prepared = await pending?.catch(() => undefined);
    if (prepared === undefined) return;
    await prepared.file.close();
    await this.#fs.remove(prepared.path);
  }

  /**
   * Creates the file. An existing file is truncated first: a crash before the rename of a new
   * segment leaves a `.tmp` file that already contains records.
   */
  async #make(): Promise<PreparedSegment> {
    const path = join(this.#directory, `${this.#count++ % 2}.tmp`);
    const file = await this.#fs.open(path, {
      write: true,
      create: true,
      truncate: true,
      durableWrites: this.#options.durableWrites,
    });
    try {
      await file.truncate(this.#options.segmentBytes);
    } catch (error) {
      await file.close();
      throw error;
    }
    return { file, path };
  }
}
