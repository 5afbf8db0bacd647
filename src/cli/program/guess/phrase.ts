/**
 * A phrase says how people who know another tool call a command. Commands declare their phrases in
 * `knownAs`, in the form `TYPED => MEANT # EXPLANATION`:
 *
 *     copy|duplicate                       either word; the arguments are passed on
 *     rename KEY NEW_KEY                   exactly these arguments, which are passed on
 *     backup DIR => --to DIR               what follows the command's own words instead
 *     apply -f|--filename=FILE => FILE     a flag that must be there, with its value
 *     save [FILE=snapshot.db] => FILE      an optional part, with a default
 *
 * Names in capitals stand for any word, unless `placeholders.ts` says more about them. Flags that
 * the phrase does not name are passed on. The explanation replaces the summary of the command.
 */
export interface Phrase {
  readonly words: readonly Part[];
  readonly flags: readonly Part[];
  /**
   * The words that follow the command's name in the suggested line. Undefined if the typed
   * arguments are passed on unchanged.
   */
  readonly meant: readonly string[] | undefined;
  readonly explanation: string | undefined;
}

/** A word, an argument or a flag of a phrase. */
export interface Part {
  /** The alternative ways to write the word or the flag. Empty for an argument. */
  readonly spellings: readonly string[];
  /** The name of the argument, or of the flag's value. */
  readonly placeholder: string | undefined;
  readonly isOptional: boolean;
  /** The value of the placeholder if the user has not typed one. */
  readonly fallback: string | undefined;
}

export function parsePhrase(text: string): Phrase {
  const [rule = '', explanation] = text.split(' # ');
  const [typed = '', meant] = rule.split(' =>');
  const parts = typed.split(' ').map(parsePart);
  const isFlag = ({ spellings }: Part): boolean => spellings[0]?.startsWith('-') === true;
  const words = parts.filter((part) => !isFlag(part));
  const placeholders = words.flatMap(({ placeholder }) => placeholder ?? []);
  const passedOn = placeholders.length > 0 ? placeholders : undefined;
  return {
    words,
    flags: parts.filter(isFlag),
    meant: meant?.split(' ').filter((word) => word !== '') ?? passedOn,
    explanation,
  };
}

function parsePart(text: string): Part {
  const isOptional = text.startsWith('[');
  const fields = (isOptional ? text.slice(1, -1) : text).split('=');
  const spellings = isPlaceholder(fields[0] ?? '') ? [] : (fields.shift() ?? '').split('|');
  const [placeholder, fallback] = fields;
  return { spellings, placeholder, isOptional, fallback: fallback === "''" ? '' : fallback };
}

export function isPlaceholder(word: string): boolean {
  return /^[A-Z][A-Z_]+$/.test(word);
}
