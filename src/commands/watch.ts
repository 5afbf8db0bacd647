import {
  WATCH_FLAGS,
  WATCH_VARIABLES,
  WatchArgumentError,
  watchArguments,
  watchEnvironment,
  watchOptions,
} from '../cli/etcdctl/watch/arguments.js';
import { watchInteractively } from '../cli/etcdctl/watch/interactive.js';
import { showWatch } from '../cli/etcdctl/watch/show.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { ClientCommand } from '../cli/frame/bases/client-command.js';
import type { Section } from '../cli/frame/catalog/programs.js';
import { ENCODING_FLAGS } from '../cli/output/encoding-flags.js';

const FLAGS = { ...WATCH_FLAGS, ...ENCODING_FLAGS };

/** `watch` (etcd: etcdctl/ctlv3/command/watch_command.go). */
export default class Watch extends ClientCommand<typeof FLAGS> {
  static override summary = 'Prints the changes of keys as they happen';
  static override usage =
    'watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]';
  static override examples = [
    '<%= config.bin %> watch greeting',
    '<%= config.bin %> watch /app/ --prefix --prev-kv',
    '<%= config.bin %> watch greeting -- sh -c \'echo "$ETCD_WATCH_KEY has changed"\'',
  ];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;
  protected override readonly moreFormats = ['csv', 'jsonl', 'k8s', 'raw', 'yaml'] as const;
  protected override readonly ownVariables = WATCH_VARIABLES;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    try {
      await this.#watch(input);
    } catch (error) {
      if (!(error instanceof WatchArgumentError)) throw error;
      throw new CommandFailure(ExitCode.BadArguments, error.message);
    }
  }

  async #watch(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const environment = watchEnvironment(this.terminal.environment);
    if (input.flags.interactive) {
      await this.withClient('none', ({ client, printer }) =>
        watchInteractively(client, this.terminal, printer, environment),
      );
      return;
    }
    const { keys, exec } = watchArguments(input, environment);
    const options = watchOptions(keys, input.flags);
    await this.withClient('none', async ({ client, printer }) => {
      await showWatch(client.watch.watch(options), exec, this.terminal, printer);
      throw new CommandFailure(ExitCode.Interrupted, 'watch is canceled by the server');
    });
  }
}
