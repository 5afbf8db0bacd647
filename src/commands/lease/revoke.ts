import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { leaseIdArgument } from '../../cli/etcdctl/kv/lease-id.js';
import { ExitCode } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/** `lease revoke` (etcd: etcdctl/ctlv3/command/lease_command.go). */
export default class LeaseRevoke extends ClientCommand {
  static override summary = 'Revokes a lease and deletes its keys';
  static override knownAs = ['lease|session delete|destroy|release', 'unlock => --help'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'lease revoke <leaseID>';
  static override examples = ['<%= config.bin %> lease revoke 694d71ddacfda227'];
  static override section: Section = 'Key-value commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const id = leaseIdArgument(
      singleArgument(positionals, 'lease revoke command needs 1 argument'),
    );
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      const response = await client.lease.revoke(id, options).catch((error) => {
        throw callFailure(error, ExitCode.Error, (text) => `failed to revoke lease (${text})`);
      });
      this.terminal.out(printer.leaseRevoke(id, response));
    });
  }
}
