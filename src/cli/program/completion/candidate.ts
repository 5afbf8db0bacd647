/**
 * A possible completion of the word at the cursor, when the user presses Tab. A text that ends with
 * a slash, such as `/app/`, may be only the start of a key, so the shell adds no space after it.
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
