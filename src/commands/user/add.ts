import {
  boolFlag,
  type FlagValues,
  type SecretText,
  secretFlag,
} from '../../base/flags/declaration.js';
import { revealText, secretText } from '../../base/flags/secret-flags.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { newPassword } from '../../cli/etcdctl/auth/new-password.js';
import { badArguments } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import type { AuthUserAddRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';

const FLAGS = {
  interactive: boolFlag('prompt for the password; with =false, read it from standard input', {
    defaultOn: true,
  }),
  'new-user-password': secretFlag('all', 'password of the new user, instead of a prompt'),
  'no-password': boolFlag('the user has no password and authenticates with a client certificate'),
};

type NewUser = Pick<AuthUserAddRequest, 'name' | 'options'> & { readonly password: SecretText };

/**
 * `user add` (etcd: etcdctl/ctlv3/command/user_command.go). As in etcdctl, `--command-timeout` does
 * not apply: the command waits until a server answers.
 */
export default class UserAdd extends ClientCommand<typeof FLAGS> {
  static override summary = 'Creates a user without roles';
  static override knownAs = ['useradd|adduser', 'acl setuser'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'user add <user name or user:password> [options]';
  static override examples = [
    '<%= config.bin %> user add alice',
    '<%= config.bin %> user add alice --no-password',
  ];
  static override section: Section = 'Authentication commands';
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const argument = singleArgument(
      positionals,
      'user add command requires user name as its argument',
    );
    const user = await this.#newUser(argument, flags);
    await this.withClient('none', async ({ client, printer }) => {
      const request = { ...user, password: revealText(user.password) };
      this.terminal.out(printer.userAdd(user.name, await client.auth.userAdd(request)));
    });
  }

  /**
   * Parses `name` or `name:password`. As in etcdctl, a colon separates the password only if neither
   * `--no-password` nor `--new-user-password` is given.
   */
  async #newUser(argument: string, flags: FlagValues<typeof FLAGS>): Promise<NewUser> {
    const options = { noPassword: flags['no-password'] };
    if (options.noPassword) return { name: argument, password: '', options };
    const given = flags['new-user-password'];
    if (given !== '') return { name: argument, password: given, options };
    const colon = argument.indexOf(':');
    if (colon === 0) throw badArguments('empty user name is not allowed');
    if (colon > 0) {
      const password = secretText(argument.slice(colon + 1));
      return { name: argument.slice(0, colon), password, options };
    }
    const password = await newPassword(this.terminal, argument, flags.interactive);
    return { name: argument, password, options };
  }
}
