/**
 * The fast way to run a command. Loading oclif takes longer than a `get` or a `put` itself, and
 * scripts call these hundreds of times. So this file runs the commands that declare `hasShortcut`
 * without it.
 */

import { join } from 'node:path';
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
 * @param id the command that the line probably names
 * @param ids the ids of all commands of the program
 * @returns false, without running anything, if the command line names another command. The caller
 *   then loads oclif.
 */
export async function runShortcut(
  id: string,
  program: ProgramName,
  ids: readonly string[],
  argv: readonly string[],
): Promise<boolean> {
  const found = findCommand(treeOfWords(program, ids, argv), argv);
  if (found.node.id !== id) return false;
  const file = join(__dirname, '../commands', `${id.replaceAll(':', '/')}.cjs`);
  const Command: CommandClass = require(file).default;
  const dispatcher: Dispatcher = {
    program,
    get commands() {
      return readManifest(new URL('../../oclif.manifest.json', import.meta.url));
    },
    find: () => found,
    run: (_, rest, invocation) => new Command(rest, invocation).run(),
  };
  exitAfterFlush(await runCommandLine(dispatcher, argv, processTerminal));
  return true;
}
