import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

/**
 * `role get` (etcd: etcdctl/ctlv3/command/role_command.go). As in etcdctl, `--command-timeout` does
 * not apply: the command waits until a server answers.
 */
export default class RoleGet extends StateCommand {
  static override summary = 'Shows which keys a role may read and write';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'role get <role name>';
  static override examples = ['<%= config.bin %> role get app'];
  static override section: Section = 'Authentication commands';
  static override flags = STORED_STATE_FLAGS;

  protected override async execute({
    positionals,
  }: ParsedArguments<typeof STORED_STATE_FLAGS>): Promise<void> {
    const name = singleArgument(positionals, 'role get command requires role name as its argument');
    await this.withState('none', async (state, printer) => {
      const response = await state.role(name);
      this.terminal.out(printer.roleGet(name, response));
    });
  }
}
