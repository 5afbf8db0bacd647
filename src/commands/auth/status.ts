import { noArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

/** `auth status` (etcd: etcdctl/ctlv3/command/auth_command.go). */
export default class AuthStatus extends StateCommand {
  static override summary = 'Shows whether authentication is enabled';
  static override knownAs = [
    'login|whoami => # There is no persistent login: add --user NAME to each command. To see whether you need it',
    'auth login|whoami => # There is no persistent login: add --user NAME to each command. To see whether you need it',
  ];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'auth status';
  static override examples = ['<%= config.bin %> auth status'];
  static override section: Section = 'Authentication commands';
  static override flags = STORED_STATE_FLAGS;

  protected override async execute({
    positionals,
  }: ParsedArguments<typeof STORED_STATE_FLAGS>): Promise<void> {
    noArguments(positionals, 'auth status command does not accept any arguments');
    await this.withState('before-setup', async (state, printer) => {
      this.terminal.out(printer.authStatus(await state.authStatus()));
    });
  }
}
