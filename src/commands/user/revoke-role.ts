import { twoArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/**
 * `user revoke-role` (etcd: etcdctl/ctlv3/command/user_command.go). As in etcdctl,
 * `--command-timeout` does not apply: the command waits until a server answers.
 */
export default class UserRevokeRole extends ClientCommand {
  static override summary = 'Revokes a role from a user';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'user revoke-role <user name> <role name>';
  static override examples = ['<%= config.bin %> user revoke-role alice app'];
  static override section: Section = 'Authentication commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const [user, role] = twoArguments(
      positionals,
      'user revoke-role requires user name and role name as its argument',
    );
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.userRevokeRole(user, role);
      this.terminal.out(printer.userRevokeRole(user, role, response));
    });
  }
}
