/** Maximum edit distance between a mistyped word and a suggested name. */
const MAX_DISTANCE = 2;

/**
 * Returns the names that a mistyped word may stand for: names that begin with the word or differ
 * from it by at most `MAX_DISTANCE` edits.
 */
export function suggestionsFor(word: string, names: readonly string[]): string[] {
  const lower = word.toLowerCase();
  return names.filter(
    (name) =>
      name.toLowerCase().startsWith(lower) ||
      editDistance(lower, name.toLowerCase()) <= MAX_DISTANCE,
  );
}

/** Computes the Levenshtein distance. */
export function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let line = 1; line <= from.length; line++) {
    const next = [line];
    for (let column = 1; column <= to.length; column++) {
      const substitution = (row[column - 1] ?? 0) + (from[line - 1] === to[column - 1] ? 0 : 1);
      next.push(Math.min(substitution, (row[column] ?? 0) + 1, (next[column - 1] ?? 0) + 1));
    }
    row = next;
  }
  return row[to.length] ?? 0;
}
