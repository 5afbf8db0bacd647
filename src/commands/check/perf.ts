import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import { LOAD_NAMES, loadModel } from '../../cli/etcdctl/check/load-model.js';
import { checkPerformance } from '../../cli/etcdctl/check/performance-check.js';
import { refuseStrayArguments } from '../../cli/etcdctl/endpoint/stray-arguments.js';

const FLAGS = {
  load: valueFlag(
    'string',
    's',
    'how many clients write, and how fast: s (small), m (medium), l (large) or xl (xLarge)',
    { values: LOAD_NAMES },
  ),
  prefix: valueFlag('string', '/etcdctl-check-perf/', 'write the test keys under this prefix'),
  'auto-compact': boolFlag('afterwards, compact the whole history of the cluster'),
  'auto-defrag': boolFlag('afterwards, defragment the members to free disk space'),
};

/**
 * `check perf`: puts keys at a fixed rate for a minute and judges the rate and the latencies (etcd:
 * etcdctl/ctlv3/command/check.go). A signal such as Ctrl-C ends the writes early.
 */
export default class CheckPerf extends ClientCommand<typeof FLAGS> {
  static override summary = 'Benchmarks the write performance of a cluster';
  static override knownAs = ['bench|benchmark|redis-benchmark'];
  static override usage = 'check perf [options]';
  static override examples = ['<%= config.bin %> check perf --load s'];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    refuseStrayArguments(this.parsedArguments.positionals, this.invocation.program);
    const options = {
      model: loadModel(flags.load),
      prefix: flags.prefix,
      compacts: flags['auto-compact'],
      defragments: flags['auto-defrag'],
    };
    // `--command-timeout` is declared as a duration, so its value is a number of milliseconds.
    const timeoutMillis = Number(this.parsedArguments.flags['command-timeout']);
    await this.withSession((session) =>
      checkPerformance(session, this.terminal, options, timeoutMillis),
    );
  }
}
