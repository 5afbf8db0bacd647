import type { ParsedArguments } from '../cli/args/flag-set.js';
import { BaseCommand } from '../cli/bases/base-command.js';
import { CONNECTION_FLAGS } from '../cli/catalog/global-flags.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments } from '../cli/exit.js';
import { requestFault } from '../testing/fault-client.js';
import { faultRows, requireFault } from '../testing/faults.js';

const FLAGS = {};
const USAGE_WIDTH = Math.max(...faultRows().map(([usage]) => usage.length));

/**
 * `fault`, which only etcdkit has. A test that runs under `etcdkit exec` calls it to disturb its
 * temporary cluster, for example to kill the leader, and to see how the tested program copes. The
 * command sends the request to the `exec` process, which carries it out.
 */
export default class Fault extends BaseCommand<typeof FLAGS> {
  static override summary = 'Injects a fault into the temporary etcd of "exec"';
  static override description =
    `Injects a fault into the etcd that "exec" has started for this program, and returns when it
has taken effect. It finds that etcd only through ETCDKIT_FAULT_URL, never through
endpoints, so it cannot hit a real cluster.

${faultRows()
  .map(([usage, effect]) => `  ${usage.padEnd(USAGE_WIDTH)}  ${effect}`)
  .join('\n')}

MEMBER is m1, m2 and so on, or "leader" or "follower", whose name is then printed.
Without it, the fault affects all members.`;
  static override formats = ['simple', 'json'] as const;
  static override usage = 'fault <name> [arguments]';
  static override examples = [
    '# In a script that "exec" runs\n<%= config.bin %> fault compact',
    '# Kill the leader of a cluster\n<%= config.bin %> fault kill leader',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({
    given,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const [name, ...args] = positionals;
    if (name === undefined)
      throw badArguments('fault requires a name; "etcdkit fault --help" lists them');
    const flag = [...CONNECTION_FLAGS, 'context'].find((each) => given.has(each));
    if (flag !== undefined) {
      throw badArguments(`fault acts only on the etcd of "etcdkit exec", so it takes no --${flag}`);
    }
    requireFault(name, args);
    const isJson = this.requireFormat() === 'json';
    const result = await requestFault(this.terminal.environment, positionals);
    if (result.warning !== undefined) this.terminal.error(`Warning: ${result.warning}\n`);
    for (const line of isJson ? [JSON.stringify(result)] : result.members)
      this.terminal.out(`${line}\n`);
  }
}
