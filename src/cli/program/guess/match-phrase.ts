/**
 * Compares a mistyped command line with one phrase, which is one of the ways to name a command (see
 * `phrase.ts`), and gives points for how well they match. `corrections.ts` does this for all
 * phrases and suggests the best.
 */

import type { Part, Phrase } from './phrase.js';
import { placeholderOf, splitObject } from './placeholders.js';
import { differsInNumber, synonymsOf, typingErrors } from './similar-words.js';
import type { TypedLine } from './typed-line.js';

/** The points for each part of the line that matches. The phrase with the highest sum wins. */
const POINTS = {
  word: 10,
  /** The singular for the plural, or `create` for `add`. */
  relatedWord: 9,
  abbreviation: 7,
  /** One point is subtracted from this for each typing error. */
  misspeltWord: 7,
  flag: 4,
  /** An argument that has the special form that the phrase asks for, such as a number. */
  distinctArgument: 4,
  argument: 1,
  missingArgument: -1,
} as const;

export interface Match {
  readonly points: number;
  /** How many typed words name the command. */
  readonly commandWords: number;
  /** The typed value of each placeholder in the phrase, such as `KEY`. */
  readonly values: ReadonlyMap<string, string>;
  /** The arguments that the phrase does not name. */
  readonly rest: readonly string[];
}

/** A {@link Match} while the parts of the phrase are being compared. */
interface GrowingMatch {
  points: number;
  commandWords: number;
  readonly values: Map<string, string>;
  readonly rest: string[];
}

interface MatchRules {
  /** Whether the words are those of the command itself, which may be abbreviated. */
  readonly isOwnName: boolean;
  /**
   * The words of all commands and phrases. A typed word that is among them is taken as meant, and
   * never as an abbreviation or a misspelling of another word.
   */
  readonly vocabulary: ReadonlySet<string>;
}

/**
 * A quick test that rules out most phrases: some word of the line must match the phrase's first
 * word.
 */
export function mayMatch({ words }: Phrase, argv: readonly string[], rules: MatchRules): boolean {
  const [first] = words;
  return (
    first === undefined || argv.some((word) => wordPoints(word, first.spellings, true, rules) > 0)
  );
}

/** Returns undefined if the line is not what the phrase describes. */
export function matchPhrase(phrase: Phrase, line: TypedLine, rules: MatchRules): Match | undefined {
  const namesObject = phrase.words.some(({ placeholder }) => placeholder === 'KIND');
  const match: GrowingMatch = {
    points: 0,
    commandWords: 0,
    values: new Map(),
    rest: namesObject ? line.words.flatMap(splitObject) : [...line.words],
  };
  return matchWords(match, phrase, rules) && matchFlags(match, phrase, line) ? match : undefined;
}

/**
 * Takes the phrase's words and arguments from the front of `match.rest`. Returns whether they fit.
 */
function matchWords(match: GrowingMatch, phrase: Phrase, rules: MatchRules): boolean {
  for (const [at, part] of phrase.words.entries()) {
    if (part.placeholder !== undefined) {
      if (!bindPlaceholder(match, part, match.rest.shift())) return false;
      continue;
    }
    const isInGroup = at > 0 || phrase.words[1]?.spellings[0] !== undefined;
    const gained = wordPoints(match.rest[0] ?? '', part.spellings, isInGroup, rules);
    if (gained === 0 && part.isOptional) continue;
    if (gained === 0) return false;
    match.rest.shift();
    match.points += gained;
    match.commandWords += 1;
  }
  return true;
}

/** Returns whether the line has the flags that the phrase requires, with values that fit. */
function matchFlags(match: GrowingMatch, phrase: Phrase, line: TypedLine): boolean {
  for (const part of phrase.flags) {
    const isGiven = line.phraseFlags.has(part);
    if (!isGiven && !part.isOptional) return false;
    if (isGiven) match.points += POINTS.flag;
    if (part.placeholder === undefined) continue;
    if (!bindPlaceholder(match, part, line.phraseFlags.get(part))) return false;
  }
  return true;
}

/**
 * Records a typed word as the value of a placeholder. Returns false if the word has another form
 * than the placeholder demands, or if the word is missing although the placeholder is required and
 * demands a special form, such as a number.
 * @param word undefined if the user has typed none
 */
function bindPlaceholder(
  match: GrowingMatch,
  { placeholder = '', isOptional, fallback }: Part,
  word: string | undefined,
): boolean {
  const { read, isDistinct } = placeholderOf(placeholder);
  const value = word === undefined ? fallback : read(word);
  if (value === undefined) {
    if (!isOptional) match.points += POINTS.missingArgument;
    return word === undefined && (isOptional || !isDistinct);
  }
  match.values.set(placeholder, value);
  if (word !== undefined) match.points += isDistinct ? POINTS.distinctArgument : POINTS.argument;
  return true;
}

/**
 * Returns the points for a typed word as one of `spellings`, or 0 if it is none of them.
 * @param isInGroup whether the phrase has several words, such as `user add`. Only then do synonyms
 *   count: `user create` is clear, but `create` alone could mean many commands.
 */
function wordPoints(
  typedWord: string,
  spellings: readonly string[],
  isInGroup: boolean,
  { isOwnName, vocabulary }: MatchRules,
): number {
  const typed = typedWord.toLowerCase();
  if (spellings.includes(typed)) return POINTS.word;
  const synonyms = isInGroup ? spellings.flatMap(synonymsOf) : [];
  const isPlural =
    (isInGroup || isOwnName) && spellings.some((word) => differsInNumber(typed, word));
  if (synonyms.includes(typed) || isPlural) return POINTS.relatedWord;
  if (vocabulary.has(typed)) return 0;
  if (isOwnName && typed !== '' && spellings.some((word) => word.startsWith(typed)))
    return POINTS.abbreviation;
  const errors = [...spellings, ...synonyms].flatMap((word) => typingErrors(typed, word) ?? []);
  return errors.length === 0 ? 0 : POINTS.misspeltWord - Math.min(...errors);
}
