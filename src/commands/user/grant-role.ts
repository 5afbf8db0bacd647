import { twoArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/**
 * `user grant-role` (etcd: etcdctl/ctlv3/command/user_command.go). As in etcdctl,
 * `--command-timeout` does not apply: the command waits until a server answers.
 */
export default class UserGrantRole extends ClientCommand {
  static override summary = 'Grants a role to a user';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'user grant-role <user name> <role name>';
  static override examples = ['<%= config.bin %> user grant-role alice app'];
  static override section: Section = 'Authentication commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const [user, role] = twoArguments(
      positionals,
      'user grant command requires user name and role name as its argument',
    );
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.userGrantRole(user, role);
      this.terminal.out(printer.userGrantRole(user, role, response));
    });
  }
}
