import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { memberArgument, memberIdOf } from '../../cli/cluster/member-id.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/** `member remove` (etcd: etcdctl/ctlv3/command/member_command.go). */
export default class MemberRemove extends ClientCommand {
  static override summary = 'Removes a member from the cluster';
  static override knownAs = [
    'leave|force-leave|drain',
    'node|peer remove',
    'operator raft remove-peer',
    'cluster forget',
  ];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'member remove <memberID>';
  static override examples = ['<%= config.bin %> member remove 8e9e05c52164694d'];
  static override section: Section = 'Cluster maintenance commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const member = memberArgument(positionals, this.invocation.program);
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      const id = await memberIdOf(member, client, options);
      const response = await client.cluster.memberRemove(id, options);
      this.terminal.out(printer.memberRemove(id, response));
    });
  }
}
