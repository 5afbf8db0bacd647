import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/**
 * `role add` (etcd: etcdctl/ctlv3/command/role_command.go). As in etcdctl, `--command-timeout` does
 * not apply: the command waits until a server answers.
 */
export default class RoleAdd extends ClientCommand {
  static override summary = 'Creates a role without permissions';
  static override knownAs = ['policy add', 'acl policy|role add'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'role add <role name>';
  static override examples = ['<%= config.bin %> role add app'];
  static override section: Section = 'Authentication commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const name = singleArgument(positionals, 'role add command requires role name as its argument');
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.roleAdd(name);
      this.terminal.out(printer.roleAdd(name, response));
    });
  }
}
