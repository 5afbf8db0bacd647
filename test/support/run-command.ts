import { Readable } from 'node:stream';
import { findCommand } from '../../src/cli/args/command-tree.js';
import type { BaseCommand, Invocation } from '../../src/cli/bases/base-command.js';
import { readManifest } from '../../src/cli/catalog/manifest.js';
import { programTree } from '../../src/cli/catalog/program-tree.js';
import type { ProgramName } from '../../src/cli/catalog/programs.js';
import { type Dispatcher, runCommandLine } from '../../src/cli/program/main.js';
import { reportFailure } from '../../src/cli/terminal/failure-report.js';

type CommandClass = new (
  argv: readonly string[],
  invocation: Invocation,
) => Pick<BaseCommand<never>, 'run'>;

export interface CommandOptions {
  /** Default: `etcdctl`. */
  readonly program?: ProgramName;
  readonly stdin?: string | Buffer;
  /** In place of `stdin`: is started when the command first reads its input. */
  readonly typed?: AsyncIterable<string>;
  /** Whether stderr is a terminal. Default: no. */
  readonly errorIsTerminal?: boolean;
  /** Whether stdout is a terminal. Default: no. */
  readonly outIsTerminal?: boolean;
  /** Whether stdin is a terminal. Default: no. */
  readonly inIsTerminal?: boolean;
  readonly columns?: number;
  readonly environment?: Readonly<Record<string, string>>;
}

export interface CommandResult {
  readonly stdout: string;
  readonly stderr: string;
  readonly exitCode: number;
}

/** Runs a command in this process. */
export async function runCommand(
  command: CommandClass,
  argv: readonly string[],
  {
    program = 'etcdctl',
    stdin = '',
    typed,
    errorIsTerminal = false,
    outIsTerminal = false,
    inIsTerminal = false,
    columns,
    environment = {},
  }: CommandOptions = {},
): Promise<CommandResult> {
  const output = { stdout: '', stderr: '' };
  const terminal = {
    environment,
    stdin: Readable.from(typed ?? (stdin === '' ? [] : [stdin]), { objectMode: false }),
    errorIsTerminal,
    outIsTerminal,
    inIsTerminal,
    columns,
    out: (content: string | Uint8Array) => {
      output.stdout += Buffer.from(content).toString();
    },
    error: (content: string | Uint8Array) => {
      output.stderr += Buffer.from(content).toString();
    },
  };
  const invocation: Invocation = { program, terminal, commands: {} };
  let exitCode = 0;
  try {
    await new command(argv, invocation).run();
  } catch (error) {
    exitCode = reportFailure(error, terminal, false);
  }
  return { ...output, exitCode };
}

/** Runs a whole command line in this process, by default with no terminal. */
export async function runLine(
  program: ProgramName,
  argv: readonly string[],
  {
    stdin = '',
    environment = {},
    outIsTerminal = false,
    errorIsTerminal = false,
  }: Pick<CommandOptions, 'stdin' | 'environment' | 'outIsTerminal' | 'errorIsTerminal'> = {},
): Promise<{ stdout: Buffer; stderr: Buffer; exitCode: number }> {
  const stdout: Buffer[] = [];
  const stderr: Buffer[] = [];
  const exitCode = await runCommandLine(sourceDispatcher(program), argv, {
    environment,
    stdin: Readable.from(stdin.length === 0 ? [] : [stdin], { objectMode: false }),
    errorIsTerminal,
    outIsTerminal,
    out: (content) => void stdout.push(Buffer.from(content)),
    error: (content) => void stderr.push(Buffer.from(content)),
  });
  return { stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr), exitCode };
}

/** Reading the manifest takes longer than most commands do. */
const dispatchers: Partial<Record<ProgramName, Dispatcher>> = {};

/** Runs the commands of a program from their source files, for `runCommandLine`. */
export function sourceDispatcher(program: ProgramName): Dispatcher {
  dispatchers[program] ??= createDispatcher(program);
  return dispatchers[program];
}

function createDispatcher(program: ProgramName): Dispatcher {
  const commands = readManifest(new URL('../../oclif.manifest.json', import.meta.url));
  const tree = programTree(program, commands);
  return {
    program,
    commands,
    find: (argv) => findCommand(tree, argv),
    async run(id, argv, invocation) {
      const file = new URL(`../../src/commands/${id.replaceAll(':', '/')}.ts`, import.meta.url);
      const module: { default: CommandClass } = await import(/* @vite-ignore */ file.href);
      await new module.default(argv, invocation).run();
    },
  };
}
