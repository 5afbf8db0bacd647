/** What systemd makes of the files of a service: its command, its variables and its other settings. */

import { hostname } from 'node:os';
import { replaceVariables } from '../pod-spec.js';
import type { Misreading, Variable, Word } from '../written.js';
import type { UnitFiles } from './unit-search.js';
import { type Directive, serviceDirectives, unitWords } from './unit-syntax.js';

/** The variables that systemd itself sets. */
const PROVIDED_VARIABLE =
  /^((STATE|RUNTIME|CACHE|LOGS|CONFIGURATION|CREDENTIALS)_DIRECTORY|HOME|USER|LOGNAME|PATH)$/;

export class Unit {
  readonly #source: UnitFiles;
  readonly #directives: readonly Directive[];

  constructor(source: UnitFiles) {
    this.#source = source;
    this.#directives = source.files.flatMap(({ file, text }) => serviceDirectives(file, text));
  }

  /** Returns the values of a directive that are in force. */
  values(name: string): string[] {
    return this.#inForce(name).map(({ value }) => this.#withSpecifiers(value.trim()));
  }

  /** The variables of `Environment=`. systemd drops the rest of a line from a fault on. */
  get variables(): Variable[] {
    return this.#inForce('Environment').flatMap((directive) => {
      const words = unitWords(directive);
      const end = words.findIndex(({ fault }) => fault !== undefined);
      return words.slice(0, end < 0 ? undefined : end).flatMap(({ text, file, line }) => {
        const [, name, value] = /^([A-Za-z_]\w*)=(.*)$/s.exec(this.#withSpecifiers(text)) ?? [];
        return name === undefined ? [] : { name, value, file, line };
      });
    });
  }

  /** The words of `ExecStart=`, and whether systemd replaces the variables in them. */
  get command(): { readonly words: readonly Word[]; readonly expandsVariables: boolean } {
    const [program, ...rest] = this.#inForce('ExecStart')
      .slice(-1)
      .flatMap(unitWords)
      .map(({ text, file, line }) => ({ text: this.#withSpecifiers(text), file, line }));
    if (program === undefined) return { words: [], expandsVariables: false };
    const [prefixes = ''] = /^[-@:+!]*/.exec(program.text) ?? [];
    // With `@`, the second word is only the name of the process.
    const args = rest.slice(prefixes.includes('@') ? 1 : 0);
    const words = [{ ...program, text: program.text.slice(prefixes.length) }, ...args];
    return { words, expandsVariables: !prefixes.includes(':') };
  }

  /**
   * Returns the words that the program gets.
   * @param areAllKnown whether a variable that is not among `variables` is unset, and so empty
   */
  commandWith(variables: readonly Variable[], areAllKnown: boolean): readonly Word[] {
    const { words, expandsVariables } = this.command;
    if (!expandsVariables) return words;
    return words.flatMap((word) => expandedWord(word, variables, areAllKnown));
  }

  /** The lines that systemd refuses, ignores, or takes otherwise than a shell would. */
  get misreadings(): Misreading[] {
    const commands = this.#inForce('ExecStart');
    const inCommand = commands.flatMap(unitWords).flatMap(({ text, fault, file, line }) => {
      const mistake = fault === 'open-quote' ? OPEN_QUOTE : mistakeInWord(text);
      return mistake === undefined ? [] : { file, line, ...mistake };
    });
    const at =
      (mistake: Mistake) =>
      ({ file, line }: Directive) => ({ file, line, ...mistake });
    const cutOff = this.#directives.filter(
      ({ name, file }) => /^--?\w/.test(name) && file === commands.at(-1)?.file,
    );
    // An open quote in the unit itself is fatal, even if a drop-in replaces that command.
    const replacedInVain = this.#directives.filter(
      (each) =>
        each.name === 'ExecStart' &&
        each.file === this.#source.files[0]?.file &&
        !commands.includes(each) &&
        unitWords(each).at(-1)?.fault === 'open-quote',
    );
    const isOneShot = this.values('Type').at(-1) === 'oneshot';
    return [
      ...(inCommand.length > 0 ? inCommand : cutOff.map(at(CUT_OFF))),
      ...replacedInVain.map(at(OPEN_QUOTE)),
      ...(isOneShot ? [] : commands.slice(1, 2).map(at(SECOND_COMMAND))),
      ...this.#inForce('Environment')
        .filter((each) => unitWords(each).some(({ text, fault }) => fault || /^--/.test(text)))
        .map(at(BROKEN_VARIABLE)),
    ];
  }

  /** An empty value discards the earlier ones. */
  #inForce(name: string): readonly Directive[] {
    const all = this.#directives.filter((each) => each.name === name);
    return all.slice(all.findLastIndex(({ value }) => value.trim() === '') + 1);
  }

  /** Replaces specifiers such as `%i`. Those whose value is not known stay. */
  #withSpecifiers(text: string): string {
    const { name, isInstalled, host = isInstalled ? hostname() : undefined } = this.#source;
    const stem = name?.replace(/\.service$/, '');
    const [prefix, instance] = stem?.split('@') ?? [];
    const known: Readonly<Record<string, string | undefined>> = {
      ...{ '%': '%', n: name, N: stem, p: prefix, i: instance, I: instance?.replaceAll('-', '/') },
      ...(host && { H: host, l: host.split('.')[0] }),
      ...(host && { S: '/var/lib', E: '/etc', t: '/run', L: '/var/log' }),
    };
    return text.replace(/%(.)/g, (specifier, letter: string) => known[letter] || specifier);
  }
}

/**
 * Replaces variables as systemd does: `${NAME}` anywhere, but `$NAME` only as a whole word, which
 * becomes as many words as its value has.
 */
function expandedWord(word: Word, variables: readonly Variable[], areAllKnown: boolean): Word[] {
  const find = (name: string) => variables.findLast((each) => each.name === name);
  const isUnset = (name: string) => areAllKnown && !PROVIDED_VARIABLE.test(name);
  const [, alone] = /^\$(\w+)$/.exec(word.text) ?? [];
  if (alone !== undefined) {
    const variable = find(alone);
    if (variable === undefined) return isUnset(alone) ? [] : [word];
    return unitWords({ ...variable, value: variable.value ?? '' });
  }
  // The manager's own variables are not visible here. So an unset part of a path stays unknown:
  // a wrong path would look like lost data.
  const isPath = /(^|=)(\$\{\w+\})?\//.test(word.text);
  const text = replaceVariables(word.text, /\$\$|\$\{(\w+)\}/g, (name) => {
    if (name === '') return '$';
    return find(name)?.value ?? (isUnset(name) && !isPath ? '' : undefined);
  });
  return [{ ...word, text }];
}

type Mistake = Pick<Misreading, 'problem' | 'remedy'>;

const OPEN_QUOTE: Mistake = {
  problem: 'systemd does not run an ExecStart with a quote that is not closed',
  remedy: 'close the quote',
};
const CUT_OFF: Mistake = {
  problem: 'systemd ignores some flags, because the line before them does not continue ExecStart',
  remedy: 'end the line above with one backslash, and leave no empty line between them',
};
const SECOND_COMMAND: Mistake = {
  problem: 'systemd refuses a service with a second ExecStart',
  remedy: 'put an empty "ExecStart=" above it, which discards the first',
};
const BROKEN_VARIABLE: Mistake = {
  problem: 'systemd ignores a part of an Environment line',
  remedy: 'put each NAME=value in one pair of double quotes, and double its backslashes',
};

function mistakeInWord(text: string): Mistake | undefined {
  if (/\\$|^\\\s/.test(text)) {
    return {
      problem:
        'a backslash does not continue ExecStart, because it is doubled, or followed by a space or other text',
      remedy: 'end the line with a single backslash, and nothing after it',
    };
  }
  if (!/^(#|\d?>|(&&?|\|)$)/.test(text)) return undefined;
  return {
    problem:
      'systemd is not a shell, and passes a comment or redirection in ExecStart on as arguments',
    remedy: 'remove it',
  };
}
