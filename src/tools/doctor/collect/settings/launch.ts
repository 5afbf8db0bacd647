/**
 * A `Launch` is the command line, the environment and the user with which a member is started, in a
 * form that does not depend on the file they were read from. `launches.ts` chooses the reader that
 * builds it. This file has the type and what the readers share, such as a small parser for shell
 * words that remembers the line of each word, so that advice can name the line to change.
 */

import { toUtf8 } from '../../../../base/decode-text.js';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { readBytes } from '../../../../base/platform/files/whole-file.js';
import { ToolError } from '../../../../base/tool-error.js';
import { replaceVariables } from '../../../pods/pod-spec.js';
import type { Misreading, Place, Variable, Word } from '../../../pods/written.js';
import type { SettingsFacts } from '../../start-facts.js';

/** Whom a Docker container runs as, in the container's own terms. */
export interface ContainerUser {
  /** `USER[:GROUP]`, as names or ids; undefined or empty if the image chooses it. */
  readonly name: string | undefined;
  readonly groups: readonly string[];
  /** The mode of `--userns`. */
  readonly namespace: string | undefined;
}

/** How a member's program is started, according to one file. The values may be secrets. */
export interface Launch
  extends Pick<
    SettingsFacts,
    | 'form'
    | 'program'
    | 'image'
    | 'volumes'
    | 'platform'
    | 'gaps'
    | 'misreadings'
    | 'publishedPorts'
  > {
  /** The arguments after the name of the program. */
  readonly words: readonly Word[];
  readonly variables: readonly Variable[];
  /**
   * The required `EnvironmentFile`s of a unit that do not exist. systemd does not start such a
   * unit.
   */
  readonly missingFiles?: readonly string[];
  /** The user that the member runs as: a name or a numeric id. */
  readonly user?: string | undefined;
  readonly groups?: readonly string[];
  /** Set for each Docker container, in place of `user`. */
  readonly containerUser?: ContainerUser;
  /** How to give the doctor the same settings in a form that it reads exactly. */
  readonly request?: string | undefined;
  /** Whether its directories are given to that user before each start. */
  readonly preparesDirectories?: boolean;
  /** Whether a shell has replaced the references to variables, so that none reaches etcd. */
  readonly hasShell?: boolean;
  readonly hasOwnNetwork?: boolean;
  /** The node on which a pod runs. */
  readonly node?: string | undefined;
  readonly workingDirectory?: string | undefined;
}

export const MAX_FILE_BYTES = 1024 * 1024;
const FILE_TYPE = 0o170000;
const REGULAR_FILE = 0o100000;

/**
 * Reads a file of settings or certificates. Returns undefined if there is none.
 * @throws ToolError if it is too large or no regular file; ErrnoException
 */
export async function readSmallFile(fs: Fs, path: string): Promise<Buffer | undefined> {
  const stat = await fs.stat(path);
  if (stat === undefined) return undefined;
  const type = stat.mode & FILE_TYPE;
  if (stat.isDirectory || (type !== 0 && type !== REGULAR_FILE)) {
    throw new ToolError('invalid-input', `${path} is not a regular file`);
  }
  if (stat.size > MAX_FILE_BYTES)
    throw new ToolError('invalid-input', `${path} is larger than 1 MiB`);
  return readBytes(fs, path, stat.size);
}

/** Decodes a file of settings, and converts its line endings to `\n`. */
export function plainText(bytes: Uint8Array): string {
  return toUtf8(bytes).toString().replace(/\r\n?/g, '\n');
}

/** Like {@link readSmallFile}, for a text. */
export async function readText(fs: Fs, path: string): Promise<string | undefined> {
  const bytes = await readSmallFile(fs, path);
  return bytes && plainText(bytes);
}

/** Matches a comment, a word with its quotes, a line continuation, or the end of a command. */
const WORD_OR_END =
  /#[^\n]*|(?:"(?:[^"\\]|\\.)*"|'[^']*'|\\[^\r\n]|[^\s\\;|&"'])+|\\\r?\n|[\n;|&]/gs;
const QUOTED = /"((?:[^"\\]|\\.)*)"|'([^']*)'|\\(.)/gs;

/** Removes the quotes and backslashes from a word, as a shell does. */
export function unquoted(text: string): string {
  return text.replace(QUOTED, (_, double?: string, single?: string, escaped = '') => {
    return double?.replace(/\\\r?\n/g, '').replace(/\\(["\\])/g, '$1') ?? single ?? escaped;
  });
}

/**
 * Splits a shell script into commands and their words.
 * @param start where the text begins
 */
export function commandsIn(script: string, start: Place): Word[][] {
  const commands: Word[][] = [[]];
  let { line } = start;
  for (const [token] of script.matchAll(WORD_OR_END)) {
    if (/^[\n;|&]$/.test(token)) commands.push([]);
    else if (!/^(#|\\\r?\n)/.test(token)) {
      commands.at(-1)?.push({ text: unquoted(token), file: start.file, line });
    }
    line += token.split('\n').length - 1;
  }
  return commands;
}

/** Replaces `$NAME` and `${NAME}` where the variable is known. */
export function expanded(text: string, variables: readonly Variable[]): string {
  const lookUp = (wanted: string) => variables.findLast(({ name }) => name === wanted)?.value;
  return replaceVariables(text, /\$\{(\w+)\}|\$(\w+)/g, lookUp);
}

/**
 * Finds references to variables that a shell would replace, but that reach etcd as they are.
 * @param words etcd's arguments, after `reader` has replaced what it does replace
 * @param spelling how to refer to a variable in the command, so that `reader` replaces it
 */
export function unexpandedVariables(
  words: readonly Word[],
  variables: readonly Variable[],
  reader: string,
  spelling: (name: string) => string,
): Misreading[] {
  const inForce = new Map(variables.map((variable) => [variable.name, variable]));
  const settings = [...inForce.values()]
    .filter(({ name }) => name.startsWith('ETCD_'))
    .map(({ value = '', ...place }) => ({ ...place, text: value }));
  return [...settings, ...words].flatMap(({ text, file, line }, at) => {
    const [reference, name = ''] = /\$\{?(\w+)\}?/.exec(text) ?? [];
    if (!inForce.has(name)) return [];
    const isInCommand = at >= settings.length && reference !== spelling(name);
    const problem = `${reader} does not replace ${reference}, so etcd gets it as it is written`;
    const remedy = `write ${isInCommand ? spelling(name) : `the value of ${name}`} in its place`;
    return { file, line, problem, remedy };
  });
}
