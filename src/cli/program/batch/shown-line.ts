import type { Flags } from '../../../base/flags/declaration.js';
import { maskedValue, maskedWords } from '../../../base/flags/secret-flags.js';
import { MASK } from '../../../base/secret.js';
import { shellWord } from '../../../base/shell-word.js';
import { findCommand, UnknownCommandError } from '../../args/command-tree.js';
import { ParseError, parseArguments } from '../../args/flag-set.js';
import type { Invocation } from '../../bases/base-command.js';
import { declaredFlags } from '../../catalog/manifest.js';
import { programTree } from '../../catalog/program-tree.js';
import { PROGRAMS } from '../../catalog/programs.js';
import { commandWordsOf } from './line-check.js';
import { isPrivateLine } from './prompt-history.js';
import { LineError } from './split-line.js';

/** The commands whose arguments may have a password: after a colon, or by mistake after the name. */
const TAKES_LOGIN = ['user:add', 'user:passwd'];

/**
 * Returns a function that masks the passwords and tokens in a line of `batch`. A line without any
 * stays as it was typed. Of a line that cannot be parsed and may have one, the first word remains.
 */
export function lineMask({ program, commands }: Invocation): (text: string) => string {
  const tree = programTree(program, commands);
  const flagsById = new Map<string, Flags>();

  const masked = (words: readonly string[]): string[] => {
    const { node, argv } = findCommand(tree, words);
    const id = node.id ?? '';
    const flags = flagsById.get(id) ?? {
      ...PROGRAMS[program].globalFlags,
      ...declaredFlags(commands[id]?.flags ?? {}),
    };
    flagsById.set(id, flags);
    const { positionals } = parseArguments(flags, argv);
    if (node.id === undefined && positionals.length > 0) throw new ParseError('no command');
    const [login, ...surplus] = TAKES_LOGIN.includes(id) ? positionals : [];
    return maskedWords(words, flags).map((word) => {
      if (word === login) return maskedValue({ secret: 'login' }, word);
      return surplus.includes(word) ? MASK : word;
    });
  };

  return (text) => {
    try {
      const words = commandWordsOf(text);
      const shown = masked(words);
      if (shown.every((word, at) => word === words[at])) return text;
      return shown.map(shellWord).join(' ');
    } catch (error) {
      const isOfLine = [LineError, UnknownCommandError, ParseError].some(
        (it) => error instanceof it,
      );
      if (!isOfLine) throw error;
      // In a mistyped `user add`, any word with a colon may be the login.
      const isSuspect =
        isPrivateLine(text) || (!(error instanceof LineError) && text.includes(':'));
      return isSuspect ? `${/^[a-z-]*/.exec(text)?.[0]} ${MASK}`.trim() : text;
    }
  };
}
