import { Chalk, type ChalkInstance } from 'chalk';

export type Colours = ChalkInstance;

/** Leaves every text as it is. */
export const NO_COLOURS: Colours = new Chalk({ level: 0 });

/** The 16 colours that every terminal has. */
export const BASIC_COLOURS: Colours = new Chalk({ level: 1 });

/**
 * Returns the colours for an output: none unless it is a terminal that can show them, and the user
 * has not turned them off (https://no-color.org). Colours do not make a text safe: escape the
 * control characters of users' text first.
 */
export function coloursFor(
  isTerminal: boolean | undefined,
  { NO_COLOR = '', TERM }: Readonly<Record<string, string | undefined>>,
): Colours {
  return isTerminal === true && NO_COLOR === '' && TERM !== 'dumb' ? BASIC_COLOURS : NO_COLOURS;
}
