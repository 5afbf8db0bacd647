import type { ParsedArguments } from '../cli/args/flag-set.js';
import { FROM_CLUSTER_FLAG } from '../cli/args/grammar.js';
import { momentOf, requireAtMostOne, timeFlag } from '../cli/args/time-flags.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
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
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { ENCODING_FLAGS } from '../cli/output/encoding-flags.js';
import { type OutputFormat, RESPONSE_FORMATS } from '../cli/output/output-format.js';

const OWN_FLAGS = {
  ...FROM_CLUSTER_FLAG,
  since: { ...timeFlag('begin with the changes after this time'), aliases: ['since-time', 'time'] },
};
const FLAGS = { ...WATCH_FLAGS, ...ENCODING_FLAGS, ...OWN_FLAGS };

/** `watch` (etcd: etcdctl/ctlv3/command/watch_command.go). */
export default class Watch extends ClientCommand<typeof FLAGS> {
  static override summary = 'Watches keys and prints their changes';
  static override knownAs = [
    'tail|follow|subscribe|listen|exec-watch',
    "monitor => '' --prefix",
    'psubscribe|subscribe GLOB => GLOB --prefix',
    'get KEY --watch|--wait => KEY',
    'log|logs|history|tail KEY -f|--follow => KEY',
    "log|logs|history|tail -f|--follow => '' --prefix",
  ];
  static override formats = [...RESPONSE_FORMATS, 'csv', 'k8s', 'raw'] as const;
  static override usage =
    'watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]';
  static override examples = [
    '<%= config.bin %> watch greeting',
    '<%= config.bin %> watch /app/ --prefix --prev-kv',
    '<%= config.bin %> watch greeting -- sh -c \'echo "$ETCD_WATCH_KEY has changed"\'',
  ];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;
  static override etcdkitFlags = Object.keys(OWN_FLAGS);
  protected override readonly moreFormats = ['csv', 'jsonl', 'k8s', 'raw', 'yaml'] as const;
  protected override readonly ownVariables = WATCH_VARIABLES;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    try {
      await this.#watch(input);
    } catch (error) {
      if (!(error instanceof WatchArgumentError)) throw error;
      throw badArguments(error.message);
    }
  }

  async #watch(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const environment = watchEnvironment(this.terminal.environment);
    const { flags, given } = input;
    requireAtMostOne(given, ['since', 'rev'], ['since', 'interactive'], ['from', 'interactive']);
    const since = given.has('since') ? momentOf(flags.since, '--since') : undefined;
    if (flags.interactive) {
      await this.withClient('none', ({ client, printer }) => {
        refuseRaw(printer.format);
        return watchInteractively(client, this.terminal, printer, environment);
      });
      return;
    }
    const { keys, exec } = watchArguments(input, environment);
    const options = watchOptions(keys, flags);
    await this.withClient(
      'none',
      async (context) => {
        const { client, printer } = context;
        const { terminal } = this;
        if (options.rangeEnd?.length) refuseRaw(printer.format);
        let request = options;
        if (since !== undefined) {
          const { firstRevisionAfter } = await import('../cli/etcdctl/watch/start-revision.js');
          const startRevision = await firstRevisionAfter(since, options, context, {
            terminal,
            flags,
          });
          request = { ...options, startRevision };
        }
        await showWatch(client.watch.watch(request), exec, terminal, printer);
        // The user ends a watch with a signal. If it ends by itself, the server has canceled it.
        throw new CommandFailure(ExitCode.Interrupted, 'watch is canceled by the server');
      },
      given.has('from') ? flags.from : '',
    );
  }
}

/** For a watch that may report several keys, whose values `-w raw` would run together. */
function refuseRaw(format: OutputFormat): void {
  if (format !== 'raw') return;
  const text =
    '-w raw prints the values of one key, but this may watch several: use -w jsonl or csv';
  throw new CommandFailure(ExitCode.BadFeature, text);
}
