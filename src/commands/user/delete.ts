import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/**
 * `user delete` (etcd: etcdctl/ctlv3/command/user_command.go). As in etcdctl, `--command-timeout`
 * does not apply: the command waits until a server answers.
 */
export default class UserDelete extends ClientCommand {
  static override summary = 'Deletes a user';
  static override knownAs = ['userdel', 'acl deluser'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'user delete <user name>';
  static override examples = ['<%= config.bin %> user delete alice'];
  static override section: Section = 'Authentication commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const name = singleArgument(
      positionals,
      'user delete command requires user name as its argument',
    );
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.userDelete(name);
      this.terminal.out(printer.userDelete(name, response));
    });
  }
}
