/** Finds the mistakes in a line of `batch` that can be found without running its command. */

import { boolFlag, type Flags } from '../../../base/flags/declaration.js';
import { type FoundCommand, findCommand, UnknownCommandError } from '../../args/command-tree.js';
import { ParseError, parseArguments } from '../../args/flag-set.js';
import type { Invocation } from '../../bases/base-command.js';
import { declaredFlags, type ManifestCommand } from '../../catalog/manifest.js';
import { programTree } from '../../catalog/program-tree.js';
import { PROGRAMS } from '../../catalog/programs.js';
import { LineError, splitLine } from './split-line.js';
import { unsuitability } from './unsuitable-commands.js';

const HELP_FLAG = { help: boolFlag('help', { short: 'h' }) };

/**
 * Splits a line into words. A leading program name, as written in a shell script, is dropped.
 * @throws LineError
 */
export function commandWordsOf(text: string): string[] {
  const words = splitLine(text);
  return words[0] === 'etcdctl' || words[0] === 'etcdkit' ? words.slice(1) : words;
}

/**
 * Returns a function that finds what is wrong with a line without running it: its syntax, its
 * command and its flags. That function throws a LineError.
 */
export function lineCheck({ program, commands, terminal }: Invocation): (text: string) => void {
  const tree = programTree(program, commands);
  // With plugins, unknown commands and flags cannot be refused in advance: a plugin may handle any
  // word as a command, and parses its command line by its own rules.
  const hasPlugins = (terminal.environment.ETCDKIT_PLUGINS ?? '') !== '';
  const flagsById = new Map<string, Flags>();

  const checkCommand = ({ id, flags: own }: ManifestCommand, argv: readonly string[]) => {
    const unsuitable = unsuitability(id, argv);
    if (unsuitable !== undefined) throw new LineError(unsuitable);
    if (hasPlugins) return;
    const declared = flagsById.get(id) ?? {
      ...PROGRAMS[program].globalFlags,
      ...declaredFlags(own),
      ...HELP_FLAG,
    };
    flagsById.set(id, declared);
    parseArguments(declared, argv);
  };

  return (text) => {
    const argv = commandWordsOf(text);
    if (argv.length === 0) return;
    try {
      const found = findCommand(tree, argv);
      const command = commands[found.node.id ?? ''];
      if (command === undefined) checkGroup(found);
      else checkCommand(command, found.argv);
    } catch (error) {
      if (error instanceof UnknownCommandError && hasPlugins) return;
      const isOfLine = error instanceof UnknownCommandError || error instanceof ParseError;
      throw isOfLine ? new LineError(error.message.trimEnd()) : error;
    }
  };
}

/**
 * Refuses a line that names only a group of commands, such as `lease`. Run on its own, such a line
 * would print a help page and exit with 0, so the batch would go on as if it had done its work.
 */
function checkGroup({ path, node, argv }: FoundCommand): void {
  if (argv.some((word) => /^(?:-h|--help|-v|--version)$/.test(word))) return;
  const words = path.map(({ name }) => name).join(' ');
  throw new LineError(
    `"${words}" needs one of the commands ${[...node.children.keys()].join(', ')}`,
  );
}
