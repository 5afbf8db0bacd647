import type { Flags } from '../../../base/flags/declaration.js';
import { shellWord } from '../../../base/shell-word.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import { type Surroundings, surroundingsOf } from '../../connection/target-flags.js';
import type { Terminal } from '../../terminal/terminal.js';
import { flagText, programWords, withoutPassword } from './meant-line.js';
import { readTypedLine, type TypedLine } from './typed-line.js';

/**
 * Returns the running command with a further flag, ready to paste, and without its secrets.
 * @param command its words after `etcdkit`
 * @param declared all flags that it accepts
 */
export function repeatedLine(
  command: string,
  argv: readonly string[],
  declared: Flags,
  flag: string,
  { environment }: Terminal,
): string {
  const typed = readTypedLine(argv, declared, []);
  return lineText(command, typed, surroundingsOf(environment), [flag]);
}

/** Writes out a line that was read, without its secrets. `added` are words after its flags. */
export function lineText(
  command: string,
  { words, flags, tail }: Pick<TypedLine, 'words' | 'flags' | 'tail'>,
  surroundings: Surroundings,
  added: readonly string[] = [],
): string {
  const shown = (word: string): string => shellWord(withoutUrlSecrets(word));
  const own = (command === 'user add' ? words.map(withoutPassword) : words).map(shown);
  const name = [...programWords(flags, surroundings), command];
  return [...name, ...own, ...flags.map(flagText), ...added, ...tail.map(shown)].join(' ');
}
