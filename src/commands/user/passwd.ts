import { boolFlag } from '../../base/flags/declaration.js';
import { revealText } from '../../base/flags/secret-flags.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { newPassword } from '../../cli/etcdctl/auth/new-password.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

const FLAGS = {
  interactive: boolFlag('prompt for the password; with =false, read it from standard input', {
    defaultOn: true,
  }),
};

/**
 * `user passwd` (etcd: etcdctl/ctlv3/command/user_command.go). As in etcdctl, `--command-timeout`
 * does not apply: the command waits until a server answers.
 */
export default class UserPasswd extends ClientCommand<typeof FLAGS> {
  static override summary = 'Sets a new password for a user';
  static override knownAs = ['user password|set-password'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'user passwd <user name> [options]';
  static override examples = ['<%= config.bin %> user passwd alice'];
  static override section: Section = 'Authentication commands';
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const name = singleArgument(
      positionals,
      'user passwd command requires user name as its argument',
    );
    const password = await newPassword(this.terminal, name, flags.interactive);
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.userChangePassword(name, revealText(password));
      this.terminal.out(printer.userChangePassword(response));
    });
  }
}
