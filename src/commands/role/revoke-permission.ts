import { argumentBytes } from '../../base/argument-bytes.js';
import { boolFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { permissionRange } from '../../cli/etcdctl/auth/permission-range.js';
import { badArguments } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

const FLAGS = {
  prefix: boolFlag('the permission was granted with --prefix'),
  'from-key': boolFlag('the permission was granted with --from-key'),
};

/**
 * `role revoke-permission` (etcd: etcdctl/ctlv3/command/role_command.go). As in etcdctl,
 * `--command-timeout` does not apply: the command waits until a server answers.
 */
export default class RoleRevokePermission extends ClientCommand<typeof FLAGS> {
  static override summary = 'Revokes a permission from a role';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'role revoke-permission <role name> <key> [endkey]';
  static override examples = ['<%= config.bin %> role revoke-permission app /app/ --prefix'];
  static override section: Section = 'Authentication commands';
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const [role, key, end] = positionals;
    if (role === undefined || key === undefined) {
      throw badArguments(
        'role revoke-permission command requires role name and key [endkey] as its argument',
      );
    }
    const range = permissionRange(key, end, flags);
    await this.withClient('none', async ({ client, printer }) => {
      const response = await client.auth.roleRevokePermission({ role, ...range });
      // As in etcdctl, print an empty key as it was typed, although a zero byte was sent.
      const typed = { key: argumentBytes(key), rangeEnd: range.rangeEnd };
      this.terminal.out(printer.roleRevokePermission(role, typed, response));
    });
  }
}
