import { boolFlag } from '../../base/flags/declaration.js';
import { singleArgument } from '../../cli/frame/args/argument-count.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { ClientCommand } from '../../cli/frame/bases/client-command.js';
import type { Section } from '../../cli/frame/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import type { Printer } from '../../cli/output/printer.js';
import type { AuthClient } from '../../client/auth-client.js';

const FLAGS = { detail: boolFlag('also show which keys each role may read and write') };

/**
 * `user get` (etcd: etcdctl/ctlv3/command/user_command.go). As in etcdctl, `--command-timeout` does
 * not apply: the command waits until a server answers.
 */
export default class UserGet extends ClientCommand<typeof FLAGS> {
  static override summary = 'Shows the roles of a user';
  static override knownAs = ['acl getuser'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'user get <user name> [options]';
  static override examples = ['<%= config.bin %> user get alice --detail'];
  static override section: Section = 'Authentication commands';
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const name = singleArgument(positionals, 'user get command requires user name as its argument');
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.userGet(name);
      if (!flags.detail) {
        this.terminal.out(printer.userGet(name, response));
        return;
      }
      this.terminal.out(`User: ${name}\n`);
      for (const role of response.roles) await this.#printRole(role, client.auth, printer);
    });
  }

  /**
   * As in etcdctl, the `User:` line and the blank line before each role are printed in every output
   * format.
   */
  async #printRole(role: string, auth: AuthClient, printer: Printer): Promise<void> {
    this.terminal.out('\n');
    this.terminal.out(printer.roleGet(role, await auth.roleGet(role)));
  }
}
