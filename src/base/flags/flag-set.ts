import { declaredName, type Flag, type Flags, type FlagValues } from './declaration.js';
import { parseFlagValue } from './flag-values.js';
import { isSameValue, secretText } from './secret-flags.js';

/** A flag as the user has named it. */
export interface NamedFlag {
  /** The name under which the flag is declared. */
  readonly name: string;
  /** That name or an alias. */
  readonly spelling: string;
  readonly flag: Flag;
}

/** One occurrence of a flag with a value, such as `--to=a` in `--to=a --to=b`. */
interface Assignment extends NamedFlag {
  /** Whether the value is empty, or is a list with an empty item. */
  readonly isEmpty: boolean;
  /** Whether the flag has occurred before, and had another value then. */
  readonly changesEarlierValue: boolean;
}

/** Returns the default values. An empty one means "not set", which a `valueType` need not accept. */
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
 * Parses a flag's value, stores it in `values`, and adds the flag's name to `given`. The first value
 * replaces the default. Further lists are appended, unless they have a `valueType` without `repeats`.
 */
export function assignFlag(
  values: Record<string, unknown>,
  given: Set<string>,
  name: string,
  flag: Flag,
  text: string,
): void {
  const earlier = values[name];
  if (flag.secret !== undefined) {
    values[name] = secretText(text);
  } else if (flag.valueType === undefined || flag.valueType.repeats) {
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
  /** Names of the flags that were set, by {@link set} or by a caller that writes to `values`. */
  readonly given = new Set<string>();
  /** The successful calls of {@link set}, in order. */
  readonly #assignments: Assignment[] = [];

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
   * Sets a flag from text. If it is repeated, the last value counts, as in Go. But two values under
   * two names, as in `--limit 1 --last 2`, are refused: the user takes the alias for another flag.
   * @throws Error with the reason
   */
  set(named: NamedFlag, text: string): void {
    const { name, spelling, flag } = named;
    const earlier = this.#assignments.findLast((assignment) => assignment.name === name);
    const earlierValue = this.values[name];
    assignFlag(this.values, this.given, name, flag, text);
    const value = this.values[name];
    const changesEarlierValue = earlier !== undefined && !isSameValue(value, earlierValue);
    if (changesEarlierValue && earlier.spelling !== spelling && flag.kind !== 'strings') {
      throw new Error(`--${earlier.spelling} is the same flag, and is set to ${earlierValue}`);
    }
    const hasEmptyItem = Array.isArray(value) && value.some((item) => item.trim() === '');
    this.#assignments.push({ ...named, isEmpty: text === '' || hasEmptyItem, changesEarlierValue });
  }

  /** Names of the flags that were given an empty value, or a list with an empty item. */
  get givenEmpty(): ReadonlySet<string> {
    return new Set(this.#assignments.filter(({ isEmpty }) => isEmpty).map(({ name }) => name));
  }

  /**
   * Names of the flags that were given two different values, so that the caller can warn or refuse.
   * Only flags that take one string or declare `ifRepeated` are listed.
   */
  get replaced(): ReadonlySet<string> {
    const replacing = this.#assignments
      .filter(({ changesEarlierValue }) => changesEarlierValue)
      .filter(({ flag }) => flag.kind === 'string' || flag.ifRepeated !== undefined);
    return new Set(replacing.map(({ name }) => name));
  }
}
