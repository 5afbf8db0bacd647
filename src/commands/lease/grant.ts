import { errorMessage } from '../../base/errors.js';
import { clampToSafe, parseGoInt } from '../../base/flags/flag-values.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { badArguments, ExitCode } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/** `lease grant` (etcd: etcdctl/ctlv3/command/lease_command.go). */
export default class LeaseGrant extends ClientCommand {
  static override summary = 'Grants a lease with a TTL in seconds';
  static override knownAs = ['session create'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'lease grant <ttl>';
  static override examples = ['<%= config.bin %> lease grant 60'];
  static override section: Section = 'Key-value commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const ttl = ttlOf(singleArgument(positionals, 'lease grant command needs TTL argument'));
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      const response = await client.lease.grant({ TTL: ttl }, options).catch((error) => {
        throw callFailure(error, ExitCode.Error, (text) => `failed to grant lease (${text})`);
      });
      this.terminal.out(printer.leaseGrant(response));
    });
  }
}

function ttlOf(text: string): number {
  try {
    return clampToSafe(parseGoInt(text, 10));
  } catch (error) {
    const cause = errorMessage(error);
    throw badArguments(`bad TTL (${cause})`);
  }
}
