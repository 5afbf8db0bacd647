import { noArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';

/** `auth disable` (etcd: etcdctl/ctlv3/command/auth_command.go). */
export default class AuthDisable extends ClientCommand {
  static override summary = 'Disables authentication';
  static override knownAs = ['auth off'];
  static override usage = 'auth disable';
  static override examples = ['<%= config.bin %> auth disable --user root'];
  static override section: Section = 'Authentication commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    noArguments(positionals, 'auth disable command does not accept any arguments');
    await this.withClient('before-setup', async ({ client, options }) => {
      await client.auth.disable(options);
    });
    this.terminal.out('Authentication Disabled\n');
  }
}
