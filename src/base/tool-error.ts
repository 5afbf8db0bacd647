/**
 * Why an operation ended:
 * - `invalid-argument`: the request makes no sense
 * - `invalid-input`: a file or key that the request names cannot be used
 * - `io`: a disk or bucket refused
 * - `interrupted`: a transfer was cut off
 * - `failed`: anything else, such as damage or a state that does not exist
 */
export type ToolErrorKind = 'invalid-argument' | 'invalid-input' | 'io' | 'interrupted' | 'failed';

export interface ToolErrorOptions {
  readonly cause?: unknown;
  readonly hint?: string | undefined;
}

/** An expected failure of an operation, with a message for users. */
export class ToolError extends Error {
  override readonly name: string = 'ToolError';
  readonly kind: ToolErrorKind;
  /** The likely cause, or what the user can try. */
  readonly hint: string | undefined;

  constructor(kind: ToolErrorKind, message: string, options: ToolErrorOptions = {}) {
    super(message, 'cause' in options ? { cause: options.cause } : {});
    this.kind = kind;
    this.hint = options.hint;
  }
}
