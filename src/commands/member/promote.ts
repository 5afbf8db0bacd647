import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { memberArgument, memberIdOf } from '../../cli/cluster/member-id.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

/** `member promote` (etcd: etcdctl/ctlv3/command/member_command.go). */
export default class MemberPromote extends ClientCommand {
  static override summary = 'Promotes a learner to a voting member';
  static override description =
    'Makes a learner a voting member. The learner must have caught up with the leader.';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'member promote <memberID>';
  static override examples = ['<%= config.bin %> member promote 8e9e05c52164694d'];
  static override section: Section = 'Cluster maintenance commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const member = memberArgument(positionals, this.invocation.program);
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      const id = await memberIdOf(member, client, options);
      const response = await client.cluster.memberPromote(id, options);
      this.terminal.out(printer.memberPromote(id, response));
    });
  }
}
