import { argumentBytes } from '../base/argument-bytes.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { shellWord } from '../base/shell-word.js';
import { printable } from '../cli/diagnose/member-findings.js';
import { memberPlaces, WAL_DIRS_FLAG } from '../cli/diagnose/member-places.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { DatabaseCommand } from '../cli/frame/bases/database-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import { shownKey } from '../cli/output/shown-value.js';
import { besideOf, salvageCommand } from '../tools/diagnose/doctor/advice.js';
import type { MemberPlace } from '../tools/replay/examination/member-files.js';
import type { Survivor, Survivors } from '../tools/replay/examination/survivors.js';

type Flags = typeof WAL_DIRS_FLAG;

const COLUMNS = ['DIRECTORY', 'MEMBER', 'COMMITTED', 'LAST ENTRY', 'TERM', 'PROBLEM'];

/** `pick-survivor`, which only etcdkit has: compares the data of members after a loss of quorum. */
export default class PickSurvivor extends DatabaseCommand<Flags> {
  static override summary = 'Says which of several stopped members has the most data';
  static override description =
    'For a cluster that has lost the majority of its members for good. Compares the logs and the keys of the remaining ones, and prints the command that continues with the one that has the most. Reads only; the members must be stopped.';
  static override formats = ['simple', 'json', 'table'] as const;
  static override usage = 'pick-survivor <data dir>...';
  static override examples = ['<%= config.bin %> pick-survivor infra1.etcd infra2.etcd'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = WAL_DIRS_FLAG;

  protected override async execute({ positionals, flags }: ParsedArguments<Flags>): Promise<void> {
    if (positionals.length === 0) {
      throw badArguments('pick-survivor requires the data directories of the stopped members');
    }
    const format = this.requireFormat();
    const places = await memberPlaces(positionals, flags['wal-dir']);
    const { examineSurvivors } = await import('../tools/replay/examination/survivors.js');
    const label = `reading ${shownKey(argumentBytes(positionals.join(', ')))}`;
    const found = await this.reading(label, (onProgress) =>
      examineSurvivors(nodeFs, places, onProgress),
    );
    const { members, best, differences, salvageable } = found;
    const sources = salvageable.map((path) => ({ ...places[positionals.indexOf(path)], path }));
    const salvage = salvageCommand(sources, best ? besideOf(best.path, 'new') : 'NEW_DATA_DIR');
    // etcd itself would drop entries or stop, and etcdkit would convert the directory.
    const needsSalvage = best?.program === 'etcd' && !best.isEtcd;
    const command =
      best && (needsSalvage ? salvage : commandFor(best, places[members.indexOf(best)]));
    if (format === 'json') {
      await this.write(`${JSON.stringify({ members, best: best?.path, command, differences })}\n`);
    } else {
      const { table } = await import('../cli/output/table-printer.js');
      const lines = [
        ...differences.map(({ text }) => `${text}.`),
        ...members
          .filter(({ running }) => running)
          .map(({ path }) => `A server is using ${path}: stop it, and compare again.`),
        ...(best && command ? advice(found, best, command, salvage) : []),
      ];
      await this.write(table(COLUMNS, members.map(cells)));
      await this.write(lines.map((line) => `${printable(line)}\n`).join(''));
    }
    if (best !== undefined) return;
    const options = sources.length === 0 ? {} : { hint: `this saves what is left: ${salvage}` };
    throw new CommandFailure(
      ExitCode.Error,
      'none of the members can start with its data',
      options,
    );
  }
}

function cells(survivor: Survivor): string[] {
  const { path, memberId, committedIndex, lastIndex, lastTerm, problem = '' } = survivor;
  const numbers = [committedIndex, lastIndex, lastTerm].map(String);
  const shown = problem === '' ? '' : shownKey(Buffer.from(problem));
  return [shownKey(argumentBytes(path)), memberId, ...numbers, shown];
}

function advice(
  { members: survivors, owner }: Survivors,
  best: Survivor,
  command: string,
  salvage: string,
): string[] {
  const longest = Math.max(...survivors.map(({ lastIndex }) => lastIndex));
  const lost = longest - best.committedIndex;
  const most = `${shownKey(argumentBytes(best.path))} has the most: all entries up to ${best.committedIndex}.`;
  if (command === salvage) {
    return [
      most,
      'If a majority of the members can still start, start those. Otherwise do not use --force-new-cluster, with which etcd would drop entries of this member or stop. This builds a cluster of one for etcd, and prints how to put it in place:',
      `  ${salvage}`,
    ];
  }
  return [
    most,
    ...(lost > 0
      ? [
          `The last ${lost === 1 ? 'entry' : `${lost} entries`} may have been confirmed to clients, and would be lost. If a majority of the members can still start, start those instead: then nothing is lost. Otherwise \`${salvage}\` keeps them.`,
        ]
      : []),
    ...survivors
      .filter(({ committedIndex }) => committedIndex > best.committedIndex)
      .map(
        ({ path, committedIndex }) =>
          `${shownKey(argumentBytes(path))} cannot start, but had entries up to ${committedIndex}. \`etcdkit salvage\` may save more from it.`,
      ),
    'Copy the directory, then continue with this member as a new cluster of one. Add the other flags that it had, such as those for URLs and TLS:',
    `  ${command}`,
    ...(owner
      ? [`Run it as the member's own user (${owner}), or else chown its new files afterwards.`]
      : []),
    'When it runs, start it again without --force-new-cluster, and add new members with empty directories. Never start the other old members with their data again: they could continue the old cluster beside this one.',
  ];
}

function commandFor({ path, name, isEtcd }: Survivor, place: MemberPlace | undefined): string {
  const program = isEtcd ? 'etcd' : 'etcdkit serve';
  const named = name === '' ? '' : ` --name ${shellWord(name)}`;
  const log = place?.walDirectory ? ` --wal-dir ${shellWord(place.walDirectory)}` : '';
  return `${program}${named} --data-dir ${shellWord(path)}${log} --force-new-cluster`;
}
