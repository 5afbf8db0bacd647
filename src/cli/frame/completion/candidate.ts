/**
 * A possible completion of the word at the cursor. If it ends with a slash, it may be incomplete.
 */
export interface Candidate {
  readonly text: string;
  readonly description?: string;
}

/** The possible completions of the word at the cursor. */
export interface Completions {
  /** The text that precedes the candidate in the current word: `--order=` in `--order=ASC`. */
  readonly lead: string;
  readonly candidates: readonly Candidate[];
  /** Whether the word is the name of a file, which the shell completes itself. */
  readonly isFile: boolean;
}
