/**
 * Works out the one command that a simple shell script starts, without running anything. A script
 * is simple if it otherwise only sets variables and limits, reads files of them, prints or waits.
 */

import type * as Shell from 'unbash';
import type { Place, Variable, Word } from '../../../pods/written.js';

/** A program with all that it is given. */
export interface Invocation {
  readonly words: readonly Word[];
  readonly variables: readonly Variable[];
  /** Set if a script has changed the working directory. */
  readonly directory?: string | undefined;
}

export interface Script extends Place {
  readonly text: string;
}

/** Returns undefined if a file is not at hand. */
export type ScriptReader = (path: string) => Promise<string | undefined>;

/** Stands for a text that is known only at the start, such as the output of `$(hostname)`. */
export const UNKNOWN_TEXT = '$(…)';

/** These change neither variables nor files. */
const HARMLESS = /^(:|true|echo|sleep|ulimit|umask|date)$/;
/** `-a` exports all that is assigned. The others change no value. */
const SHELL_OPTION = /^([-+][aeuxv]*o?|pipefail|errexit|nounset|xtrace|allexport)$/;
const MAX_SOURCED_FILES = 8;
/** Linux refuses to start a program with a longer argument or variable. */
const MAX_VALUE_LENGTH = 128 * 1024;
/** Marks where the shell ends a word. No argument can contain it. */
const WORD_END = '\0';

class NotSimple extends Error {}

/**
 * Returns undefined if the script is not simple.
 * @param outer the variables of the shell, and its arguments from `$0` on
 */
export async function invocationIn(
  script: Script,
  outer: Invocation,
  read: ScriptReader,
): Promise<Invocation | undefined> {
  const { parse } = await import('unbash');
  const shell = new ShellState(outer, read, parse);
  try {
    await shell.follow(script);
    return shell.started;
  } catch (error) {
    if (error instanceof NotSimple) return undefined;
    throw error;
  }
}

class ShellState {
  started: Invocation | undefined;
  readonly #arguments: readonly string[];
  readonly #read: ScriptReader;
  readonly #parse: typeof Shell.parse;
  readonly #variables: Map<string, Variable>;
  readonly #exported: Set<string>;
  #exportsAll = false;
  #directory: string | undefined;
  #sourcedFiles = 0;

  constructor(outer: Invocation, read: ScriptReader, parse: typeof Shell.parse) {
    this.#arguments = outer.words.map(({ text }) => text);
    this.#variables = new Map(outer.variables.map((each) => [each.name, each]));
    this.#exported = new Set(this.#variables.keys());
    this.#directory = outer.directory;
    this.#read = read;
    this.#parse = parse;
  }

  async follow({ text, file, line }: Script): Promise<void> {
    const { commands, errors = [] } = this.#parse(text);
    if (errors.length > 0 || text.includes(WORD_END)) throw new NotSimple();
    const lineStarts = [...text.matchAll(/\n/g)].map(({ index }) => index);
    const placeOf = ({ pos }: { readonly pos: number }): Place => {
      return { file, line: line + lineStarts.findLastIndex((start) => start < pos) + 1 };
    };
    for (const command of commands.flatMap(simpleCommandsOf)) await this.#run(command, placeOf);
  }

  async #run(
    command: Shell.Command,
    placeOf: (node: { readonly pos: number }) => Place,
  ): Promise<void> {
    const assignments = command.prefix.filter((each) => each.type === 'Assignment');
    const assign = (each: Shell.Assignment) => this.#assign(this.#variableOf(each, placeOf(each)));
    if (command.name === undefined) {
      if (command.redirects.length > 0) throw new NotSimple();
      for (const each of assignments) assign(each);
      return;
    }
    const words = [command.name, ...command.args].flatMap((word) =>
      this.#fieldsOf(word).map((text): Word => ({ text, ...placeOf(word) })),
    );
    const [program = '', ...args] = words.map(({ text }) => text);
    const writesFile = command.redirects.some(({ operator }) => operator !== '>&');
    if (HARMLESS.test(program) && !writesFile) return;
    if (this.started !== undefined) throw new NotSimple();
    if (assignments.length === 0 && (await this.#runBuiltIn(words))) return;
    if (program === 'exec' && args.length === 0) return;
    for (const each of assignments) {
      assign(each);
      this.#exported.add(each.name);
    }
    this.started = {
      words: words.slice(program === 'exec' ? 1 : 0),
      variables: [...this.#variables.values()].filter(({ name }) => this.#exported.has(name)),
      directory: this.#directory,
    };
  }

  /** Returns false for any command that does not change the state of the shell. */
  async #runBuiltIn([program, ...args]: readonly Word[]): Promise<boolean> {
    const path = args.length === 1 ? args[0]?.text : undefined;
    const isKnownPath = path?.startsWith('/') && !path.includes(UNKNOWN_TEXT);
    switch (program?.text) {
      case 'export':
        for (const { text, ...place } of args) {
          const [, name, value] = /^(\w+)(?:=(.*))?$/s.exec(text) ?? [];
          if (name === undefined) throw new NotSimple();
          if (value !== undefined) this.#assign({ name, value, ...place });
          this.#exported.add(name);
        }
        return true;
      case 'unset':
        for (const { text } of args) {
          if (!/^\w+$/.test(text)) throw new NotSimple();
          this.#variables.delete(text);
          this.#exported.delete(text);
        }
        return true;
      case 'set':
        for (const [at, { text }] of args.entries()) {
          if (!SHELL_OPTION.test(text)) throw new NotSimple();
          const sign = text === 'allexport' ? args[at - 1]?.text[0] : /^([-+]).*a/.exec(text)?.[1];
          if (sign !== undefined) this.#exportsAll = sign === '-';
        }
        return true;
      case 'cd':
        if (!isKnownPath) throw new NotSimple();
        this.#directory = path;
        return true;
      case '.':
      case 'source': {
        if (!path || !isKnownPath || ++this.#sourcedFiles > MAX_SOURCED_FILES)
          throw new NotSimple();
        const text = await this.#read(path);
        if (text === undefined) throw new NotSimple();
        await this.follow({ text, file: path, line: 1 });
        return true;
      }
      default:
        return false;
    }
  }

  #assign(variable: Variable): void {
    if (variable.name === 'IFS') throw new NotSimple();
    this.#variables.set(variable.name, variable);
    if (this.#exportsAll) this.#exported.add(variable.name);
  }

  #variableOf({ name, value, append, index }: Shell.Assignment, place: Place): Variable {
    if (value.type !== 'Word' || index !== undefined) throw new NotSimple();
    const before = append ? (this.#valueOf(name) ?? UNKNOWN_TEXT) : '';
    const text = before + this.#textOf(value, false).replaceAll(WORD_END, ' ');
    if (text.length > MAX_VALUE_LENGTH) throw new NotSimple();
    return { name, value: text, ...place };
  }

  /** Returns the arguments that a word becomes. */
  #fieldsOf(word: Shell.CommandArgument): string[] {
    if (word.type === 'Assignment')
      return [`${word.name}=${this.#variableOf(word, { file: '', line: 0 }).value}`];
    if (/^"\$(@|\{@\})"$/.test(word.text)) return this.#arguments.slice(1);
    // No file is named like a flag or a URL, so such a pattern stays as it is.
    const hasPattern = word.parts?.some(({ type }) => type === 'Glob');
    if (hasPattern && !/^-|:\/\//.test(word.text)) throw new NotSimple();
    const fields = this.#textOf(word, true).split(WORD_END).filter(Boolean);
    return fields.length === 0 && /^["']/.test(word.text) ? [''] : fields;
  }

  #textOf({ text, value, parts }: Shell.Word, splits: boolean): string {
    if (text.startsWith('~')) throw new NotSimple();
    return parts === undefined ? value : this.#joined(parts, splits);
  }

  #joined(parts: readonly Shell.WordPart[], splits: boolean): string {
    let text = '';
    for (const part of parts) {
      text += this.#partText(part, splits);
      if (text.length > MAX_VALUE_LENGTH) throw new NotSimple();
    }
    return text;
  }

  #partText(part: Shell.WordPart, splits: boolean): string {
    const split = (value = UNKNOWN_TEXT) => (splits ? value.replace(/[ \t\n]+/g, WORD_END) : value);
    switch (part.type) {
      case 'Literal':
      case 'Glob':
      case 'SingleQuoted':
        return part.value;
      case 'DoubleQuoted':
        return this.#joined(part.parts, false);
      case 'SimpleExpansion':
        return split(this.#valueOf(part.text.slice(1)));
      case 'ParameterExpansion':
        return split(this.#expansionOf(part));
      case 'CommandExpansion':
        return UNKNOWN_TEXT;
      default:
        throw new NotSimple();
    }
  }

  #expansionOf(part: Shell.ParameterExpansionPart): string | undefined {
    const { parameter, prefix, index, operation } = part;
    const value = prefix || index ? undefined : this.#valueOf(parameter);
    if (operation === undefined) return value;
    if (operation.type !== 'Default') return undefined;
    // This form assigns.
    if (operation.operator.endsWith('=')) throw new NotSimple();
    return value && !operation.operator.endsWith('+') ? value : undefined;
  }

  /** A variable that was not seen is unknown, and not empty: an image or the shell may set it. */
  #valueOf(name: string): string | undefined {
    if (name === '@' || name === '*') return this.#arguments.slice(1).join(' ');
    if (/^\d+$/.test(name)) return this.#arguments[Number(name)] ?? '';
    return this.#variables.get(name)?.value;
  }
}

/** Returns the commands that run if none fails. What a pipe leads to cannot change its source. */
function simpleCommandsOf({ command, background }: Shell.Statement): Shell.Command[] {
  if (background || (command.type === 'AndOr' && command.operators.includes('||')))
    throw new NotSimple();
  return (command.type === 'AndOr' ? command.commands : [command]).map((node) => {
    if (node.type === 'Command') return node;
    const [source, ...readers] = node.type === 'Pipeline' ? node.commands : [];
    const isLogged = readers.every(
      (each) => each.type === 'Command' && /(^|\/)(tee|logger)$/.test(each.name?.value ?? ''),
    );
    // A built-in in a pipe has a shell of its own, and `echo | tee` writes a file.
    const isServer = source?.type === 'Command' && /^exec$|etcd/.test(source.name?.value ?? '');
    if (!isServer || !isLogged) throw new NotSimple();
    return source;
  });
}
