/**
 * Builds the tree of command words in which `findCommand` searches. The ids `lease:grant` and
 * `lease:list` become the word `lease` with the children `grant` and `list`. Each name of the
 * program, such as `etcdctl` or `etcdutl`, has a tree of its own commands.
 */

import type { Flags } from '../../base/flags/declaration.js';
import type { CommandNode } from '../args/command-tree.js';
import type { ManifestCommands } from './manifest.js';
import { GROUPS, PROGRAMS, type ProgramName } from './programs.js';

interface MutableNode extends CommandNode {
  id: string | undefined;
  requiresSubcommand: boolean;
  children: Map<string, MutableNode>;
}

/** Empty map shared by all words without subcommands, which are the majority. */
const NO_CHILDREN = new Map<string, MutableNode>();

/** Builds the tree of command words of a program. Children are in alphabetical order. */
export function programTree(program: ProgramName, commands: ManifestCommands): CommandNode {
  // Under etcd's own names a group with an unknown subcommand prints its help page and exits with
  // 0, as etcd's tools do.
  const root = treeOfIds(program, programIds(program, commands), program === 'etcdkit');
  root.requiresSubcommand = root.id === undefined;
  return root;
}

/**
 * Builds only the part of the tree that one command line can reach, for the start without oclif
 * (`program/shortcut.ts`): the commands whose name equals or starts with one of the line's words.
 * Building the whole tree would take longer than running most commands. Searching this tree for an
 * unknown word finds no command, but throws no error.
 * @param ids the sorted ids of the program's commands
 */
export function treeOfWords(
  program: ProgramName,
  ids: readonly string[],
  words: readonly string[],
): CommandNode {
  if (PROGRAMS[program].root !== undefined) return treeOfIds(program, ids);
  const meant = ids.filter((id) => words.some((word) => word !== '' && id.startsWith(word)));
  return treeOfIds(program, meant);
}

function treeOfIds(
  program: ProgramName,
  ids: readonly string[],
  requiresSubcommands = false,
): MutableNode {
  const root = newNode(program, PROGRAMS[program].globalFlags);
  for (const id of ids) {
    let node = root;
    for (const word of commandWords(program, id)) {
      let child = node.children.get(word);
      if (child === undefined) {
        child = newNode(word, (node === root ? GROUPS[word]?.flags : undefined) ?? {});
        child.requiresSubcommand = requiresSubcommands;
        if (node.children === NO_CHILDREN) node.children = new Map();
        node.children.set(word, child);
      }
      node = child;
    }
    node.id = id;
    node.requiresSubcommand = false;
  }
  return root;
}

/**
 * Returns the words that select a command of a program. The list is empty if the program runs that
 * command directly.
 */
export function commandWords(program: ProgramName, id: string): string[] {
  const words = id.split(':');
  return words[0] === PROGRAMS[program].root ? words.slice(1) : words;
}

function programIds(program: ProgramName, commands: ManifestCommands): readonly string[] {
  return Object.values(commands)
    .filter((command) => command.programs.includes(program))
    .map(({ id }) => id)
    .sort();
}

function newNode(name: string, inheritedFlags: Flags): MutableNode {
  return { name, id: undefined, inheritedFlags, requiresSubcommand: false, children: NO_CHILDREN };
}
