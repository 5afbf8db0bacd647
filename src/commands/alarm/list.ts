import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { badArguments } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

/** `alarm list` (etcd: etcdctl/ctlv3/command/alarm_command.go). */
export default class AlarmList extends StateCommand {
  static override summary = 'Lists the active alarms of each member';
  static override knownAs = ['alarms|alerts'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'alarm list';
  static override examples = ['<%= config.bin %> alarm list'];
  static override section: Section = 'Cluster maintenance commands';
  static override flags = STORED_STATE_FLAGS;

  protected override async execute({
    positionals,
  }: ParsedArguments<typeof STORED_STATE_FLAGS>): Promise<void> {
    if (positionals.length > 0) throw badArguments('alarm list command accepts no arguments');
    await this.withState('before-setup', async (state, printer) => {
      this.terminal.out(printer.alarm(await state.alarms()));
    });
  }
}
