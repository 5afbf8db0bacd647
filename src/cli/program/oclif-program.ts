import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Config, Plugin } from '@oclif/core/config';
import type { Hook, Hooks } from '@oclif/core/interfaces';
import { settings } from '@oclif/core/settings';
import { withShellAndHome } from '../../base/platform/process/shell-and-home.js';
import { type CommandNode, findCommand, UnknownCommandError } from '../args/command-tree.js';
import type { Invocation } from '../bases/base-command.js';
import type { ManifestCommands } from '../catalog/manifest.js';
import { programTree } from '../catalog/program-tree.js';
import type { ProgramName } from '../catalog/programs.js';
import { HelpRequested } from '../exit.js';
import { reportFailure } from '../terminal/failure-report.js';
import { exitAfterFlush, prepareStreams, processTerminal } from '../terminal/terminal.js';
import { wantsDebug } from './debug-flag.js';
import { type Dispatcher, runCommandLine } from './main.js';
import { describeCommand, loadPlugins, ownError } from './plugins.js';

/**
 * Lets oclif load the program and its plugins and run a command line, then ends the process.
 * @param plugins the value of ETCDKIT_PLUGINS
 * @param closeCache saves the compiled code, before V8's flags change
 */
export async function runWithOclif(
  program: ProgramName,
  argv: readonly string[],
  plugins: string,
  closeCache: () => void,
): Promise<void> {
  prepareStreams();
  const tuneForLongRun = async (): Promise<void> => {
    const { tuneHeap } = await import('../../base/platform/process/tune-runtime.js');
    closeCache();
    await tuneHeap();
  };
  let dispatcher: OclifDispatcher;
  try {
    dispatcher = new OclifDispatcher(program, await loadConfig(plugins), tuneForLongRun);
    await dispatcher.init(argv);
  } catch (error) {
    return exitAfterFlush(reportFailure(ownError(error), processTerminal, wantsDebug(argv)));
  }
  exitAfterFlush(await runCommandLine(dispatcher, argv, processTerminal));
}

/**
 * oclif ignores most errors of hooks. With this subclass, such an error ends the command, so that a
 * plugin's hook can forbid a command by throwing.
 */
class StrictConfig extends Config {
  override async runHook<Event extends keyof Hooks>(
    event: Event,
    options: Hooks[Event]['options'],
    timeout?: number,
    captureErrors?: boolean,
  ): Promise<Hook.Result<Hooks[Event]['return']>> {
    const result = await super.runHook(event, options, timeout, captureErrors);
    const [failure] = result.failures;
    if (failure !== undefined && captureErrors !== true) throw failure.error;
    return result;
  }
}

async function loadConfig(pluginNames: string): Promise<Config> {
  // Always load the built JavaScript. Without this setting, oclif would look for TypeScript sources
  // for some values of NODE_ENV.
  settings.enableAutoTranspile = false;
  const root = join(fileURLToPath(import.meta.url), '../../..');
  const pjson = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const own = new Plugin({ root, pjson, isRoot: true });
  await own.load();
  const plugins = [own, ...(await loadPlugins(pluginNames, own.root))];
  // If oclif is given the plugins, it does not search for others.
  const byName = new Map(plugins.map((plugin) => [plugin.name, plugin]));
  const config = new StrictConfig({ root: own.root, plugins: byName });
  await withShellAndHome(() => config.load());
  return config;
}

/** Finds a command among oclif's by cobra's rules, and lets oclif load and run it. */
class OclifDispatcher implements Dispatcher {
  readonly program: ProgramName;
  readonly commands: ManifestCommands;
  readonly tuneForLongRun: () => Promise<void>;
  readonly #config: Config;
  readonly #tree: CommandNode;

  constructor(program: ProgramName, config: Config, tuneForLongRun: () => Promise<void>) {
    this.program = program;
    this.tuneForLongRun = tuneForLongRun;
    this.#config = config;
    this.commands = Object.fromEntries(
      config.commands.map((command) => [command.id, describeCommand(command)]),
    );
    this.#tree = programTree(program, this.commands);
  }

  find(argv: readonly string[]) {
    return findCommand(this.#tree, argv);
  }

  async init(argv: readonly string[]): Promise<void> {
    let command: { id: string | undefined; argv: readonly string[] };
    try {
      const found = this.find(argv);
      command = { id: found.node.id, argv: found.argv };
    } catch (error) {
      if (!(error instanceof UnknownCommandError)) throw error;
      command = { id: error.id, argv: error.argv };
    }
    await this.#config.runHook('init', { id: command.id, argv: [...command.argv] });
  }

  async run(id: string, words: readonly string[], invocation: Invocation): Promise<void> {
    const argv = [...words];
    const command = this.#config.findCommand(id, { must: true });
    // A plugin's command that extends oclif's `Command` instead of our `BaseCommand` has no
    // `programs`. It does not handle `--help` itself, so that is done here.
    const isPlainOclif = command.programs === undefined;
    if (isPlainOclif && asksForHelp(argv)) throw new HelpRequested();
    // oclif passes only its configuration to a command, so the invocation is attached to that. The
    // commands of a batch may run at the same time, so each gets an object of its own that inherits
    // from the shared configuration.
    const config: Config = Object.assign(Object.create(this.#config), { invocation });
    let error: Error | undefined;
    try {
      const run = () => config.runCommand(id, argv, command);
      // oclif's own `Command` loads the configuration once more.
      await (isPlainOclif ? withShellAndHome(run) : run());
    } catch (failure) {
      error = failure as Error;
      throw ownError(failure);
    } finally {
      await config.runHook('finally', { id, argv, Command: command, error });
    }
  }

  async runUnknown({ id, argv }: UnknownCommandError): Promise<boolean> {
    try {
      const { successes } = await this.#config.runHook('command_not_found', {
        id,
        argv: [...argv],
      });
      return successes.length > 0;
    } catch (error) {
      throw ownError(error);
    }
  }
}

function asksForHelp(argv: readonly string[]): boolean {
  const first = argv.find((word) => ['--help', '--'].includes(word));
  return first === '--help';
}
