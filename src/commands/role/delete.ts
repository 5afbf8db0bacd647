import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/**
 * `role delete` (etcd: etcdctl/ctlv3/command/role_command.go). As in etcdctl, `--command-timeout`
 * does not apply: the command waits until a server answers.
 */
export default class RoleDelete extends ClientCommand {
  static override summary = 'Removes a role, also from the users who have it';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'role delete <role name>';
  static override examples = ['<%= config.bin %> role delete app'];
  static override section: Section = 'Authentication commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const name = singleArgument(
      positionals,
      'role delete command requires role name as its argument',
    );
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.roleDelete(name);
      this.terminal.out(printer.roleDelete(name, response));
    });
  }
}
