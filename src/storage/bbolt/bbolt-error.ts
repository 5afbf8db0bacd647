/** A position in a file, for error messages. */
export interface BboltSite {
  /** Path of the file. */
  readonly file: string;
  /** Offset in bytes from the start of the file. */
  readonly offset: number;
}

/** Thrown if a bbolt file is damaged or has an unsupported format. */
export class BboltError extends Error implements BboltSite {
  override readonly name = 'BboltError';
  readonly file: string;
  readonly offset: number;
  /** What is wrong, without the file name and the offset. */
  readonly reason: string;

  constructor({ file, offset }: BboltSite, reason: string) {
    super(`${file}: ${reason} (offset ${offset})`);
    this.file = file;
    this.offset = offset;
    this.reason = reason;
  }
}
