import { valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { memberArgument, memberIdOf } from '../../cli/cluster/member-id.js';
import { peerUrlsArgument } from '../../cli/cluster/peer-urls.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

const FLAGS = {
  'peer-urls': valueFlag(
    'string',
    '',
    'new URLs at which the other members reach this one, separated by commas',
  ),
};

/** `member update` (etcd: etcdctl/ctlv3/command/member_command.go). */
export default class MemberUpdate extends ClientCommand<typeof FLAGS> {
  static override summary = 'Changes the peer URLs of a member';
  static override formats = RESPONSE_FORMATS;
  static override usage = 'member update <memberID> [options]';
  static override examples = [
    '<%= config.bin %> member update 8e9e05c52164694d --peer-urls http://10.0.0.5:2380',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override flags = FLAGS;

  protected override async execute({
    positionals,
    flags,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const member = memberArgument(positionals, this.invocation.program);
    const peerURLs = await peerUrlsArgument(flags['peer-urls']);
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      const id = await memberIdOf(member, client, options);
      const response = await client.cluster.memberUpdate({ ID: id, peerURLs }, options);
      this.terminal.out(printer.memberUpdate(id, response));
    });
  }
}
