import { format } from 'node:util';
import { Command } from '@oclif/core/command';
import type { Config } from '@oclif/core/config';
import type { LoadOptions } from '@oclif/core/interfaces';
import { boolFlag, type Flags, type NoFlags } from '../../base/flags/declaration.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import { isOwnCommand, refuseEmptyValues } from '../args/empty-values.js';
import { type ParsedArguments, parseArguments } from '../args/flag-set.js';
import { parseGoArguments } from '../args/go-flag-set.js';
import { CONNECTION_FLAGS, USER_FLAGS } from '../catalog/global-flags.js';
import type { ManifestCommands } from '../catalog/manifest.js';
import { flagsIn, PROGRAMS, type ProgramName, type Section } from '../catalog/programs.js';
import type { SharedClients } from '../connection/shared-clients.js';
import { HelpRequested } from '../exit.js';
import { OUTPUT_FORMATS, type OutputFormat, supportedFormat } from '../output/output-format.js';
import { processTerminal, quietTerminal, type Terminal } from '../terminal/terminal.js';
import type { MemberInputs } from './member-inputs.js';

/** How a command was started: the name of the program, its streams, and all its commands. */
export interface Invocation {
  readonly program: ProgramName;
  readonly terminal: Terminal;
  /** All commands of the program, for help pages. */
  readonly commands: ManifestCommands;
  /** Runs another command line of the program. Returns its exit code. */
  readonly runLine?: (
    argv: readonly string[],
    terminal: Terminal,
    batch: BatchContext,
  ) => Promise<number>;
  /** Set for the commands that `batch` runs. */
  readonly batch?: BatchContext | undefined;
  /** oclif's configuration. Absent if the command was started without oclif; see `hasShortcut`. */
  readonly config?: Config;
  /**
   * Keeps the memory of a command low that may run for months. This changes the whole process for
   * good, so it is absent where the command shares one: in a batch, or in another program.
   */
  readonly tuneForLongRun?: (() => Promise<void>) | undefined;
}

/** What the commands of a batch have in common. */
export interface BatchContext {
  /**
   * The command line of `batch`. Its global flags apply to each command, unless the command sets
   * them itself.
   */
  readonly input: ParsedArguments<Flags>;
  readonly clients: SharedClients;
}

/** Flags that name a path to write to, which must not look like `user@host:dir`. */
const TARGET_FLAGS = ['to-snapshot', 'files-to', 'save-to', 'bundle', 'results', 'metrics-file'];
/** Flags that do so only in a command that declares `writesToPath`. */
const PATH_TARGET_FLAGS = ['to', 'data-dir'];

const HELP_FLAG = { help: boolFlag('help', { short: 'h' }) };

/**
 * Base of all commands. Subclasses declare `flags` and implement {@link execute}.
 *
 * The command line follows pflag's rules, so {@link run} does not use oclif's parser.
 */
export abstract class BaseCommand<Declared extends Flags = NoFlags> extends Command {
  /** The usage line as in cobra: the command word and its arguments. */
  declare static usage: string;
  /** The heading under which the root help page lists the command. */
  static section: Section = 'Utility commands';
  static override flags: Flags = {};
  static programs: readonly ProgramName[] = ['etcdkit', 'etcdctl'];
  /**
   * Whether the command starts without oclif, unless the user has named plugins. Meant for commands
   * that scripts call hundreds of times. Such a command cannot use the members of oclif's `Command`.
   */
  static hasShortcut = false;
  /** The flags that only `etcdkit` accepts, if other programs have the command too. */
  static etcdkitFlags: readonly string[] | undefined;
  /**
   * Marks a command that the real etcdctl lacks, but that this program also offers under the name
   * `etcdctl`, such as `batch`. Such a command follows etcdkit's stricter rules: for example, it
   * refuses empty values. Commands that only `etcdkit` offers do so without this mark.
   */
  static isOwn: boolean | undefined;
  /**
   * Set by commands that check something, such as `verify`. For them, a missing file or a server
   * that does not answer is just one way in which the check can fail, so they exit with 1, as for
   * any failed check. Other commands of etcdkit exit with 6 for a missing file, and with 2 for a
   * failed connection.
   */
  static givesVerdict: boolean | undefined;
  /** Whether `--to` and `--data-dir` name a path to write to; `or-cluster`: `--to` may be either. */
  static writesToPath: boolean | 'or-cluster' | undefined;

  /**
   * What git, kubectl, restic, redis-cli, Consul and etcd v2 call the command, as phrases (see
   * `program/guess/phrase.ts`). Typing such a phrase never runs the command: the error only suggests the
   * right line, such as `etcdkit del a` for `etcdkit rm a`.
   */
  static knownAs: readonly string[] | undefined;
  /** The values of `-w` that help shows and {@link requireFormat} accepts. */
  static formats: readonly OutputFormat[] | undefined;
  /** Whether `-w json` has ids as numbers, which `-w jsonl` must turn into strings. */
  static hasNumericIds: boolean | undefined;

  /** Whether an argument of one of etcdkit's own commands may be empty, as a key may. */
  static argumentMayBeEmpty(_index: number, _input: ParsedArguments<Flags>): boolean {
    return false;
  }

  readonly invocation: Invocation;
  /**
   * Whether the command's own flags must precede its first argument, because the arguments are the
   * command line of another program. In `exec npm test --watch`, the flag belongs to npm.
   */
  protected readonly hasFlagsFirst: boolean = false;
  #parsed: ParsedArguments<Flags> | undefined;
  #members: MemberInputs | undefined;
  #ownTerminal: Terminal | undefined;

  constructor(argv: readonly string[], invocation: Invocation) {
    super([...argv], invocation.config as Config);
    this.invocation = invocation;
  }

  /**
   * Called by oclif to create and run a command. oclif passes only its configuration, so
   * `program/oclif-program.ts` has attached the {@link Invocation} to that object.
   */
  static override async run<Created extends Command>(
    this: new (
      argv: string[],
      config: never,
    ) => Created,
    argv: string[] = process.argv.slice(2),
    options?: LoadOptions,
  ): Promise<ReturnType<Created['run']>> {
    const config = options as (Config & { invocation?: Invocation }) | undefined;
    const invocation = config?.invocation ?? {
      program: 'etcdkit',
      terminal: processTerminal,
      commands: {},
    };
    const command: Command = new this(argv, { ...invocation, config } as never);
    if (config?.scopedEnvVarKeys === undefined) return command.run();
    return (command as BaseCommand<never>)._run();
  }

  /**
   * Replaces oclif's `init`, which would parse the command line of the process by oclif's rules.
   */
  protected override async init(): Promise<void> {
    this.parsed = true;
  }

  /**
   * Replaces oclif's error handling: `program/main.ts` prints the error and chooses the exit code.
   */
  protected override async catch(error: Error): Promise<never> {
    throw error;
  }

  /** Prints a line through {@link terminal}, where `batch` can collect it. */
  override log(message = '', ...values: unknown[]): void {
    this.terminal.out(`${format(message, ...values)}\n`);
  }

  override logToStderr(message = '', ...values: unknown[]): void {
    this.terminal.error(`${format(message, ...values)}\n`);
  }

  protected get terminal(): Terminal {
    const terminal = this.#ownTerminal ?? this.invocation.terminal;
    return this.#members?.showOn(terminal) ?? terminal;
  }

  /**
   * Returns the paths under which members' files can be read until the command ends. An archive or
   * a directory `member` becomes a data directory, and any other name is returned as it is.
   * @throws ToolError
   */
  protected async openMembers(names: readonly string[]): Promise<string[]> {
    const { MemberInputs } = await import('./member-inputs.js');
    const { progressDisplay } = await import('../reading.js');
    const limit = this.parsedArguments.flags['max-unpacked-bytes'];
    const maxBytes = typeof limit === 'number' ? limit : undefined;
    const options = { maxBytes, onProgress: progressDisplay(this.terminal, this.format) };
    this.#members ??= new MemberInputs();
    const paths: string[] = [];
    for (const name of names) paths.push(await this.#members.open(name, options));
    return paths;
  }

  /** Whether {@link openMembers} has returned a temporary directory. */
  protected get readsCopies(): boolean {
    return this.#members?.hasCopies === true;
  }

  /** Returns what the user calls a path from {@link openMembers}. */
  protected typedPath(path: string): string {
    return this.#members?.shown(path) ?? path;
  }

  /**
   * Parses the command line, applies the checks that all commands share, and calls {@link execute}.
   * @throws ParseError, HelpRequested, CommandFailure
   */
  override async run(): Promise<void> {
    const command = this.constructor as typeof BaseCommand;
    const typed = this.#parse();
    const input = withJsonForLines(typed, command.formats);
    refuseEmptyValues(command, this.ownFlags(), input);
    const isOwn = isOwnCommand(command);
    if (input.replaced.size > 0) {
      const { checkReplaced } = await import('./command-rules.js');
      checkReplaced(input.replaced, this.declaredFlags(), this.ownFlags(), isOwn);
    }
    const targets = [...TARGET_FLAGS, ...(command.writesToPath ? PATH_TARGET_FLAGS : [])];
    for (const name of isOwn || this.invocation.program === 'etcdkit' ? targets : []) {
      const path = input.flags[name];
      if (typeof path !== 'string' || !path.includes(':')) continue;
      const { checkLocalTarget } = await import('./command-rules.js');
      await checkLocalTarget(path, name === 'to' && command.writesToPath === 'or-cluster');
    }
    this.#parsed = input;
    if (input.flags.quiet === true) this.#ownTerminal = quietTerminal(this.invocation.terminal);
    if (command.hasNumericIds && typed.flags['write-out'] === 'jsonl') {
      const { textIdTerminal } = await import('../output/text-ids.js');
      this.#ownTerminal = textIdTerminal(this.terminal);
    }
    try {
      await this.execute(input as unknown as ParsedArguments<Declared>);
    } catch (error) {
      this.#members?.correct(error);
      // etcdkit's own commands exit with 2 for a failed connection and with 6 for a missing file,
      // instead of 1. The commands of etcd's tools keep etcd's exit codes, unless etcdkit's flag
      // `--from` is used.
      const keepsCode = command.givesVerdict || (!isOwn && !input.given.has('from'));
      const failure = keepsCode
        ? error
        : (await import('./command-rules.js')).withDocumentedCode(error);
      if (this.invocation.program !== 'etcdkit' || !this.format.startsWith('json')) throw failure;
      throw (await import('../connection/error-code.js')).withErrorCode(failure);
    } finally {
      await this.#members?.close();
    }
  }

  /** @throws ParseError, HelpRequested */
  #parse(): ParsedArguments<Flags> {
    const declared = this.declaredFlags();
    const { batch, program } = this.invocation;
    if (PROGRAMS[this.invocation.program].hasGoFlags) return parseGoArguments(declared, this.argv);
    const input = parseArguments({ ...declared, ...HELP_FLAG }, this.argv, this.hasFlagsFirst);
    if (input.flags.help) throw new HelpRequested();
    return batch === undefined ? input : withGlobalFlags(input, batch.input, program);
  }

  /** The parsed command line with all flags, including those that the type of `execute` omits. */
  protected get parsedArguments(): ParsedArguments<Flags> {
    if (this.#parsed === undefined) throw new Error('the command line has not been parsed yet');
    return this.#parsed;
  }

  /**
   * The output format. An unknown one counts as `simple` here, because etcd's tools refuse it only
   * in commands that print a result. Such commands call {@link requireFormat} or get a printer.
   */
  protected get format(): OutputFormat {
    return OUTPUT_FORMATS.find((format) => format === this.#formatName()) ?? 'simple';
  }

  /**
   * Returns {@link format}, as one of the supported formats: by default those that the command
   * declares, or else all.
   * @throws CommandFailure if the format is unknown or not supported
   */
  protected requireFormat(...supported: OutputFormat[]): OutputFormat {
    const { formats = OUTPUT_FORMATS } = this.constructor as typeof BaseCommand;
    return supportedFormat(this.#formatName(), supported.length > 0 ? supported : formats);
  }

  #formatName(): unknown {
    return this.parsedArguments.flags['write-out'];
  }

  /** Writes to stdout and waits until stdout accepts more data. */
  protected async write(content: string | Uint8Array): Promise<void> {
    this.terminal.out(content);
    await this.terminal.outDrained?.();
  }

  /** Returns the flags of the command and the global flags of the program, without `--help`. */
  protected declaredFlags(): Flags {
    return { ...PROGRAMS[this.invocation.program].globalFlags, ...this.ownFlags() };
  }

  /** Returns the flags that the command itself declares. */
  protected ownFlags(): Flags {
    return flagsIn(this.invocation.program, this.constructor as typeof BaseCommand);
  }

  /** Runs the command with its parsed arguments. */
  protected abstract execute(input: ParsedArguments<Declared>): Promise<void>;
}

/**
 * Turns `-w jsonl` into `-w json` for a command that declares only the latter, so that no part of
 * the command can overlook it. The JSON of such a command has an object in each line.
 */
function withJsonForLines(
  input: ParsedArguments<Flags>,
  formats: readonly OutputFormat[] = [],
): ParsedArguments<Flags> {
  const isSame = formats.includes('json') && !formats.includes('jsonl');
  if (!isSame || input.flags['write-out'] !== 'jsonl') return input;
  return { ...input, flags: { ...input.flags, 'write-out': 'json' } };
}

/** The global flags that say which cluster to talk to, and as which user. */
const CLUSTER_FLAGS: readonly string[] = [...CONNECTION_FLAGS, ...USER_FLAGS];

/** Adds the global flags of `batch` to the command line of one of its commands. */
function withGlobalFlags(
  input: ParsedArguments<Flags>,
  batch: ParsedArguments<Flags>,
  program: ProgramName,
): ParsedArguments<Flags> {
  const global = PROGRAMS[program].globalFlags;
  // A command with its own context is meant for another cluster, so it does not inherit the batch's
  // endpoints, certificates and login. For one with its own address, `Session` decides.
  const hasContext =
    input.given.has('context') || contextNameIn(String(input.flags.endpoints)) !== undefined;
  const notInherited: readonly string[] = [
    ...(hasContext ? [...CLUSTER_FLAGS, 'context'] : []),
    ...(input.given.has('user') ? USER_FLAGS : []),
  ];
  const added = Object.entries(batch.flags).filter(
    ([name]) =>
      name in global &&
      batch.given.has(name) &&
      !input.given.has(name) &&
      !notInherited.includes(name),
  );
  if (added.length === 0) return input;
  return {
    ...input,
    flags: { ...input.flags, ...Object.fromEntries(added) },
    given: new Set([...input.given, ...added.map(([name]) => name)]),
  };
}
