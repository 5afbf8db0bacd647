/**
 * Recognizes a typed word as a synonym, the plural or a misspelling of a command's word or a flag's
 * name. It is used to suggest the right line after a mistyped one.
 */

import leven from 'leven';

/** The verbs of subcommands, with the words that other tools use for them. */
const VERBS: Readonly<Record<string, readonly string[]>> = {
  add: ['create', 'new', 'make'],
  delete: ['rm', 'remove', 'del', 'drop', 'destroy'],
  get: ['show', 'describe', 'info', 'read', 'inspect', 'view'],
  grant: ['create', 'new', 'add'],
  list: ['ls', 'all'],
  remove: ['rm', 'delete', 'del', 'drop'],
  restore: ['recover', 'load'],
  start: ['run', 'serve', 'up'],
  verify: ['check', 'fsck', 'validate', 'test'],
};

/** A word of up to this length may have one typing error, and a longer word two. */
const SHORT_WORD = 5;

export function synonymsOf(verb: string): readonly string[] {
  return Object.hasOwn(VERBS, verb) ? (VERBS[verb] ?? []) : [];
}

/** Whether one word is the plural of the other: `members` and `member`. */
export function differsInNumber(typed: string, word: string): boolean {
  return typed === `${word}s` || word === `${typed}s`;
}

/** Returns the number of typing errors that turn a word into the typed one, if they are few. */
export function typingErrors(typed: string, word: string): number | undefined {
  if (typed.length < 3) return undefined;
  if (hasSwappedLetters(typed, word)) return 1;
  // People seldom get the first letter wrong: "mount" is not a misspelt "count".
  const errors = typed[0] === word[0] ? leven(typed, word) : Infinity;
  return errors <= (typed.length <= SHORT_WORD ? 1 : 2) ? errors : undefined;
}

/** The edit distance would count this one error as two. */
function hasSwappedLetters(typed: string, word: string): boolean {
  const at = [...typed].findIndex((letter, index) => letter !== word[index]);
  return at >= 0 && word === typed.slice(0, at) + typed[at + 1] + typed[at] + typed.slice(at + 2);
}
