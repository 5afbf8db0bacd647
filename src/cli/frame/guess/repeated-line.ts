import type { Flags } from '../../../base/flags/declaration.js';
import { shellWord } from '../../../base/shell-word.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import { flagText } from './meant-line.js';
import { readTypedLine } from './typed-line.js';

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
): string {
  const { words, flags, tail } = readTypedLine(argv, declared, []);
  const shown = (word: string): string => shellWord(withoutUrlSecrets(word));
  const typed = [...words.map(shown), ...flags.map(flagText)];
  return ['etcdkit', command, ...typed, flag, ...tail.map(shown)].join(' ');
}
