import type { Logger } from '../../base/logger.js';
import { isErrno } from '../../base/platform/errno.js';
import { failureText } from '../../base/platform/files/file-error-text.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { readWhole } from '../../base/platform/files/whole-file.js';
import type { TimeSpan } from '../../base/time-span.js';
import { encodeSpans, RevisionTimes, SPAN_BYTES } from '../../storage/revision-times.js';

/** Number of spans that are encoded in one turn of the event loop. */
const CHUNK_SPANS = 2048;
/** Number of outdated spans that any file may have, so that a small one is rarely rewritten. */
const SPARE_SPANS = 4096;

export interface TimesFileOptions {
  readonly fs: Fs;
  readonly logger: Logger;
  readonly path: string;
}

/**
 * Stores when a member's revisions were made. The file is a list of spans, each of which says
 * "revisions 10 to 14 were made between these two times". New and corrected spans are appended.
 * When the file is read, each span replaces all that came before it from its first revision on.
 *
 * Writing happens in the background and without a sync, so that no request waits for it. A crash or
 * a failing disk can therefore lose the times of some revisions, but never a key.
 */
export class TimesFile {
  /** The spans in memory. The caller changes them, and then calls {@link save}. */
  readonly times: RevisionTimes;
  readonly #options: TimesFileOptions;
  #file: FileHandle | undefined;
  /** Includes outdated spans, but not one that a crash has cut off: that one is overwritten. */
  #spansInFile: number;
  /** The first revision whose span is waiting to be written, if any is. */
  #firstUnsaved: number | undefined;
  /** The background task, while it runs. Never rejects. */
  #saving: Promise<void> | undefined;
  #hasLastWriteFailed = false;

  private constructor(options: TimesFileOptions, content: Buffer) {
    this.#options = options;
    this.times = RevisionTimes.decode(content);
    this.#spansInFile = Math.floor(content.length / SPAN_BYTES);
  }

  /** @param isNew whether the member starts with a new WAL, to which an old file does not belong */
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
    this.#firstUnsaved = Math.min(this.#firstUnsaved ?? revision, revision);
    this.#saving ??= this.#saveAll();
  }

  async close(): Promise<void> {
    await this.#saving;
    await this.#closeFile();
  }

  /** Writes until nothing is waiting. After a failure, the next {@link save} tries again. */
  async #saveAll(): Promise<void> {
    const { logger, path } = this.#options;
    try {
      while (this.#firstUnsaved !== undefined) {
        await (this.#needsRewrite() ? this.#rewrite() : this.#append());
        this.#hasLastWriteFailed = false;
      }
    } catch (error) {
      if (!this.#hasLastWriteFailed) {
        logger.warn('failed to write the times of revisions', { path, error: failureText(error) });
      }
      this.#hasLastWriteFailed = true;
    } finally {
      this.#saving = undefined;
    }
  }

  #needsRewrite(): boolean {
    // The content of the file is unknown after a failed write. It may be unknown with a count of
    // zero too, because a file that could not be read or removed at the start counts as empty.
    const mayHaveOtherContent = this.#hasLastWriteFailed || this.#spansInFile === 0;
    const isMostlyOutdated = this.#spansInFile > 2 * this.times.size + SPARE_SPANS;
    return mayHaveOtherContent || isMostlyOutdated;
  }

  /** Writes the spans of all revisions to a new file, which then replaces the old one. */
  async #rewrite(): Promise<void> {
    const { fs, path } = this.#options;
    await this.#closeFile();
    this.#file = await fs.open(`${path}.new`, { write: true, create: true, truncate: true });
    this.#spansInFile = 0;
    this.#firstUnsaved = 1;
    await this.#append();
    await this.#closeFile();
    await fs.rename(`${path}.new`, path);
  }

  async #append(): Promise<void> {
    const { fs, path } = this.#options;
    this.#file ??= await fs.open(path, { write: true, create: true });
    for (const spans of this.#takeUnsavedChunks()) {
      await this.#file.write([encodeSpans(spans)], this.#spansInFile * SPAN_BYTES);
      this.#spansInFile += spans.length;
    }
  }

  /** Marks each chunk as saved before it is written, so that a `save` meanwhile is not undone. */
  *#takeUnsavedChunks(): Generator<TimeSpan[]> {
    while (this.#firstUnsaved !== undefined) {
      const spans = this.times.after(this.#firstUnsaved - 1, CHUNK_SPANS);
      const endOfFullChunk = spans[CHUNK_SPANS - 1]?.last;
      const isLastChunk = endOfFullChunk === undefined;
      this.#firstUnsaved = isLastChunk ? undefined : endOfFullChunk + 1;
      yield spans;
      if (isLastChunk) return;
    }
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}
