import { valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

const FLAGS = {
  consistency: valueFlag(
    'string',
    'l',
    "l (linearizable) reads the latest list; s (serializable) reads the member's own copy, which may be behind",
    {
      values: ['l', 's'],
    },
  ),
  ...STORED_STATE_FLAGS,
};

/** `member list` (etcd: etcdctl/ctlv3/command/member_command.go). */
export default class MemberList extends StateCommand<typeof FLAGS> {
  static override summary = 'Lists the members of the cluster';
  static override description =
    `Lists the members of the cluster. The simple format has one line per member: its id, whether it has
started, its name, its peer URLs, its client URLs, and whether it is a learner.`;
  static override knownAs = [
    'members|nodes|peers',
    'cluster members|nodes',
    'node|peer list',
    'catalog nodes',
  ];
  static override formats = [...RESPONSE_FORMATS, 'table', 'csv'] as const;
  static override usage = 'member list';
  static override examples = ['<%= config.bin %> member list -w table'];
  static override section: Section = 'Cluster maintenance commands';
  static override flags = FLAGS;
  protected override readonly moreFormats = ['csv', 'jsonl', 'yaml'] as const;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    if (flags.consistency !== 'l' && flags.consistency !== 's') {
      // The message always says "l", whatever was given. etcdctl prints the default of `get
      // --consistency` here by mistake, and this command copies the mistake so that its output is
      // the same.
      throw new CommandFailure(ExitCode.BadFeature, 'unknown consistency flag "l"');
    }
    await this.withState('before-setup', async (state, printer) => {
      const response = await state.members(flags.consistency === 'l');
      this.terminal.out(printer.memberList(response));
    });
  }
}
