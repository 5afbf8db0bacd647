import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import { checkDataScale } from '../../cli/etcdctl/check/data-scale-check.js';
import { LOAD_NAMES, loadModel } from '../../cli/etcdctl/check/load-model.js';
import { refuseStrayArguments } from '../../cli/etcdctl/endpoint/stray-arguments.js';

const FLAGS = {
  load: valueFlag(
    'string',
    's',
    'how many keys to write: s (small), m (medium), l (large) or xl (xLarge)',
    { values: LOAD_NAMES },
  ),
  prefix: valueFlag('string', '/etcdctl-check-datascale/', 'write the test keys under this prefix'),
  'auto-compact': boolFlag('afterwards, compact the whole history of the cluster'),
  'auto-defrag': boolFlag('afterwards, defragment the members to free disk space'),
};

/**
 * `check datascale`: measures how much memory a server needs for additional keys (etcd:
 * etcdctl/ctlv3/command/check.go). `--command-timeout` does not limit how long the test runs.
 */
export default class CheckDatascale extends ClientCommand<typeof FLAGS> {
  static override summary = 'Measures how much memory a member needs for a number of keys';
  static override description =
    'Writes test keys and reports how much the memory of a member grew. Only the first of --endpoints is measured.';
  static override usage = 'check datascale [options]';
  static override examples = ['<%= config.bin %> check datascale --load s'];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    refuseStrayArguments(this.parsedArguments.positionals, this.invocation.program);
    const options = {
      model: loadModel(flags.load),
      prefix: flags.prefix,
      compacts: flags['auto-compact'],
      defragments: flags['auto-defrag'],
    };
    await this.withSession((session) => checkDataScale(session, this.terminal, options));
  }
}
