import type { Part, Phrase } from './phrase.js';
import { placeholderOf, splitObject } from './placeholders.js';
import { differsInNumber, synonymsOf, typingErrors } from './similar-words.js';
import type { TypedLine } from './typed-line.js';

/** What speaks for a phrase. The phrase with the most points is the one that was meant. */
const POINTS = {
  word: 10,
  /** The singular for the plural, or `create` for `add`. */
  relatedWord: 9,
  abbreviation: 7,
  /** One less for each typing error. */
  misspeltWord: 7,
  flag: 4,
  distinctArgument: 4,
  argument: 1,
  missingArgument: -1,
} as const;

export interface Match {
  readonly points: number;
  /** How many typed words name the command. */
  readonly commandWords: number;
  readonly values: ReadonlyMap<string, string>;
  /** The arguments that the phrase does not name. */
  readonly rest: readonly string[];
}

interface MatchRules {
  /** Whether the words are those of the command itself, which may be abbreviated. */
  readonly isOwnName: boolean;
  /** The words of all commands and phrases. One of them is not short for another, or misspelt. */
  readonly vocabulary: ReadonlySet<string>;
}

/** A quick test that rules out most phrases: one word of the line must be the phrase's first. */
export function mayMatch({ words }: Phrase, argv: readonly string[], rules: MatchRules): boolean {
  const [first] = words;
  return (
    first === undefined || argv.some((word) => wordPoints(word, first.spellings, true, rules) > 0)
  );
}

/** Returns undefined if the line is not what the phrase describes. */
export function matchPhrase(phrase: Phrase, line: TypedLine, rules: MatchRules): Match | undefined {
  const namesObject = phrase.words.some(({ placeholder }) => placeholder === 'KIND');
  const rest = namesObject ? line.words.flatMap(splitObject) : [...line.words];
  const values = new Map<string, string>();
  let points = 0;
  let commandWords = 0;

  /** Returns whether the word is what the placeholder stands for. */
  const bind = ({ placeholder = '', isOptional, fallback }: Part, word: string | undefined) => {
    const { read, isDistinct } = placeholderOf(placeholder);
    const value = word === undefined ? fallback : read(word);
    if (value === undefined) {
      if (!isOptional) points += POINTS.missingArgument;
      return word === undefined && (isOptional || !isDistinct);
    }
    values.set(placeholder, value);
    if (word !== undefined) points += isDistinct ? POINTS.distinctArgument : POINTS.argument;
    return true;
  };

  for (const [at, part] of phrase.words.entries()) {
    if (part.placeholder !== undefined) {
      if (!bind(part, rest.shift())) return undefined;
      continue;
    }
    const isInGroup = at > 0 || phrase.words[1]?.spellings[0] !== undefined;
    const gained = wordPoints(rest[0] ?? '', part.spellings, isInGroup, rules);
    if (gained === 0 && part.isOptional) continue;
    if (gained === 0) return undefined;
    rest.shift();
    points += gained;
    commandWords += 1;
  }
  for (const part of phrase.flags) {
    const isGiven = line.phraseFlags.has(part);
    if (!isGiven && !part.isOptional) return undefined;
    if (isGiven) points += POINTS.flag;
    if (part.placeholder !== undefined && !bind(part, line.phraseFlags.get(part))) return undefined;
  }
  return { points, commandWords, values, rest };
}

/** @param isInGroup whether the word is one of several, such as a group and its verb */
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
