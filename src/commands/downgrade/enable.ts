import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { downgradeTarget } from '../../cli/cluster/downgrade-target.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { DowngradeRequest_DowngradeAction as DowngradeAction } from '../../protocol/proto/gen/etcdserverpb/rpc.js';

/** `downgrade enable` (etcd: etcdctl/ctlv3/command/downgrade_command.go). */
export default class DowngradeEnable extends ClientCommand {
  static override summary = 'Prepares the cluster for members of an older version';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'downgrade enable <TARGET_VERSION>';
  static override examples = ['<%= config.bin %> downgrade enable 3.6'];
  static override section: Section = 'Cluster maintenance commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const version = downgradeTarget(positionals);
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      const request = { action: DowngradeAction.ENABLE, version };
      const response = await client.maintenance.downgrade(request, options);
      this.terminal.out(printer.downgradeEnable(response));
    });
  }
}
