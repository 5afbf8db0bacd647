import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { DowngradeRequest_DowngradeAction as DowngradeAction } from '../../protocol/proto/gen/etcdserverpb/rpc.js';

/** `downgrade cancel` (etcd: etcdctl/ctlv3/command/downgrade_command.go). Arguments are ignored. */
export default class DowngradeCancel extends ClientCommand {
  static override summary = 'Cancels a downgrade in progress';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'downgrade cancel';
  static override examples = ['<%= config.bin %> downgrade cancel'];
  static override section: Section = 'Cluster maintenance commands';

  protected override async execute(): Promise<void> {
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      const request = { action: DowngradeAction.CANCEL, version: '' };
      const response = await client.maintenance.downgrade(request, options);
      this.terminal.out(printer.downgradeCancel(response));
    });
  }
}
