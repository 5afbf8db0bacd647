import { suggestionsFor } from './suggestions.js';

/** What to use in place of a name that people often try, by that name. */
type Advice = Readonly<Record<string, string>>;

/**
 * Returns a sentence for each property of `given` that is not known. Types catch these in
 * TypeScript; in JavaScript they would be ignored without a word.
 * @param owner for example `startEtcd has no option`
 */
export function unknownOptions(
  owner: string,
  given: object,
  known: readonly string[],
  advice: Advice = {},
): string[] {
  return Object.entries(given)
    .filter(([name, value]) => value !== undefined && !known.includes(name))
    .map(([name]) => `${owner} ${JSON.stringify(name)}; ${adviceFor(name, known, advice)}`);
}

function adviceFor(name: string, known: readonly string[], advice: Advice): string {
  const plain = (text: string): string => text.replaceAll('_', '').toLowerCase();
  const same = known.find((each) => plain(each) === plain(name));
  if (same === undefined && Object.hasOwn(advice, name)) return advice[name] ?? '';
  const similar = same ?? suggestionsFor(name, known)[0];
  if (similar !== undefined) return `did you mean "${similar}"?`;
  return known.length === 0 ? 'it has none' : `it has ${known.join(', ')}`;
}
