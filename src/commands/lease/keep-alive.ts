import { boolFlag } from '../../base/flags/declaration.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand, type ClientContext } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { leaseIdArgument } from '../../cli/etcdctl/kv/lease-id.js';
import { ExitCode } from '../../cli/exit.js';
import { leaseId } from '../../cli/output/go-text.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { isEtcdError } from '../../protocol/proto/errors.js';

const FLAGS = {
  once: boolFlag('renew the lease one time, then exit'),
};

/**
 * `lease keep-alive` (etcd: etcdctl/ctlv3/command/lease_command.go). It runs until it is stopped or
 * the lease ends, so `--command-timeout` does not limit it as a whole.
 */
export default class LeaseKeepAlive extends ClientCommand<typeof FLAGS> {
  static override summary = 'Renews a lease until the command is stopped';
  static override knownAs = ['lease|session renew|refresh|extend'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'lease keep-alive [options] <leaseID>';
  static override examples = ['<%= config.bin %> lease keep-alive 694d71ddacfda227'];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const id = leaseIdArgument(
      singleArgument(input.positionals, 'lease keep-alive command needs lease ID as argument'),
    );
    await this.withClient('none', async (context) => {
      // Fail now if the context is read-only. The client's loop of renewals would take the refusal
      // for a broken connection, and keep retrying.
      context.session.requireWritable();
      const work = input.flags.once
        ? this.#renewOnce(id, context)
        : this.#renewUntilGone(id, context);
      await work.catch((error) => {
        throw callFailure(error, ExitCode.BadConnection);
      });
    });
  }

  async #renewOnce(id: bigint, { client, printer }: ClientContext): Promise<void> {
    this.terminal.out(printer.leaseKeepAlive(await client.lease.keepAliveOnce(id)));
  }

  async #renewUntilGone(id: bigint, { client, printer, session }: ClientContext): Promise<void> {
    for (;;) {
      for await (const response of client.lease.keepAlive(id)) {
        this.terminal.out(printer.leaseKeepAlive(response));
      }
      // The loop above ends when the lease is gone, but also when no server has answered in time.
      // To tell these cases apart, try one more renewal. The lease counts as gone only if the
      // cluster answers that it does not know the lease.
      try {
        const response = await client.lease.keepAliveOnce(id, session.deadline());
        this.terminal.out(printer.leaseKeepAlive(response));
      } catch (error) {
        if (isEtcdError(error, 'LeaseNotFound')) break;
        const text = (reason: string) => `lease ${leaseId(id)} cannot be renewed: ${reason}`;
        throw callFailure(error, ExitCode.BadConnection, text);
      }
    }
    if (printer.format === 'simple') {
      this.terminal.out(`lease ${leaseId(id)} expired or revoked.\n`);
    }
  }
}
