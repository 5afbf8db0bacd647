/**
 * Takes a command line from its words to its exit code: finds the command, runs it, and prints its
 * help page or its error. Both ways to start the program (`oclif-program.ts` and `shortcut.ts`) end
 * here, and so does each line of `batch`.
 */

import { boolFlag, type Flags } from '../../base/flags/declaration.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { printableMessage } from '../../base/shown-key.js';
import { type FoundCommand, UnknownCommandError } from '../args/command-tree.js';
import { ParseError, parseArguments } from '../args/flag-set.js';
import type { BatchContext, Invocation } from '../bases/base-command.js';
import type { ManifestCommands } from '../catalog/manifest.js';
import { PROGRAMS, type ProgramName } from '../catalog/programs.js';
import { ExitCode, HelpRequested } from '../exit.js';
import { SilenceNotice } from '../terminal/silence-notice.js';
import { processTerminal, type Terminal } from '../terminal/terminal.js';
import { unsuitability } from './batch/unsuitable-commands.js';
import { wantsDebug } from './debug-flag.js';

const HELP_FLAG = { help: boolFlag('help', { short: 'h' }) };
/** `--version` without a command does the same as the command `version`. */
const VERSION_FLAG = { version: boolFlag('version', { short: 'v' }) };

/** Commands that fill the screen, or start an editor that does. */
const OWNING_THE_SCREEN = ['edit', 'top'];

/**
 * Finds and runs the commands of a program. One implementation uses oclif. The other, in
 * `shortcut.ts`, runs the most frequent commands without loading oclif.
 */
export interface Dispatcher {
  readonly program: ProgramName;
  /** The commands of all programs, for help pages and completion. */
  readonly commands: ManifestCommands;
  readonly tuneForLongRun?: Invocation['tuneForLongRun'];
  /** @throws UnknownCommandError */
  find(argv: readonly string[]): FoundCommand;
  /** @param argv the command line without the command words */
  run(id: string, argv: readonly string[], invocation: Invocation): Promise<void>;
  /** Offers an unknown command to the plugins. Returns whether one of them has run it. */
  runUnknown?(error: UnknownCommandError): Promise<boolean>;
}

/**
 * Finds and runs the command, or prints a help page.
 * @returns the exit code; errors are printed, not thrown
 */
export async function runCommandLine(
  dispatcher: Dispatcher,
  argv: readonly string[],
  terminal: Terminal,
  batch?: BatchContext,
): Promise<number> {
  const { program } = dispatcher;
  // Shells ask for tab completions with the hidden commands `__complete...`. Require a second
  // argument, because a lone `__complete` can be the name of a directory for etcd-dump-logs.
  if (argv[0]?.startsWith('__complete') && argv.length > 1) {
    const { answerCompletion } = await import('./completion/answer.js');
    return answerCompletion(program, argv, dispatcher.commands, terminal);
  }
  let found: FoundCommand | undefined;
  try {
    found = await findOrOffer(dispatcher, argv);
    if (found !== undefined)
      await runFound(found, invocationOf(dispatcher, terminal, batch), dispatcher);
    return ExitCode.Success;
  } catch (error) {
    return await report(error, { known: dispatcher, argv, found, terminal, batch });
  }
}

function invocationOf(
  dispatcher: Dispatcher,
  terminal: Terminal,
  batch: BatchContext | undefined,
): Invocation {
  return {
    program: dispatcher.program,
    terminal,
    get commands() {
      return dispatcher.commands;
    },
    runLine: (line, lineTerminal, context) =>
      runCommandLine(dispatcher, line, lineTerminal, context),
    batch,
    tuneForLongRun: batch === undefined ? dispatcher.tuneForLongRun : undefined,
  };
}

/** Returns undefined if the command is unknown and a plugin has handled it. */
async function findOrOffer(
  dispatcher: Dispatcher,
  argv: readonly string[],
): Promise<FoundCommand | undefined> {
  try {
    return dispatcher.find(argv);
  } catch (error) {
    if (error instanceof UnknownCommandError && (await dispatcher.runUnknown?.(error)))
      return undefined;
    throw error;
  }
}

async function runFound(
  found: FoundCommand,
  invocation: Invocation,
  dispatcher: Dispatcher,
): Promise<void> {
  if (found.node.id === undefined) {
    // The line names only the program or a group, such as `lease`. That prints a help page, except
    // for `--version`.
    const inherited: Flags = Object.assign({}, ...found.path.map((node) => node.inheritedFlags));
    const versionNode = found.path.length === 1 ? found.node.children.get('version') : undefined;
    const { flags } = parseArguments(
      { ...inherited, ...HELP_FLAG, ...(versionNode === undefined ? {} : VERSION_FLAG) },
      found.argv,
    );
    if (versionNode === undefined || flags.help || !flags.version) throw new HelpRequested();
    const version = { path: [found.node, versionNode], node: versionNode, argv: [] };
    await runFound(version, invocation, dispatcher);
    return;
  }
  const { id } = found.node;
  const { argv } = found;
  const { program, terminal } = invocation;
  // A command that is silent for a while shows "working, N s". That is only for a person who runs
  // `etcdkit` directly or at the prompt of `batch`, not for the lines of a script.
  if (program !== 'etcdkit' || (terminal !== processTerminal && !terminal.keyboard)) {
    return dispatcher.run(id, argv, invocation);
  }
  // The notice is also left out for the commands that `batch` refuses (`unsuitability`). Most of
  // them run until they are interrupted, such as `watch`, so their silence is normal. And it is
  // left out for full-screen commands and plugins, which write to the screen directly, so the
  // notice could not be erased before their output.
  const isWanted = () =>
    unsuitability(id, argv) === undefined &&
    !argv.some((word) => word === '--quiet' || word === '-q') &&
    !OWNING_THE_SCREEN.includes(id) &&
    dispatcher.commands[id]?.pluginType !== 'user';
  const notice = new SilenceNotice(terminal, nodeClock, isWanted);
  try {
    await dispatcher.run(id, argv, invocationOf(dispatcher, notice, invocation.batch));
  } finally {
    notice.end();
  }
}

/** What {@link report} needs to know about the command that failed. */
interface FailedCommand {
  readonly known: Dispatcher;
  readonly argv: readonly string[];
  /** Undefined if the command line names no command. */
  readonly found: FoundCommand | undefined;
  readonly terminal: Terminal;
  readonly batch?: BatchContext | undefined;
}

/**
 * Prints the error or the help page that ended a command line, and returns the exit code. Under the
 * names of etcd's programs, the text and the stream are those of the original.
 */
async function report(error: unknown, failed: FailedCommand): Promise<number> {
  const { known, found, terminal } = failed;
  const { program } = known;
  if (program === 'etcdkit') {
    const { reportOwn } = await import('./own-report.js');
    return reportOwn(error, failed.argv, found, known, terminal, failed.batch?.input);
  }
  if (error instanceof UnknownCommandError) {
    terminal.error(`Error: ${error.message}\nRun '${program} --help' for usage.\n`);
    if (PROGRAMS[program].repeatsErrors) terminal.out(`${printableMessage(error.message)}\n`);
    return ExitCode.Error;
  }
  if (error instanceof HelpRequested && found !== undefined) {
    const { goFlagUsage, helpPage } = await import('../catalog/help.js');
    if (PROGRAMS[program].hasGoFlags) terminal.error(goFlagUsage(program, found, known.commands));
    else terminal.out(helpPage(program, found, known.commands));
    return ExitCode.Success;
  }
  if (error instanceof ParseError && found !== undefined) {
    const { goFlagUsage, usagePage } = await import('../catalog/help.js');
    if (PROGRAMS[program].hasGoFlags) {
      terminal.error(`${error.message}\n${goFlagUsage(program, found, known.commands)}`);
      return ExitCode.GoUsage;
    }
    terminal.error(`Error: ${error.message}\n${usagePage(program, found, known.commands)}\n`);
    if (PROGRAMS[program].repeatsErrors) terminal.out(`${printableMessage(error.message)}\n`);
    return ExitCode.Error;
  }
  const { reportFailure } = await import('../terminal/failure-report.js');
  const { failurePrefix } = await import('../catalog/go-log.js');
  return reportFailure(error, terminal, wantsDebug(failed.argv), failurePrefix(program));
}
