import { noArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

/**
 * `role list` (etcd: etcdctl/ctlv3/command/role_command.go). As in etcdctl, `--command-timeout`
 * does not apply: the command waits until a server answers.
 */
export default class RoleList extends StateCommand {
  static override summary = 'Lists all roles';
  static override knownAs = ['roles', 'acl policy|role list'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'role list';
  static override examples = ['<%= config.bin %> role list'];
  static override section: Section = 'Authentication commands';
  static override flags = STORED_STATE_FLAGS;

  protected override async execute({
    positionals,
  }: ParsedArguments<typeof STORED_STATE_FLAGS>): Promise<void> {
    noArguments(positionals, 'role list command requires no arguments');
    await this.withState('none', async (state, printer) => {
      this.terminal.out(printer.roleList(await state.roles()));
    });
  }
}
