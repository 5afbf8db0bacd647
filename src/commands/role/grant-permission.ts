import { boolFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { grantNote, prefixWarning } from '../../cli/etcdctl/auth/grant-note.js';
import { permissionRange, permissionType } from '../../cli/etcdctl/auth/permission-range.js';
import { badArguments } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

const FLAGS = {
  prefix: boolFlag('cover every key that starts with the given one'),
  'from-key': boolFlag('cover the given key and every key after it in byte order'),
};

/**
 * `role grant-permission` (etcd: etcdctl/ctlv3/command/role_command.go). As in etcdctl,
 * `--command-timeout` does not apply: the command waits until a server answers.
 */
export default class RoleGrantPermission extends ClientCommand<typeof FLAGS> {
  static override summary = 'Grants a role permission to read or write keys';
  static override formats = RESPONSE_FORMATS;
  static override usage =
    'role grant-permission [options] <role name> <permission type> <key> [endkey]';
  static override examples = [
    '<%= config.bin %> role grant-permission app readwrite /app/ --prefix',
  ];
  static override section: Section = 'Authentication commands';
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const [role, type, key, end] = positionals;
    if (role === undefined || type === undefined || key === undefined) {
      throw badArguments(
        'role grant command requires role name, permission type, and key [endkey] as its argument',
      );
    }
    const permType = permissionType(type);
    const range = permissionRange(key, end, flags);
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.roleGrantPermission(role, { permType, ...range });
      this.terminal.out(printer.roleGrantPermission(role, response));
    });
    // Print only on a terminal, because scripts may treat any output on stderr as a failure.
    if (!this.terminal.errorIsTerminal) return;
    this.terminal.error(grantNote(range));
    if (flags.prefix) this.terminal.error(prefixWarning(key) ?? '');
  }
}
