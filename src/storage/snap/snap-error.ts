/** The reasons why a snapshot of a member cannot be used. */
export type SnapFault =
  | 'empty'
  | 'crc-mismatch'
  | 'undecodable'
  | 'none-available'
  | 'database-not-found'
  | 'bad-v2-store';

/** Thrown if a snapshot cannot be used. `message` is etcd's text if etcd has one for the fault. */
export class SnapError extends Error {
  override readonly name = 'SnapError';
  readonly fault: SnapFault;
  /** Path of the file or directory, if known. */
  readonly file: string | undefined;

  constructor(fault: SnapFault, message: string, file?: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.fault = fault;
    this.file = file;
  }
}
