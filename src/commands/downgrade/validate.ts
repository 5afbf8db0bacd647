import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { downgradeTarget } from '../../cli/cluster/downgrade-target.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { DowngradeRequest_DowngradeAction as DowngradeAction } from '../../protocol/proto/gen/etcdserverpb/rpc.js';

/** `downgrade validate` (etcd: etcdctl/ctlv3/command/downgrade_command.go). */
export default class DowngradeValidate extends ClientCommand {
  static override summary = 'Checks whether the cluster can be downgraded to a version';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'downgrade validate <TARGET_VERSION>';
  static override examples = ['<%= config.bin %> downgrade validate 3.6'];
  static override section: Section = 'Cluster maintenance commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const version = downgradeTarget(positionals);
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      const request = { action: DowngradeAction.VALIDATE, version };
      const response = await client.maintenance.downgrade(request, options);
      this.terminal.out(printer.downgradeValidate(response));
    });
  }
}
