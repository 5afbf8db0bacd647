/*
 * Finds the plain text that every match of a regular expression must contain, so that a search can rule
 * out most values by their bytes. It may overlook such a text, but never returns one that a match lacks.
 */

/** An escape, a class, a counted repetition, or one character. */
const TOKEN = /\\.|\[(?:\\.|[^\]\\])*\]|\{\d+(?:,\d*)?\}|./gsu;
const QUANTIFIER = /^(?:[*+?]|\{\d.*)$/;
/** Begins an escape that may be longer than its token, such as `\x41`, `\p{L}` or `\12`. */
const LONG_ESCAPE = /^\\[cxukpP\d]$/;
/** A token that stands for one printable ASCII character. */
const PLAIN = /^(?:[^\\^$.[\]{}]|\\[^A-Za-z\d])$/;
const PRINTABLE = /^[ -~]+$/;
/** With the flags `iu`, these letters also match the Kelvin sign and the long s. */
const FOLDED_LETTER = /^[ks]$/i;

/**
 * Returns a list of ASCII texts for each alternative of a pattern. A match contains all texts of one
 * list, in any case if the pattern ignores it. Groups add nothing, so a list may be empty.
 */
export function requiredLiterals({ source, ignoreCase, unicode }: RegExp): string[][] {
  const alternatives: string[][] = [];
  let [literals, run, depth] = [[] as string[], '', 0];
  const isPlain = (token: string): boolean =>
    PLAIN.test(token) &&
    PRINTABLE.test(token) &&
    !(ignoreCase && unicode && FOLDED_LETTER.test(token));
  for (const token of [...(source.match(TOKEN) ?? []), '|']) {
    if (token === '(') depth++;
    else if (token === ')') depth--;
    else if (depth > 0) continue;
    else if (LONG_ESCAPE.test(token)) return [[]];
    else if (QUANTIFIER.test(token)) run = run.slice(0, -1);
    else if (token !== '|' && isPlain(token)) {
      run += token.slice(-1);
      continue;
    }
    if (run !== '') literals.push(run);
    run = '';
    if (token !== '|') continue;
    alternatives.push(literals);
    literals = [];
  }
  return alternatives;
}
