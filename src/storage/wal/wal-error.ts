/** The reasons why a WAL cannot be read or written. */
export type WalFault =
  | 'file-exists'
  | 'file-not-found'
  | 'sequence-gap'
  | 'snapshot-not-found'
  | 'snapshot-mismatch'
  | 'snapshot-without-conf-state'
  | 'metadata-conflict'
  | 'crc-mismatch'
  | 'unexpected-eof'
  | 'slice-out-of-range'
  | 'unexpected-block-type'
  | 'undecodable'
  | 'lost-entries'
  | 'write-failed'
  | 'closed';

export interface WalErrorDetails {
  /** Name of the segment or path of the directory. */
  readonly file?: string | undefined;
  /** Offset in the segment after the last valid record. */
  readonly offset?: number | undefined;
  readonly cause?: unknown;
}

/**
 * Thrown if a WAL cannot be read or can no longer be written. If etcd has an error text for the
 * fault, `message` is that text.
 */
export class WalError extends Error {
  override readonly name = 'WalError';
  readonly fault: WalFault;
  readonly file: string | undefined;
  readonly offset: number | undefined;

  constructor(fault: WalFault, message: string, details: WalErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.fault = fault;
    this.file = details.file;
    this.offset = details.offset;
  }
}

/** Whether `error` is a WalError with the given fault. */
export function isWalFault(error: unknown, fault: WalFault): boolean {
  return error instanceof WalError && error.fault === fault;
}
