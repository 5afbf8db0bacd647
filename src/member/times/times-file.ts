import type { Logger } from '../../base/logger.js';
import { isErrno } from '../../base/platform/errno.js';
import { failureText } from '../../base/platform/files/file-error-text.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { readWhole } from '../../base/platform/files/whole-file.js';
import { encodeSpans, RevisionTimes, SPAN_BYTES } from '../../storage/revision-times.js';

/** Number of spans that are encoded in one turn of the event loop. */
const CHUNK_SPANS = 2048;
/** The file is written anew when it has this many spans more than twice those of the record. */
const SPARE_SPANS = 4096;

export interface TimesFileOptions {
  readonly fs: Fs;
  readonly logger: Logger;
  readonly path: string;
}

/**
 * Keeps a record of times in a file. No request waits for it, and it is never synced: what a crash
 * or a failing disk loses is unknown afterwards, which harms no key.
 */
export class TimesFile {
  readonly times: RevisionTimes;
  readonly #options: TimesFileOptions;
  #file: FileHandle | undefined;
  #bytes: number;
  /** The spans after this revision are still to be written. */
  #savedUpTo = Number.POSITIVE_INFINITY;
  #saving: Promise<void> | undefined;
  #isFailing = false;

  private constructor(options: TimesFileOptions, content: Buffer) {
    this.#options = options;
    this.times = RevisionTimes.decode(content);
    this.#bytes = content.length - (content.length % SPAN_BYTES);
  }

  /** @param isNew whether the member begins a new log, so that an old file is of other revisions */
  static async open(options: TimesFileOptions, isNew: boolean): Promise<TimesFile> {
    const { fs, logger, path } = options;
    let content: Buffer = Buffer.alloc(0);
    try {
      if (isNew) await fs.remove(path);
      else content = await readWhole(fs, path);
    } catch (error) {
      if (!isErrno(error, 'ENOENT')) {
        logger.warn('failed to read the times of revisions', { path, error: failureText(error) });
      }
    }
    return new TimesFile(options, content);
  }

  /** Starts to write the spans that have this revision or later ones. */
  save(revision: number): void {
    this.#savedUpTo = Math.min(this.#savedUpTo, revision - 1);
    this.#saving ??= this.#saveAll();
  }

  async close(): Promise<void> {
    await this.#saving;
    await this.#closeFile();
  }

  async #saveAll(): Promise<void> {
    const { logger, path } = this.#options;
    try {
      while (this.#savedUpTo !== Number.POSITIVE_INFINITY) {
        const isLong = this.#bytes / SPAN_BYTES > 2 * this.times.size + SPARE_SPANS;
        await (isLong || this.#isFailing || this.#bytes === 0 ? this.#rewrite() : this.#append());
        this.#isFailing = false;
      }
    } catch (error) {
      if (!this.#isFailing) {
        logger.warn('failed to write the times of revisions', { path, error: failureText(error) });
      }
      this.#isFailing = true;
    } finally {
      this.#saving = undefined;
    }
  }

  async #rewrite(): Promise<void> {
    const { fs, path } = this.#options;
    await this.#closeFile();
    this.#file = await fs.open(`${path}.new`, { write: true, create: true, truncate: true });
    [this.#bytes, this.#savedUpTo] = [0, 0];
    await this.#append();
    await this.#closeFile();
    await fs.rename(`${path}.new`, path);
  }

  async #append(): Promise<void> {
    const { fs, path } = this.#options;
    this.#file ??= await fs.open(path, { write: true, create: true });
    for (let hasMore = true; hasMore; ) {
      const spans = this.times.after(this.#savedUpTo, CHUNK_SPANS);
      hasMore = spans.length === CHUNK_SPANS;
      this.#savedUpTo = hasMore ? (spans.at(-1)?.last ?? 0) : Number.POSITIVE_INFINITY;
      await this.#file.write([encodeSpans(spans)], this.#bytes);
      this.#bytes += spans.length * SPAN_BYTES;
    }
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}
