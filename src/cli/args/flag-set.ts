import { errorMessage } from '../../base/errors.js';
import { quoteGo } from '../../base/go-format.js';
import { argumentBytes } from './argument-bytes.js';
import { parseFlagValue } from './flag-values.js';
import type { Flag, Flags, FlagValues } from './flags.js';

/** The command line cannot be parsed. The message matches Go's flag parser (pflag or flag). */
export class ParseError extends Error {
  override readonly name = 'ParseError';
}

/** A parsed command line. */
export interface ParsedArguments<Declared extends Flags> {
  readonly flags: FlagValues<Declared>;
  /** Names of the flags that the command line sets. */
  readonly given: ReadonlySet<string>;
  /** Names of the flags that were given an empty value, or a list with an empty item. */
  readonly givenEmpty: ReadonlySet<string>;
  readonly positionals: readonly string[];
  /** Number of positionals before `--`; undefined if there is no `--`. */
  readonly beforeDash: number | undefined;
}

/** Returns the default values of flags. */
export function defaultValues<Declared extends Flags>(flags: Declared): FlagValues<Declared> {
  const entries = Object.entries(flags).map(([name, flag]) => [
    name,
    parseFlagValue[flag.kind](flag.defaultText),
  ]);
  return Object.fromEntries(entries);
}

/** Returns whether a flag needs no value: `--prefix` needs none, `--rev` needs one. */
export function standsAlone(flag: Flag | undefined): boolean {
  return flag?.kind === 'bool';
}

/**
 * Parses a command line by the rules of Go's pflag library. Flags may appear anywhere before `--`,
 * as `--name=value`, `--name value`, `-wjson`, `-w json` or `-w=json`, and short flags can be
 * grouped. If a flag is repeated, the last value counts; lists are appended. Boolean flags take a
 * value only after `=`: `--hex false` sets hex and adds a positional `false`.
 * @param hasFlagsFirst whether everything after the first positional is positional, too
 * @throws ParseError
 */
export function parseArguments<Declared extends Flags>(
  flags: Declared,
  argv: readonly string[],
  hasFlagsFirst = false,
): ParsedArguments<Declared> {
  const parser = new Parser(flags, hasFlagsFirst);
  parser.parse(argv);
  return {
    flags: parser.values as FlagValues<Declared>,
    given: parser.given,
    givenEmpty: parser.givenEmpty,
    positionals: parser.positionals,
    beforeDash: parser.beforeDash,
  };
}

/**
 * Parses a flag's value and stores it in `values`. A list is appended to the earlier values if the
 * flag is already in `given`; otherwise it replaces the default.
 */
export function assignFlag(
  values: Record<string, unknown>,
  given: Set<string>,
  name: string,
  flag: Flag,
  text: string,
): void {
  const value = parseFlagValue[flag.kind](text);
  const earlier = values[name];
  const append = Array.isArray(value) && Array.isArray(earlier) && given.has(name);
  values[name] = append ? [...earlier, ...value] : value;
  given.add(name);
}

/** Returns whether a valid value is empty, or is a list with a blank item. */
export function isEmptyValue(flag: Flag, text: string): boolean {
  if (text === '') return true;
  return flag.kind === 'strings' && parseFlagValue.strings(text).some((item) => item.trim() === '');
}

class Parser {
  readonly values: Record<string, unknown>;
  readonly given = new Set<string>();
  readonly givenEmpty = new Set<string>();
  readonly positionals: string[] = [];
  beforeDash: number | undefined;
  readonly #flags: Flags;
  readonly #hasFlagsFirst: boolean;
  readonly #shorts = new Map<string, string>();
  #rest: string[] = [];

  constructor(flags: Flags, hasFlagsFirst: boolean) {
    this.#flags = flags;
    this.#hasFlagsFirst = hasFlagsFirst;
    this.values = { ...defaultValues(flags) };
    for (const [name, flag] of Object.entries(flags)) {
      if (flag.char !== undefined) this.#shorts.set(flag.char, name);
    }
  }

  parse(argv: readonly string[]): void {
    this.#rest = [...argv];
    for (let word = this.#rest.shift(); word !== undefined; word = this.#rest.shift()) {
      if (word === '--') {
        this.beforeDash = this.positionals.length;
        this.positionals.push(...this.#rest);
        return;
      }
      if (word.startsWith('--')) this.#long(word);
      else if (word.startsWith('-') && word.length > 1) this.#shortGroup(word);
      else {
        this.positionals.push(word);
        if (!this.#hasFlagsFirst) continue;
        this.positionals.push(...this.#rest);
        return;
      }
    }
  }

  #long(word: string): void {
    const body = word.slice(2);
    if (body.startsWith('-') || body.startsWith('=')) {
      throw new ParseError(`bad flag syntax: ${word}`);
    }
    const equals = body.indexOf('=');
    const name = equals < 0 ? body : body.slice(0, equals);
    const flag = this.#find(name);
    if (flag === undefined) throw new ParseError(`unknown flag: --${name}`);
    if (equals >= 0) this.#assign(name, flag, body.slice(equals + 1));
    else if (standsAlone(flag)) this.#assign(name, flag, 'true');
    else this.#assign(name, flag, this.#next(`--${name}`));
  }

  #shortGroup(word: string): void {
    let group = word.slice(1);
    while (group !== '') {
      const letter = group.charAt(0);
      const name = this.#shorts.get(letter);
      const flag = name === undefined ? undefined : this.#find(name);
      if (name === undefined || flag === undefined) {
        throw new ParseError(`unknown shorthand flag: ${quoteLetter(letter)} in -${group}`);
      }
      if (group.length > 2 && group[1] === '=') {
        this.#assign(name, flag, group.slice(2));
        return;
      }
      if (standsAlone(flag)) {
        this.#assign(name, flag, 'true');
        group = group.slice(1);
        continue;
      }
      const attached = group.slice(1);
      const value = attached === '' ? this.#next(`${quoteLetter(letter)} in -${group}`) : attached;
      this.#assign(name, flag, value);
      return;
    }
  }

  #find(name: string): Flag | undefined {
    return Object.hasOwn(this.#flags, name) ? this.#flags[name] : undefined;
  }

  #next(shown: string): string {
    const value = this.#rest.shift();
    if (value === undefined) throw new ParseError(`flag needs an argument: ${shown}`);
    return value;
  }

  #assign(name: string, flag: Flag, text: string): void {
    try {
      assignFlag(this.values, this.given, name, flag, text);
      if (isEmptyValue(flag, text)) this.givenEmpty.add(name);
    } catch (error) {
      const cause = errorMessage(error);
      const shown = flag.char === undefined ? `--${name}` : `-${flag.char}, --${name}`;
      const value = quoteGo(argumentBytes(text));
      throw new ParseError(`invalid argument ${value} for "${shown}" flag: ${cause}`);
    }
  }
}

/** Quotes a single byte like Go's `%q`. */
function quoteLetter(letter: string): string {
  return letter === "'" ? "'\\''" : `'${letter}'`;
}
