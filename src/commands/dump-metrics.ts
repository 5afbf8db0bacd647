import { errorMessage } from '../base/errors.js';
import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { BaseCommand } from '../cli/bases/base-command.js';
import type { ProgramName } from '../cli/catalog/programs.js';
import { metricDocumentation } from '../cli/cluster/metric-families.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { ToolLogger } from '../cli/terminal/tool-log.js';
import { readMetrics } from '../client/server-metrics.js';

const FLAGS = {
  addr: valueFlag(
    'string',
    '',
    'URL of the metrics to list; without it, those of an etcdkit server in memory',
  ),
  'download-ver': valueFlag('string', '', 'not available: etcdkit downloads no releases of etcd'),
  debug: boolFlag('enable debug logging'),
};

const TIMEOUT_MILLIS = 5_000;

/**
 * `dump-metrics`: lists the metrics that a server offers, as documentation, without their values
 * (etcd: tools/etcd-dump-metrics). Unlike etcd's tool, which also writes a key, it only reads from
 * the server at `--addr`.
 */
export default class DumpMetrics extends BaseCommand<typeof FLAGS> {
  static override summary = 'Prints the names, descriptions and labels of all metrics';
  static override usage = 'dump-metrics';
  static override examples = ['<%= config.bin %> dump-metrics'];
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcd-dump-metrics'];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    if (flags['download-ver'] !== '') {
      throw new CommandFailure(
        ExitCode.Error,
        'etcdkit does not download releases of etcd; start that release and use --addr http://localhost:2379/metrics',
      );
    }
    const level = flags.debug ? 'debug' : 'info';
    const logger = new ToolLogger(this.terminal, level, undefined, 'commands/dump-metrics.ts');
    const text =
      flags.addr === '' ? await this.#ownMetrics() : await this.#fetch(flags.addr, logger);
    await this.write(metricDocumentation(text));
  }

  /** Starts a server in memory and returns its metrics. */
  async #ownMetrics(): Promise<string> {
    const { startPrivateServer } = await import('../server/private-server.js');
    const server = await startPrivateServer();
    return server.metrics().finally(() => server.stop());
  }

  async #fetch(address: string, logger: ToolLogger): Promise<string> {
    logger.debug('fetching metrics', { endpoint: address });
    const [, endpoint = '', path] = /^((?:https?:\/\/)?[^/]*)(\/.*)?$/.exec(address) ?? [];
    const { environment } = this.terminal;
    try {
      return await readMetrics({ endpoint, path: path ?? '/', environment }, TIMEOUT_MILLIS);
    } catch (error) {
      const text = `failed to fetch metrics: ${errorMessage(error)}`;
      throw new CommandFailure(ExitCode.Error, text, { cause: error });
    }
  }
}
