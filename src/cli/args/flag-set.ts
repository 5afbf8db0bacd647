/**
 * The parser for the flags and arguments of commands. It follows pflag, the Go library that etcdctl
 * and etcdutl use, so that every command line that works with them means the same here, and a wrong
 * one gets the same message. oclif's own parser has other rules.
 */

import { argumentBytes } from '../../base/argument-bytes.js';
import { errorMessage } from '../../base/errors.js';
import {
  type Flags,
  type FlagValues,
  type NoFlags,
  standsAlone,
} from '../../base/flags/declaration.js';
import { FlagSet, type NamedFlag } from '../../base/flags/flag-set.js';
import { maskedValue } from '../../base/flags/secret-flags.js';
import { quoteGo } from '../../base/go-format.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';

/** The command line cannot be parsed. The message matches Go's flag parser (pflag or flag). */
export class ParseError extends Error {
  override readonly name = 'ParseError';
}

/** A parsed command line. */
export interface ParsedArguments<Declared extends Flags = NoFlags> {
  readonly flags: FlagValues<Declared>;
  /** Names of the flags that the command line sets. */
  readonly given: ReadonlySet<string>;
  /** Names of the flags that were given an empty value, or a list with an empty item. */
  readonly givenEmpty: ReadonlySet<string>;
  /**
   * Names of the flags that may stand with or without a value (`mayBeSwitch`) and had none, like
   * `--prefix` in `grep x /app/ --prefix`. They are not in `given`.
   */
  readonly switches: ReadonlySet<string>;
  /**
   * Names of the flags that were given twice, so that a later value replaced an earlier one. Only
   * flags that take one string, or that declare `ifRepeated`, are listed.
   */
  readonly replaced: ReadonlySet<string>;
  readonly positionals: readonly string[];
  /** Number of positionals before `--`; undefined if there is no `--`. */
  readonly beforeDash: number | undefined;
}

/** Returns what a parser has found. */
export function parsedArguments<Declared extends Flags>(
  { values, given, givenEmpty, replaced }: FlagSet<Declared>,
  positionals: readonly string[],
  beforeDash: number | undefined,
  switches: ReadonlySet<string> = new Set(),
): ParsedArguments<Declared> {
  const flags = values as FlagValues<Declared>;
  return { flags, given, givenEmpty, switches, replaced, positionals, beforeDash };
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
  const set = new FlagSet(flags);
  const parser = new Parser(set, hasFlagsFirst);
  parser.parse(argv);
  return parsedArguments(set, parser.positionals, parser.beforeDash, parser.switches);
}

class Parser {
  readonly positionals: string[] = [];
  readonly switches = new Set<string>();
  beforeDash: number | undefined;
  readonly #flags: FlagSet<Flags>;
  readonly #hasFlagsFirst: boolean;
  #rest: string[] = [];

  constructor(flags: FlagSet<Flags>, hasFlagsFirst: boolean) {
    this.#flags = flags;
    this.#hasFlagsFirst = hasFlagsFirst;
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
      throw new ParseError(`bad flag syntax: ${this.#shown(word)}`);
    }
    const equals = body.indexOf('=');
    const name = equals < 0 ? body : body.slice(0, equals);
    const named = this.#flags.find(name);
    if (named === undefined) throw new ParseError(`unknown flag: --${name}`);
    if (equals >= 0) this.#assign(named, body.slice(equals + 1));
    else if (standsAlone(named.flag)) this.#assign(named, 'true');
    else if (named.flag.mayBeSwitch && !this.#hasValue()) this.switches.add(named.name);
    else this.#assign(named, this.#next(`--${name}`));
  }

  /**
   * For a flag whose value is optional, decides whether the next word is that value. The next word
   * is the value unless it is one of this command's flags. A leading dash alone does not decide,
   * because a value may begin with a dash too. So `--prefix -wjson` and `--prefix --yes` have no
   * value, but `--prefix -old` has the value `-old`.
   */
  #hasValue(): boolean {
    const [word] = this.#rest[0]?.split('=') ?? [];
    if (word === undefined) return false;
    if (word.startsWith('--')) return this.#flags.find(word.slice(2)) === undefined;
    const [first, ...others] = [...word.slice(1)].map((it) => this.#flags.findShort(it)?.flag);
    if (!word.startsWith('-') || first === undefined) return true;
    // The word begins with a dash and the letter of a short flag. If that flag is a switch, the
    // word counts as flags only if all further letters are short flags too. Otherwise it counts as
    // a flag only if nothing or one of the flag's allowed values follows, as in `-wjson`.
    if (first.type === 'boolean') return others.includes(undefined);
    return others.length > 0 && !first.options?.includes(word.slice(2));
  }

  #shortGroup(word: string): void {
    let group = word.slice(1);
    while (group !== '') {
      const letter = group.charAt(0);
      const named = this.#flags.findShort(letter);
      if (named === undefined) {
        throw new ParseError(
          `unknown shorthand flag: ${quoteLetter(letter)} in -${this.#shown(group)}`,
        );
      }
      if (group.length > 2 && group[1] === '=') {
        this.#assign(named, group.slice(2));
        return;
      }
      if (standsAlone(named.flag)) {
        this.#assign(named, 'true');
        group = group.slice(1);
        continue;
      }
      const attached = group.slice(1);
      const value = attached === '' ? this.#next(`${quoteLetter(letter)} in -${group}`) : attached;
      this.#assign(named, value);
      return;
    }
  }

  /** Masks what may be a password in a word that is no flag, such as `-password=…` or `-uroot:…`. */
  #shown(word: string): string {
    const [, head, name = '', value] = /^(-*([^=]*)=)(.*)$/s.exec(word) ?? [];
    const flag = this.#flags.find(name)?.flag;
    if (flag !== undefined) return head + maskedValue(flag, value);
    return maskedValue(word.startsWith('u') ? { secret: 'login' } : {}, word);
  }

  #next(shown: string): string {
    const value = this.#rest.shift();
    if (value === undefined) throw new ParseError(`flag needs an argument: ${shown}`);
    return value;
  }

  #assign(named: NamedFlag, text: string): void {
    try {
      this.#flags.set(named, text);
    } catch (error) {
      const cause = errorMessage(error);
      const { spelling, flag } = named;
      const shown = flag.char === undefined ? `--${spelling}` : `-${flag.char}, --${spelling}`;
      const value = quoteGo(argumentBytes(text));
      throw new ParseError(`invalid argument ${value} for "${shown}" flag: ${cause}`);
    }
  }
}

/** Quotes a single byte like Go's `%q`. */
function quoteLetter(letter: string): string {
  return letter === "'" ? "'\\''" : `'${letter}'`;
}

export interface CommandLine {
  readonly flags: Readonly<Record<string, unknown>>;
  readonly given: ReadonlySet<string>;
}

/**
 * Returns `--name=value` for each of `names` that the user has given. This carries the user's flags
 * over into a command line that is suggested in a message, with their secrets masked. The caller must
 * quote the words for a shell.
 */
export function givenFlags({ flags, given }: CommandLine, names: readonly string[]): string[] {
  return names
    .filter((name) => given.has(name))
    .map((name) => `--${name}=${withoutUrlSecrets(String(flags[name]))}`);
}
