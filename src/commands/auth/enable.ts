import { noArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import type { AuthClient } from '../../client/auth-client.js';
import type { CallOptions } from '../../client/caller.js';
import { isEtcdError } from '../../protocol/proto/errors.js';

const ROOT = 'root';

/** `auth enable` (etcd: etcdctl/ctlv3/command/auth_command.go). */
export default class AuthEnable extends ClientCommand {
  static override summary = 'Enables authentication and role-based access control';
  static override knownAs = ['auth on', 'acl bootstrap'];
  static override usage = 'auth enable';
  static override examples = ['<%= config.bin %> user add root\n<%= config.bin %> auth enable'];
  static override section: Section = 'Authentication commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    noArguments(positionals, 'auth enable command does not accept any arguments');
    await this.withClient('before-setup', async ({ client, options }) => {
      await enable(client.auth, options);
    });
    this.terminal.out('Authentication Enabled\n');
  }
}

/**
 * Enables authentication. If the user root lacks the role root, grants it first, as etcdctl does.
 */
async function enable(auth: AuthClient, options: CallOptions): Promise<void> {
  try {
    await auth.enable(options);
  } catch (error) {
    if (!isEtcdError(error, 'RootRoleNotExist')) throw error;
    await addRootRole(auth, options);
    await auth.userGrantRole(ROOT, ROOT, options);
    await auth.enable(options);
  }
}

async function addRootRole(auth: AuthClient, options: CallOptions): Promise<void> {
  try {
    await auth.roleAdd(ROOT, options);
  } catch (error) {
    if (!isEtcdError(error, 'RoleAlreadyExist')) throw error;
  }
}
