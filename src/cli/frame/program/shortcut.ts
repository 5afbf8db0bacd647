/**
 * The fast way to run a command. Loading oclif takes longer than a `get` or a `put` itself, and
 * scripts call these hundreds of times. So the build also puts the commands that declare
 * `hasShortcut` into a bundle without oclif, and this file runs them from there.
 */

import { findCommand } from '../args/command-tree.js';
import type { Invocation } from '../bases/base-command.js';
import { readManifest } from '../catalog/manifest.js';
import { treeOfWords } from '../catalog/program-tree.js';
import type { ProgramName } from '../catalog/programs.js';
import { exitAfterFlush, processTerminal } from '../terminal/terminal.js';
import { type Dispatcher, runCommandLine } from './main.js';

type CommandClass = new (
  argv: readonly string[],
  invocation: Invocation,
) => { run(): Promise<void> };

/**
 * Runs a command that has `hasShortcut` without oclif, then ends the process.
 * @param classes the classes of these commands, by id
 * @param ids the ids of all commands of the program
 * @returns false, without running anything, if the command line names a command that is not in
 *   `classes`. The caller then loads oclif.
 */
export async function runShortcut(
  classes: Readonly<Record<string, CommandClass>>,
  program: ProgramName,
  ids: readonly string[],
  argv: readonly string[],
): Promise<boolean> {
  const found = findCommand(treeOfWords(program, ids, argv), argv);
  if (!Object.hasOwn(classes, found.node.id ?? '')) return false;
  const dispatcher: Dispatcher = {
    program,
    get commands() {
      return readManifest(new URL('../../oclif.manifest.json', import.meta.url));
    },
    find: () => found,
    run: (id, rest, invocation) => new (classes[id] as CommandClass)(rest, invocation).run(),
  };
  exitAfterFlush(await runCommandLine(dispatcher, argv, processTerminal));
  return true;
}
