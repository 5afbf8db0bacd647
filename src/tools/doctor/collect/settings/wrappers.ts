/** Looks through the programs that only start another one: shells, `env`, `nice` and their like. */

import type { Word } from '../../../pods/written.js';
import { type Invocation, invocationIn, type ScriptReader } from './shell-script.js';

export const SHELL = /(^|\/)(ba|da|a|z|k)?sh$/;
/** zsh splits words differently, and always reads a file of variables. */
const FOLLOWED_SHELL = /(^|\/)(ba|da|a)?sh$/;
/** With other options, a shell reads profiles or its input. */
const SHELL_OPTION = /^(-[ceuxv]*o?|pipefail|errexit|nounset)$/;
const SHEBANG = /^#![ \t]*(?:\/usr\/bin\/env[ \t]+)?(\S+)(?:[ \t]+-[euxv]+)?[ \t]*\n/;
const ENV = /(^|\/)env$/;
/** These run the rest of their command line unchanged, with the same files and variables. */
const PLAIN_WRAPPER = /(^|\/)(nice|ionice|chrt|taskset|numactl|nohup|tini|dumb-init|node)$/;
/** Their options, and the priorities and lists of processors that they take. */
const WRAPPER_ARGUMENT = /^(-.*|[\d,-]+|0x[\da-f]+|all|best-effort|realtime|idle)$/i;
const MAX_WRAPPERS = 8;

export interface Unwrapped extends Invocation {
  /** Whether a shell has replaced the references to variables. */
  readonly hasShell: boolean;
}

/** For a container, whose files only its image has. */
export const NO_SCRIPTS: ScriptReader = () => Promise.resolve(undefined);

/**
 * Returns the innermost command that is known exactly. That is a wrapper itself if this does more
 * than to start one program.
 */
export async function unwrapped(outer: Invocation, read: ScriptReader): Promise<Unwrapped> {
  let known: Unwrapped = { ...outer, hasShell: false };
  for (let count = 0; count < MAX_WRAPPERS; count++) {
    const plain = behindPlainWrapper(known);
    const inner = plain ?? (await behindShell(known, read));
    if (!inner?.words.length) break;
    known = { ...inner, hasShell: known.hasShell || plain === undefined };
  }
  return known;
}

function behindPlainWrapper(outer: Invocation): Invocation | undefined {
  const [program, ...args] = outer.words;
  if (PLAIN_WRAPPER.test(program?.text ?? ''))
    return { ...outer, words: args.slice(countLeading(args, WRAPPER_ARGUMENT)) };
  if (!ENV.test(program?.text ?? '')) return undefined;
  const count = countLeading(args, /^\w+=/);
  if (args[count]?.text.startsWith('-')) return undefined;
  const assigned = args.slice(0, count).map(({ text, ...place }) => {
    const [name = '', ...value] = text.split('=');
    return { name, value: value.join('='), ...place };
  });
  return { ...outer, words: args.slice(count), variables: [...outer.variables, ...assigned] };
}

async function behindShell(outer: Invocation, read: ScriptReader): Promise<Invocation | undefined> {
  const [program, ...args] = outer.words;
  if (outer.variables.some(({ name }) => name === 'BASH_ENV')) return undefined;
  const isShell = FOLLOWED_SHELL.test(program?.text ?? '');
  const options = isShell ? args.slice(0, countLeading(args, SHELL_OPTION)) : [];
  const words = isShell ? args.slice(options.length) : outer.words;
  const [first, ...rest] = words;
  if (first === undefined || first.text.startsWith('-')) return undefined;
  if (options.some(({ text }) => /^-.*c/.test(text)))
    return invocationIn(scriptIn(first), { ...outer, words: rest }, read);
  const text = first.text.startsWith('/') ? await read(first.text) : undefined;
  if (text === undefined || !(isShell || FOLLOWED_SHELL.test(SHEBANG.exec(text)?.[1] ?? '')))
    return undefined;
  return invocationIn({ text, file: first.text, line: 1 }, { ...outer, words }, read);
}

/** In YAML, a script of several lines begins on the line after its `|`. */
export function scriptIn(word: Word): Word {
  return { ...word, line: word.line + (word.text.includes('\n') ? 1 : 0) };
}

function countLeading(words: readonly Word[], pattern: RegExp): number {
  const end = words.findIndex(({ text }) => !pattern.test(text));
  return end < 0 ? words.length : end;
}
