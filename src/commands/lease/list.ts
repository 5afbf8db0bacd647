import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { ExitCode } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

/**
 * `lease list` (etcd: etcdctl/ctlv3/command/lease_command.go). As in etcdctl, `--command-timeout`
 * does not apply: the command waits until a server answers.
 */
export default class LeaseList extends StateCommand {
  static override summary = 'Lists the IDs of all active leases';
  static override knownAs = ['leases', 'session list'];
  static override formats = [...RESPONSE_FORMATS, 'csv'] as const;
  static override usage = 'lease list';
  static override examples = ['<%= config.bin %> lease list'];
  static override section: Section = 'Key-value commands';
  static override flags = STORED_STATE_FLAGS;
  protected override readonly moreFormats = ['csv', 'jsonl', 'yaml'] as const;

  protected override async execute(): Promise<void> {
    await this.withState('none', async (state, printer) => {
      const response = await state.leases().catch((error) => {
        throw callFailure(error, ExitCode.BadConnection);
      });
      this.terminal.out(printer.leaseList(response));
    });
  }
}
