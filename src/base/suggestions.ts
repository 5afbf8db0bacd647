import leven from 'leven';

/** Maximum edit distance between a mistyped word and a suggested name. Swapped letters are two. */
const MAX_DISTANCE = 2;

/**
 * Returns the names that a mistyped word may stand for: names that begin with the word or differ
 * from it by at most `MAX_DISTANCE` edits.
 */
export function suggestionsFor(word: string, names: readonly string[]): string[] {
  const lower = word.toLowerCase();
  return names.filter(
    (name) =>
      name.toLowerCase().startsWith(lower) || leven(lower, name.toLowerCase()) <= MAX_DISTANCE,
  );
}
