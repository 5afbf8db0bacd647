import { boolFlag } from '../../base/flags/declaration.js';
import { shownText } from '../../base/shown-key.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import type { Printer } from '../../cli/output/printer.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';
import type { ClusterState } from '../../tools/read/cluster-state/cluster-state.js';

const FLAGS = {
  detail: boolFlag('also show which keys each role may read and write'),
  ...STORED_STATE_FLAGS,
};

/**
 * `user get` (etcd: etcdctl/ctlv3/command/user_command.go). As in etcdctl, `--command-timeout` does
 * not apply: the command waits until a server answers.
 */
export default class UserGet extends StateCommand<typeof FLAGS> {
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
    await this.withState('none', async (state, printer) => {
      const response = await state.user(name);
      if (!flags.detail) {
        this.terminal.out(printer.userGet(name, response));
        return;
      }
      this.terminal.out(`User: ${this.terminal.outIsTerminal ? shownText(name) : name}\n`);
      for (const role of response.roles) await this.#printRole(role, state, printer);
    });
  }

  /**
   * As in etcdctl, the `User:` line and the blank line before each role are printed in every output
   * format.
   */
  async #printRole(role: string, state: ClusterState, printer: Printer): Promise<void> {
    this.terminal.out('\n');
    this.terminal.out(printer.roleGet(role, await state.role(role)));
  }
}
