import { boolFlag } from '../../base/flags/declaration.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { leaseIdArgument } from '../../cli/etcdctl/kv/lease-id.js';
import { ExitCode } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

const FLAGS = { keys: boolFlag('also list the keys attached to the lease'), ...STORED_STATE_FLAGS };

/**
 * `lease timetolive` (etcd: etcdctl/ctlv3/command/lease_command.go). As in etcdctl,
 * `--command-timeout` does not apply: the command waits until a server answers.
 */
export default class LeaseTimeToLive extends StateCommand<typeof FLAGS> {
  static override summary = 'Shows the remaining TTL of a lease';
  static override knownAs = ['lease|session ttl|get'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'lease timetolive <leaseID> [options]';
  static override examples = ['<%= config.bin %> lease timetolive 694d71ddacfda227 --keys'];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;

  protected override get showsKeys(): boolean {
    return this.parsedArguments.flags.keys === true;
  }

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { keys } = input.flags;
    const id = leaseIdArgument(
      singleArgument(input.positionals, 'lease timetolive command needs lease ID as argument'),
    );
    await this.withState('none', async (state, printer) => {
      const response = await state.lease(id, keys).catch((error) => {
        throw callFailure(error, ExitCode.BadConnection);
      });
      this.terminal.out(printer.leaseTimeToLive(response, keys));
    });
  }
}
