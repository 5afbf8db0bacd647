import { humanizeBytes } from '../../base/go-format.js';
import { ToolError } from '../../base/tool-error.js';

/** Default size limit of a snapshot without a manifest. etcd advises databases of at most 8 GB. */
export const MAX_UNPACKED_BYTES = 64 * 1024 ** 3;
export const MAX_ARCHIVED_FILES = 100_000;

/** A file may be sound, but is not unpacked: its form or its size is not supported. */
export class UnpackRefusal extends Error {
  override readonly name = 'UnpackRefusal';
  /** What the user can do instead. */
  readonly hint: string;

  constructor(message: string, hint: string) {
    super(message);
    this.hint = hint;
  }

  /** Returns the error for the user, with the file's name in place of "it". */
  about(name: string): ToolError {
    const message = this.message.replace(/^it\b/, () => name);
    return new ToolError('invalid-input', message, { hint: this.hint, cause: this });
  }
}

export function tooLarge(maxBytes: number): UnpackRefusal {
  const message = `it is larger than the limit of ${humanizeBytes(maxBytes)} when unpacked`;
  return new UnpackRefusal(message, '--max-unpacked-bytes raises the limit');
}

/** Counts what is unpacked from one file, with all the archives in it. */
export class UnpackBudget {
  readonly maxBytes: number;
  #files = 0;
  #bytes = 0;

  constructor(maxBytes: number = MAX_UNPACKED_BYTES) {
    this.maxBytes = maxBytes;
  }

  /** @throws UnpackRefusal */
  addFiles(count: number): void {
    this.#files += count;
    if (this.#files <= MAX_ARCHIVED_FILES) return;
    const hint = 'unpack it, and name the part that is needed';
    throw new UnpackRefusal(`it has more than ${MAX_ARCHIVED_FILES} files`, hint);
  }

  /** @throws UnpackRefusal */
  addBytes(count: number): void {
    this.#bytes += count;
    if (this.#bytes > this.maxBytes) throw tooLarge(this.maxBytes);
  }
}
