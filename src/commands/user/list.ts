import { noArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

/**
 * `user list` (etcd: etcdctl/ctlv3/command/user_command.go). As in etcdctl, `--command-timeout`
 * does not apply: the command waits until a server answers.
 */
export default class UserList extends StateCommand {
  static override summary = 'Lists all users';
  static override knownAs = ['users', 'acl list|users'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'user list';
  static override examples = ['<%= config.bin %> user list'];
  static override section: Section = 'Authentication commands';
  static override flags = STORED_STATE_FLAGS;

  protected override async execute({
    positionals,
  }: ParsedArguments<typeof STORED_STATE_FLAGS>): Promise<void> {
    noArguments(positionals, 'user list command requires no arguments');
    await this.withState('none', async (state, printer) => {
      this.terminal.out(printer.userList(await state.users()));
    });
  }
}
