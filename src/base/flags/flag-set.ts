import { declaredName, type Flag, type Flags, type FlagValues } from './declaration.js';
import { parseFlagValue } from './flag-values.js';

/** A flag as the user has named it. */
export interface NamedFlag {
  /** The name under which the flag is declared. */
  readonly name: string;
  /** That name or an alias. */
  readonly spelling: string;
  readonly flag: Flag;
}

/** Returns the default values of flags. */
export function defaultValues<Declared extends Flags>(flags: Declared): FlagValues<Declared> {
  const entries = Object.entries(flags).map(([name, flag]) => [
    name,
    flag.valueType === undefined || flag.defaultText === ''
      ? parseFlagValue[flag.kind](flag.defaultText)
      : flag.valueType.read(flag.defaultText),
  ]);
  return Object.fromEntries(entries);
}

/**
 * Parses a flag's value and stores it in `values`. A list of the kind `strings` is appended to the
 * earlier values if the flag is already in `given`; otherwise it replaces the default.
 */
export function assignFlag(
  values: Record<string, unknown>,
  given: Set<string>,
  name: string,
  flag: Flag,
  text: string,
): void {
  const earlier = values[name];
  if (flag.valueType === undefined || flag.valueType.repeats) {
    const value = (flag.valueType?.read ?? parseFlagValue[flag.kind])(text);
    const append = Array.isArray(value) && Array.isArray(earlier) && given.has(name);
    values[name] = append ? [...earlier, ...value] : value;
  } else {
    values[name] = flag.valueType.read(text) ?? earlier;
  }
  given.add(name);
}

/** The values of declared flags while a command line, variables or a file set them. */
export class FlagSet<Declared extends Flags> {
  readonly declared: Declared;
  readonly values: Record<string, unknown>;
  /** Names of the flags that were set. */
  readonly given = new Set<string>();
  /** Names of the flags that were given an empty value, or a list with an empty item. */
  readonly givenEmpty = new Set<string>();
  /** Names of the flags with `mayBeSwitch` that had no value. They are not in {@link given}. */
  readonly switches = new Set<string>();
  /** Names of the flags for one text that were given two. The last one counts, as in Go. */
  readonly replaced = new Set<string>();
  readonly #spellings = new Map<string, string>();

  constructor(declared: Declared) {
    this.declared = declared;
    this.values = defaultValues(declared);
  }

  get<Name extends keyof Declared & string>(name: Name): FlagValues<Declared>[Name] {
    return this.values[name] as FlagValues<Declared>[Name];
  }

  /** Finds a flag by its name or an alias. */
  find(spelling: string): NamedFlag | undefined {
    const name = declaredName(this.declared, spelling);
    const flag = name === undefined ? undefined : this.declared[name];
    return name === undefined || flag === undefined ? undefined : { name, spelling, flag };
  }

  /** Finds a flag by its one-letter name. */
  findShort(letter: string): NamedFlag | undefined {
    const name = Object.keys(this.declared).findLast((it) => this.declared[it]?.char === letter);
    return name === undefined ? undefined : this.find(name);
  }

  /**
   * Sets a flag from text. Someone who gives two names of one flag different values takes them for
   * two flags, so that is refused.
   * @throws Error with the reason
   */
  set({ name, spelling, flag }: NamedFlag, text: string): void {
    const earlier = this.values[name];
    const other = this.#spellings.get(name) ?? spelling;
    assignFlag(this.values, this.given, name, flag, text);
    if (other !== spelling && flag.kind !== 'strings' && this.values[name] !== earlier) {
      throw new Error(`--${other} is the same flag, and is set to ${earlier}`);
    }
    const isReplaced = (flag.kind === 'string' || flag.ifRepeated) && this.values[name] !== earlier;
    if (isReplaced && this.#spellings.has(name)) this.replaced.add(name);
    this.#spellings.set(name, spelling);
    const value = this.values[name];
    const hasEmptyItem = Array.isArray(value) && value.some((item) => item.trim() === '');
    if (text === '' || hasEmptyItem) this.givenEmpty.add(name);
  }
}
