/**
 * Thrown if data cannot be decoded. `offset` is the byte position of the error within the buffer,
 * or within the file if `file` is set.
 */
export class DecodeError extends Error {
  readonly reason: string;
  readonly offset: number;
  readonly file: string | undefined;

  constructor(reason: string, offset: number, file?: string) {
    super(`${reason} at offset ${offset}${file === undefined ? '' : ` of ${file}`}`);
    this.name = 'DecodeError';
    this.reason = reason;
    this.offset = offset;
    this.file = file;
  }
}
