import { valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { CONFIRM_FLAGS } from '../../cli/args/grammar.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { MaintainCommand } from '../../cli/cluster/maintain/maintain-command.js';
import { badArguments } from '../../cli/exit.js';
import { defragmentationSteps } from '../../tools/cluster/maintain/plan.js';

const FLAGS = {
  ...CONFIRM_FLAGS,
  'min-free': valueFlag(
    'string',
    '10%',
    'skip members whose database has less free space than this',
  ),
};

/**
 * `maintain defrag`, which only etcdkit has: defragments a cluster while it keeps serving requests.
 */
export default class MaintainDefrag extends MaintainCommand<typeof FLAGS> {
  static override summary = 'Defragments all voting members, one after another';
  static override description =
    'Prints a plan and, with --yes or after confirmation on a terminal, carries it out: the most fragmented member first and the leader last, after a leadership transfer. Between two steps all members must have caught up. It stops if anything unexpected happens. A script needs --yes or --dry-run. One endpoint is enough; the other members are found through it.';
  static override knownAs = ['defragment|repack|shrink'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'maintain defrag';
  static override changesCluster = true;
  static override examples = [
    '<%= config.bin %> maintain defrag',
    '# Only heavily fragmented members, without confirmation\n<%= config.bin %> maintain defrag --min-free 45% --yes',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const minFree = fraction(input.flags['min-free']);
    this.requireFormat();
    await this.withSession(async (session) => {
      const { members, state } = await this.examine(session);
      const steps = defragmentationSteps(state, minFree);
      const text =
        steps.length > 0
          ? undefined
          : `No ${state.members.some(({ isLearner }) => isLearner) ? 'voting ' : ''}member has ${input.flags['min-free']} free. --min-free=0% defragments them anyway.\n`;
      await this.offer({ state, members, steps, text }, session);
    });
  }
}

/** @throws CommandFailure */
function fraction(text: string): number {
  const value = /^\d+(\.\d+)?%$/.test(text) ? Number.parseFloat(text) / 100 : Number.NaN;
  if (value >= 0 && value <= 1) return value;
  throw badArguments('--min-free must be a percentage such as 45%');
}
