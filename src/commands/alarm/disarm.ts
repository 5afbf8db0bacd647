import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { badArguments } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/** `alarm disarm` (etcd: etcdctl/ctlv3/command/alarm_command.go). */
export default class AlarmDisarm extends ClientCommand {
  static override summary = 'Disarms all alarms';
  static override knownAs = ['alarm clear|reset|delete'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'alarm disarm';
  static override examples = ['<%= config.bin %> alarm disarm'];
  static override section: Section = 'Cluster maintenance commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    if (positionals.length > 0) throw badArguments('alarm disarm command accepts no arguments');
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      this.terminal.out(printer.alarm(await client.maintenance.alarmDisarmAll(options)));
    });
  }
}
