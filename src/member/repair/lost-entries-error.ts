/** The member has evidence that its log lacks entries that it once had. */
export class LostEntriesError extends Error {
  override readonly name = 'LostEntriesError';
  /**
   * The peer URLs of the member that gave the evidence; empty if they are unknown. Undefined if the
   * member's own files are the evidence.
   */
  readonly witness: readonly string[] | undefined;

  constructor(
    message: string,
    options: ErrorOptions & { readonly witness?: readonly string[] | undefined } = {},
  ) {
    super(message, options);
    this.witness = options.witness;
  }
}
