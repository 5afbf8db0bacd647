import { restoreArguments } from './args/argument-bytes.js';
import {
  type CommandNode,
  type FoundCommand,
  findCommand,
  UnknownCommandError,
} from './args/command-tree.js';
import { ParseError, parseArguments } from './args/flag-set.js';
import { boolFlag, type Flags } from './args/flags.js';
import type { BaseCommand, BatchContext, Invocation } from './base-command.js';
import { ExitCode, HelpRequested } from './exit.js';
import { endBySignals } from './first-process.js';
import {
  type CommandIds,
  type ManifestCommands,
  readCommandIds,
  readManifest,
} from './manifest.js';
import { programTree, treeOfWords } from './program-tree.js';
import { PROGRAMS, type ProgramName } from './programs.js';
import { exitAfterFlush, processTerminal, type Terminal } from './terminal.js';

/** Returns the location of a file of this package. The compiled code is in dist/cli/. */
const located = (path: string): URL => new URL(path, import.meta.url);
const readAllCommands = (): ManifestCommands => readManifest(located('../../oclif.manifest.json'));

/**
 * The build inlines the command ids into the bundles that are optimized for startup time. Where
 * this constant is not defined, the ids are read from a file.
 */
declare const COMMAND_IDS: CommandIds | undefined;
const commandIds = (): CommandIds | undefined =>
  typeof COMMAND_IDS === 'undefined' ? readCommandIds(located('command-ids.json')) : COMMAND_IDS;

const HELP_FLAG = { help: boolFlag('help', { short: 'h' }) };
/** `--version` without a command does the same as the command `version`. */
const VERSION_FLAG = { version: boolFlag('version', { short: 'v' }) };

/** The module of a command. */
export interface CommandModule {
  readonly default: new (
    argv: readonly string[],
    invocation: Invocation,
  ) => Pick<BaseCommand<never>, 'run'>;
}

/**
 * Loads a command by its id.
 * @param argv the whole command line
 */
export type LoadCommand = (id: string, argv: readonly string[]) => Promise<CommandModule>;

/** Loads only the file of the command. */
const loadFile: LoadCommand = (id) =>
  import(located(`../commands/${id.replaceAll(':', '/')}.js`).href);

/** Runs the program under one of its names, then ends the process. */
export async function main(program: ProgramName, load: LoadCommand = loadFile): Promise<void> {
  endBySignals(process);
  const argv = await commandLine();
  exitAfterFlush(await runCommandLine(program, argv, processTerminal, load));
}

/** The commands of a program. They are read once, even if the process runs many command lines. */
interface ProgramCommands {
  readonly program: ProgramName;
  /** Undefined if the code runs from src/, as in tests. */
  readonly ids: readonly string[] | undefined;
  readonly commands: ManifestCommands;
  readonly tree: CommandNode;
}

let known: ProgramCommands | undefined;

function commandsOf(program: ProgramName): ProgramCommands {
  if (known?.program === program) return known;
  let commands: ManifestCommands | undefined;
  let tree: CommandNode | undefined;
  known = {
    program,
    ids: commandIds()?.[program],
    // Most commands do not need these, and reading them takes time.
    get commands() {
      commands ??= readAllCommands();
      return commands;
    },
    get tree() {
      tree ??= programTree(program, this.commands);
      return tree;
    },
  };
  return known;
}

/**
 * Finds the command that a command line selects. First searches a partial tree with only the
 * commands that match one of the arguments. Builds the whole tree only if that search finds no
 * command.
 * @throws UnknownCommandError
 */
function find(known: ProgramCommands, argv: readonly string[]): FoundCommand {
  const { program, ids = [] } = known;
  const found = findCommand(treeOfWords(program, ids, argv), argv);
  return found.node.id === undefined ? findCommand(known.tree, argv) : found;
}

/**
 * Finds, loads and runs the command.
 * @returns the exit code; errors are printed, not thrown
 */
export async function runCommandLine(
  program: ProgramName,
  argv: readonly string[],
  terminal: Terminal,
  load: LoadCommand = loadFile,
  batch?: BatchContext,
): Promise<number> {
  const known = commandsOf(program);
  // Require a second argument: a lone `__complete` can be a directory name for etcd-dump-logs.
  if (argv[0]?.startsWith('__complete') && argv.length > 1) {
    const { answerCompletion } = await import('./completion/answer.js');
    return answerCompletion(program, argv, known.commands, terminal);
  }
  let found: FoundCommand | undefined;
  try {
    found = find(known, argv);
    const runLine: Invocation['runLine'] = (line, lineTerminal, context) =>
      runCommandLine(program, line, lineTerminal, load, context);
    const invocation: Invocation = {
      program,
      terminal,
      get commands() {
        return known.commands;
      },
      runLine,
      batch,
    };
    await runFound(found, invocation, (id) => load(id, argv));
    return ExitCode.Success;
  } catch (error) {
    return await report(error, { known, found, terminal, debug: wantsDebug(argv) });
  }
}

async function runFound(
  found: FoundCommand,
  invocation: Invocation,
  load: (id: string) => Promise<CommandModule>,
): Promise<void> {
  if (found.node.id === undefined) {
    const inherited: Flags = Object.assign({}, ...found.path.map((node) => node.inheritedFlags));
    const versionNode = found.path.length === 1 ? found.node.children.get('version') : undefined;
    const { flags } = parseArguments(
      { ...inherited, ...HELP_FLAG, ...(versionNode === undefined ? {} : VERSION_FLAG) },
      found.argv,
    );
    if (versionNode === undefined || flags.help || !flags.version) throw new HelpRequested();
    const version = { path: [found.node, versionNode], node: versionNode, argv: [] };
    await runFound(version, invocation, load);
    return;
  }
  const module = await load(found.node.id);
  await new module.default(found.argv, invocation).run();
}

/** What {@link report} needs to know about the command that failed. */
interface FailedCommand {
  readonly known: ProgramCommands;
  /** Undefined if the command line names no command. */
  readonly found: FoundCommand | undefined;
  readonly terminal: Terminal;
  readonly debug: boolean;
}

async function report(error: unknown, failed: FailedCommand): Promise<number> {
  const { known, found, terminal } = failed;
  const { program } = known;
  if (error instanceof UnknownCommandError) {
    terminal.error(`Error: ${error.message}\nRun '${program} --help' for usage.\n`);
    if (PROGRAMS[program].repeatsErrors) terminal.out(`${error.message}\n`);
    return ExitCode.Error;
  }
  if (error instanceof HelpRequested && found !== undefined) {
    const { goFlagUsage, helpPage } = await import('./help.js');
    if (PROGRAMS[program].hasGoFlags) terminal.error(goFlagUsage(program, found, known.commands));
    else terminal.out(helpPage(program, found, known.commands));
    return ExitCode.Success;
  }
  if (error instanceof ParseError && found !== undefined) {
    const { goFlagUsage, usagePage } = await import('./help.js');
    if (PROGRAMS[program].hasGoFlags) {
      terminal.error(`${error.message}\n${goFlagUsage(program, found, known.commands)}`);
      return ExitCode.GoUsage;
    }
    terminal.error(`Error: ${error.message}\n${usagePage(program, found, known.commands)}\n`);
    if (PROGRAMS[program].repeatsErrors) terminal.out(`${error.message}\n`);
    return ExitCode.Error;
  }
  const { reportFailure } = await import('./failure-report.js');
  const { failurePrefix } = await import('./go-log.js');
  return reportFailure(error, terminal, failed.debug, failurePrefix(program));
}

/** Searches the raw arguments, because the command line may not have been parsed. */
function wantsDebug(argv: readonly string[]): boolean {
  return argv.some((word) => /^--debug(=(1|t|T|true|TRUE|True))?$/.test(word));
}

/** Returns the arguments. On Linux, bytes that are not UTF-8 are preserved. */
async function commandLine(): Promise<string[]> {
  const argv = process.argv.slice(2);
  if (process.platform !== 'linux' || !argv.some((word) => word.includes('\ufffd'))) return argv;
  const { readFile } = await import('node:fs/promises');
  return restoreArguments(argv, await readFile('/proc/self/cmdline'));
}
