/**
 * Reads a mistyped command line leniently, as a first step towards suggesting the right one. Unlike
 * the real parser it never fails. It also understands the flags of other tools, such as `-o json`,
 * and misspelt flags, and translates them into ours.
 */

import { declaredName, type Flag, type Flags } from '../../../base/flags/declaration.js';
import { GLOBAL_FLAGS } from '../../catalog/global-flags.js';
import { FLAGS_KNOWN_AS, NEEDLESS_FLAGS } from './foreign-flags.js';
import type { Part } from './phrase.js';
import { typingErrors } from './similar-words.js';

/** A flag of the corrected line. */
export interface MeantFlag {
  readonly name: string;
  /** With its dashes. */
  readonly spelling: string;
  readonly value: string | undefined;
  readonly secret?: Flag['secret'];
}

/**
 * A mistyped command line, as one command would understand it under one of its names. Such a name
 * is called a phrase, and may include flags, as in `apply -f=FILE` (see `phrase.ts`).
 */
export interface TypedLine {
  readonly words: string[];
  readonly flags: MeantFlag[];
  /** The flags that the phrase names, with their values. */
  readonly phraseFlags: Map<Part, string | undefined>;
  /** Flags for which the command has no counterpart. */
  readonly unknownFlags: string[];
  /** `--` and all that follows it. */
  readonly tail: string[];
}

/** How one typed flag is understood: whether it takes a value, and how to add it to the result. */
interface Reading {
  readonly takesValue: boolean;
  readonly record: (value: string | undefined) => void;
}

/** The shortest beginning of a flag's name that stands for the flag. */
const MIN_ABBREVIATION = 3;
/** Is in the names of the flags whose files hold a secret. */
const SECRET_NAME = /passphrase|token|login/;

/**
 * Separates the words of a line from its flags, and corrects the flags. Which flags take a value
 * depends on the command that is assumed.
 */
export function readTypedLine(
  argv: readonly string[],
  flags: Flags,
  phraseFlags: readonly Part[],
): TypedLine {
  return new TypedLineReader(flags, phraseFlags).read(argv);
}

class TypedLineReader {
  readonly #flags: Flags;
  readonly #phraseFlags: readonly Part[];
  readonly #line: TypedLine = {
    words: [],
    flags: [],
    phraseFlags: new Map(),
    unknownFlags: [],
    tail: [],
  };

  constructor(flags: Flags, phraseFlags: readonly Part[]) {
    this.#flags = flags;
    this.#phraseFlags = phraseFlags;
  }

  read(argv: readonly string[]): TypedLine {
    const rest = [...argv];
    for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
      if (word === '--') {
        this.#ofPhrase(word)?.record(undefined);
        this.#line.tail.push(word, ...rest.splice(0));
      } else if (word.startsWith('-') && word !== '-') this.#readFlag(word, rest);
      else this.#line.words.push(word);
    }
    return this.#line;
  }

  #readFlag(word: string, rest: string[]): void {
    const [, spelling = word, attached] = /^([^=]+)=(.*)$/s.exec(word) ?? [];
    const isShortGroup = /^-[^-]./.test(spelling);
    // Consul and Go's flag package write long names with one dash.
    const reading = isShortGroup
      ? this.#known(`-${spelling}`)
      : (this.#known(spelling) ?? this.#misspelt(spelling));
    if (reading !== undefined) {
      const hasValue = reading.takesValue && attached === undefined;
      reading.record(hasValue ? rest.shift() : attached);
    } else if (/^-\d+$/.test(word) && this.#flags.limit !== undefined) {
      // Read `-5`, as in `git log -5`, as `--max-count 5`, which is then translated into `--limit
      // 5`.
      rest.unshift('--max-count', word.slice(1));
    } else if (isShortGroup) this.#readShortGroup(word, rest);
    else this.#line.unknownFlags.push(spelling);
  }

  /** Reads `-ojson` or `-rf`. */
  #readShortGroup(word: string, rest: string[]): void {
    const first = this.#known(word.slice(0, 2));
    const letters = [...word.slice(1)].map((letter) => `-${letter}`);
    if (first?.takesValue) first.record(word.slice(2));
    else if (letters.every((letter) => this.#known(letter)?.takesValue === false))
      rest.unshift(...letters);
    else this.#line.unknownFlags.push(word.replace(/=.*/s, ''));
  }

  #known(spelling: string): Reading | undefined {
    return (
      this.#ofPhrase(spelling) ??
      this.#ofCommand(spelling) ??
      this.#ofOtherTool(spelling) ??
      (NEEDLESS_FLAGS.includes(spelling) ? { takesValue: false, record: () => {} } : undefined)
    );
  }

  #ofPhrase(spelling: string): Reading | undefined {
    const part = this.#phraseFlags.find(({ spellings }) => spellings.includes(spelling));
    if (part === undefined) return undefined;
    const record = (value: string | undefined) => this.#line.phraseFlags.set(part, value);
    return { takesValue: part.placeholder !== undefined, record };
  }

  #ofCommand(spelling: string): Reading | undefined {
    const name = spelling.startsWith('--')
      ? declaredName(this.#flags, spelling.slice(2))
      : Object.keys(this.#flags).findLast((each) => `-${this.#flags[each]?.char}` === spelling);
    return name === undefined ? undefined : this.#reading(name, spelling);
  }

  #ofOtherTool(spelling: string): Reading | undefined {
    for (const [name, entries] of Object.entries(FLAGS_KNOWN_AS)) {
      const flag = this.#flags[name];
      if (flag === undefined) continue;
      for (const entry of entries) {
        const [spellings = '', value] = entry.split(' => ');
        if (!spellings.split('|').includes(spelling)) continue;
        const reading = this.#reading(name, name === 'write-out' ? '-w' : `--${name}`);
        if (spelling === '--at') return this.#revisionOr(reading);
        if (value === undefined) return reading;
        return {
          takesValue: value.includes('VALUE'),
          record: (typed = 'VALUE') => reading.record(value.replace('VALUE', () => typed)),
        };
      }
    }
    return undefined;
  }

  /** Reads a flag whose name fits both a time and a revision. A bare number is never a time. */
  #revisionOr(time: Reading): Reading {
    if (this.#flags.rev === undefined) return time;
    const revision = this.#reading('rev', '--rev');
    return {
      ...time,
      record: (typed) => (/^\d+$/.test(typed ?? '') ? revision : time).record(typed),
    };
  }

  #misspelt(spelling: string): Reading | undefined {
    const typed = spelling.replace(/^-+/, '').toLowerCase().replaceAll('_', '-');
    const distanceTo = (name: string): number =>
      typingErrors(typed, name) ??
      (typed.length >= MIN_ABBREVIATION && name.startsWith(typed) ? name.length : Infinity);
    // If two flags are equally close to the typed name, prefer the command's own flag to a global
    // one. The own flags are declared last, so the list is reversed before it is sorted.
    const names = Object.keys(this.#flags).filter((name) => distanceTo(name) < Infinity);
    const [name] = names.reverse().sort((left, right) => distanceTo(left) - distanceTo(right));
    if (name === undefined) return undefined;
    const reading = this.#reading(name, `--${name}`);
    // The value of `--passphrase` is the secret itself, and not a file that has it.
    const isContent = name.endsWith('-file') && !typed.includes('-f') && SECRET_NAME.test(name);
    return isContent ? { ...reading, record: () => reading.record('FILE') } : reading;
  }

  #reading(name: string, spelling: string): Reading {
    const flag = this.#flags[name] as Flag;
    const takesValue = flag.kind !== 'bool' && !flag.mayBeSwitch;
    const record = (typed: string | undefined) => {
      const value = typed === undefined && takesValue ? 'VALUE' : correctedValue(flag, typed);
      this.#line.flags.push({
        name,
        spelling,
        value,
        secret: flag.secret ?? lookalike(name, value),
      });
    };
    return { takesValue, record };
  }
}

/**
 * A command's own flag may have the name of a secret one, as `wal grep --user` has. A colon in its
 * value may begin a password or be part of a name, so no part of that value is repeated.
 */
function lookalike(name: string, value: string | undefined): Flag['secret'] {
  const global: Flags = GLOBAL_FLAGS;
  return global[name]?.secret !== undefined && value?.includes(':') ? 'all' : undefined;
}

function correctedValue(flag: Flag, value: string | undefined): string | undefined {
  // kubectl writes `--dry-run=client` or `--dry-run=server`. Our flag is a switch, so drop the
  // value.
  if (flag.kind === 'bool' && (value === 'client' || value === 'server')) return undefined;
  if (flag.kind === 'duration' && /^[1-9]\d*$/.test(value ?? '')) return `${value}s`;
  return value;
}
