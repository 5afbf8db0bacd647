import { argumentBytes } from '../base/argument-bytes.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { requireNoShortfall } from '../base/shortfall.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { DatabaseCommand } from '../cli/bases/database-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { shownKey } from '../cli/output/shown-value.js';
import { recoverySteps, survivorAdvice, survivorTable } from '../cli/salvage/survivor-report.js';
import { argumentsOf, COPY_NOTE, MEMBER_FLAGS } from '../cli/sources/member-flags.js';
import { memberPlaces, WAL_DIRS_FLAG } from '../cli/sources/member-places.js';
import { examineSurvivors } from '../tools/replay/examination/survivors.js';

const FLAGS = { ...WAL_DIRS_FLAG, ...MEMBER_FLAGS };

type Flags = typeof FLAGS;

/**
 * `pick-survivor`, which only etcdkit has. A cluster that has lost the majority of its members for
 * good must be started anew from one of the remaining members. This command compares their data
 * directories, and says which one loses the fewest changes.
 */
export default class PickSurvivor extends DatabaseCommand<Flags> {
  static override summary = 'Finds the best member to recover from after quorum loss';
  static override description =
    'For disaster recovery after permanent quorum loss. Compares the WALs and the keys of the surviving members, and prints the command that recovers the cluster without dropping a write that one of them has. Name the directory of this machine first. Exits with 7 if other members may have had later writes, as with one survivor of three. Changes nothing; the members must be stopped.';
  static override formats = ['simple', 'json', 'table'] as const;
  static override usage = 'pick-survivor <data dir>...';
  static override examples = ['<%= config.bin %> pick-survivor infra1.etcd infra2.etcd'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<Flags>): Promise<void> {
    const { flags } = input;
    const positionals = await this.openMembers(argumentsOf(input));
    if (positionals.length === 0) {
      throw badArguments('pick-survivor requires the data directories of the stopped members');
    }
    const format = this.requireFormat();
    const places = await memberPlaces(positionals, flags['wal-dir']);
    const label = `reading ${shownKey(argumentBytes(positionals.join(', ')))}`;
    const found = await this.reading(label, (onProgress) =>
      examineSurvivors(nodeFs, places, onProgress),
    );
    const { members, best, differences } = found;
    const steps = recoverySteps(found, places, positionals);
    if (format === 'json') {
      const commands = { command: best && steps.salvage, force_new_cluster_command: steps.forced };
      const json = { members, best: best?.path, ...commands, differences };
      await this.write(`${JSON.stringify(json)}\n`);
    } else {
      await this.write(
        survivorTable(members.map((each) => ({ ...each, path: this.typedPath(each.path) }))),
      );
      await this.write(survivorAdvice(found, steps));
    }
    if (this.readsCopies) this.terminal.error(COPY_NOTE);
    requireNoShortfall(found.shortfalls);
    if (best !== undefined) return;
    const hint = `this saves what is left: ${steps.salvage}`;
    const options = steps.salvage === undefined ? {} : { hint };
    throw new CommandFailure(
      ExitCode.Error,
      'none of the members can start with intact data',
      options,
    );
  }
}
