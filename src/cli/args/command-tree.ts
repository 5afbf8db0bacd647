/**
 * Finds the command that a command line names, such as `lease grant` in `--endpoints host:2379
 * lease grant 60`. etcd's tools do that with the Go library cobra. Scripts rely on its rules, which
 * differ from oclif's, so they are implemented here.
 */

import { argumentBytes } from '../../base/argument-bytes.js';
import { type Flag, type Flags, standsAlone } from '../../base/flags/declaration.js';
import { quoteGo } from '../../base/go-format.js';
import { suggestionsFor } from '../../base/suggestions.js';

/** A word of the command line: a command (`id` is set), a group of subcommands, or both. */
export interface CommandNode {
  readonly name: string;
  /** The oclif id of the command; undefined if the word is only a group. */
  readonly id: string | undefined;
  /** Flags of this word that all its subcommands accept too. */
  readonly inheritedFlags: Flags;
  /**
   * Whether an unknown subcommand is an error. Otherwise a group prints its help page, as in cobra,
   * and a command takes the word as an argument.
   */
  readonly requiresSubcommand: boolean;
  readonly children: ReadonlyMap<string, CommandNode>;
}

/** The command that a command line names. */
export interface FoundCommand {
  /** The words from the root to the command. */
  readonly path: readonly CommandNode[];
  readonly node: CommandNode;
  /** The command line without the command words. */
  readonly argv: readonly string[];
}

/** The command line names no known command. */
export class UnknownCommandError extends Error {
  override readonly name = 'UnknownCommandError';
  /** The oclif id that the command would have. */
  readonly id: string;
  /** The command line without the command words. */
  readonly argv: readonly string[];

  constructor(message: string, id = '', argv: readonly string[] = []) {
    super(message);
    this.id = id;
    this.argv = argv;
  }
}

/**
 * Finds the command of a command line by cobra's rules: flags may precede the command words, a
 * unique prefix of a word is enough, and an exact match wins over a prefix.
 *
 * While the command is not found yet, its flags are unknown. So a flag is assumed to take the next
 * word as its value, unless the program or a group found so far declares it as a switch. This
 * applies even to `--help`. In `etcdctl --prefix get k`, `get` is therefore taken for the value of
 * `--prefix`, and the command that is searched for is `k`.
 *
 * If a command takes arguments and also has subcommands, like etcd-dump-logs, a word is a
 * subcommand only if it comes first and further arguments follow it: `etcd-dump-logs completion`
 * reads the directory `completion`.
 * @throws UnknownCommandError if a word names no command where one is required
 */
export function findCommand(root: CommandNode, argv: readonly string[]): FoundCommand {
  const path = [root];
  let node = root;
  let flags: Flags = root.inheritedFlags;
  let rest = argv;
  for (;;) {
    const words = wordPositions(rest, flags);
    const first = words[0];
    const word = first === undefined ? undefined : rest[first];
    const isArgument = node.id !== undefined && (first !== 0 || rest.length === 1);
    const child = word === undefined || isArgument ? undefined : matchChild(node, word);
    if (first === undefined || child === undefined) {
      if (word !== undefined && node.requiresSubcommand && node.children.size > 0) {
        const id = [...path.slice(1).map(({ name }) => name), word].join(':');
        const others = rest.filter((_, at) => at !== first);
        throw new UnknownCommandError(unknownCommandText(path, word), id, others);
      }
      return { path, node, argv: rest };
    }
    node = child;
    path.push(child);
    flags = { ...flags, ...child.inheritedFlags };
    rest = rest.toSpliced(first, 1);
  }
}

function matchChild(node: CommandNode, word: string): CommandNode | undefined {
  const exact = node.children.get(word);
  if (exact !== undefined) return exact;
  const matches = [...node.children.values()].filter((child) => child.name.startsWith(word));
  return matches.length === 1 ? matches[0] : undefined;
}

/** Returns the positions in `argv` of the words that are neither flags nor values of flags. */
function wordPositions(argv: readonly string[], flags: Flags): number[] {
  const shorts = new Map<string | undefined, Flag>(
    Object.values(flags).map((flag) => [flag.char, flag]),
  );
  const positions: number[] = [];
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? '';
    if (word === '--') break;
    const takesNext =
      !word.includes('=') &&
      ((word.startsWith('--') && !standsAlone(flags[word.slice(2)])) ||
        (/^-[^-]$/.test(word) && !standsAlone(shorts.get(word.slice(1)))));
    if (takesNext) at += 1;
    else if (word !== '' && !word.startsWith('-')) positions.push(at);
  }
  return positions;
}

function unknownCommandText(path: readonly CommandNode[], word: string): string {
  const parent = path.map(({ name }) => name).join(' ');
  const text = `unknown command ${quoteGo(argumentBytes(word))} for "${parent}"`;
  const suggestions = suggestionsFor(word, [...(path.at(-1)?.children.keys() ?? [])]);
  if (suggestions.length === 0) return text;
  return `${text}\n\nDid you mean this?\n${suggestions.map((name) => `\t${name}\n`).join('')}`;
}
