import { argumentBytes } from '../base/argument-bytes.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { shellWord } from '../base/shell-word.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { DatabaseCommand } from '../cli/frame/bases/database-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import { shownKey } from '../cli/output/shown-value.js';
import type { Survivor } from '../tools/replay/examination/survivors.js';

type NoFlags = Record<string, never>;

const COLUMNS = ['DIRECTORY', 'MEMBER', 'COMMITTED', 'LAST ENTRY', 'TERM', 'PROBLEM'];

/** `pick-survivor`, which only etcdkit has: compares the data of members after a loss of quorum. */
export default class PickSurvivor extends DatabaseCommand<NoFlags> {
  static override summary = 'Says which of several stopped members has the most data';
  static override description =
    'For a cluster that has lost the majority of its members for good. Compares the data directories of the remaining ones and prints the command that continues with the one that has the most. Reads only; the members must be stopped.';
  static override usage = 'pick-survivor <data dir>...';
  static override examples = ['<%= config.bin %> pick-survivor infra1.etcd infra2.etcd'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];

  protected override async execute({ positionals }: ParsedArguments<NoFlags>): Promise<void> {
    if (positionals.length === 0) {
      const message = 'pick-survivor requires the data directories of the stopped members';
      throw new CommandFailure(ExitCode.BadArguments, message);
    }
    const format = this.requireFormat('simple', 'json', 'table');
    const { bestSurvivor, examineSurvivor } = await import(
      '../tools/replay/examination/survivors.js'
    );
    const survivors: Survivor[] = [];
    for (const path of positionals) {
      const survivor = await this.reading(
        `reading ${shownKey(argumentBytes(path))}`,
        (onProgress) => examineSurvivor(nodeFs, path, onProgress),
      );
      survivors.push(survivor);
    }
    requireOneCluster(survivors);
    const best = bestSurvivor(survivors);
    if (format === 'json') {
      const command = best === undefined ? undefined : commandFor(best);
      await this.write(`${JSON.stringify({ members: survivors, best: best?.path, command })}\n`);
    } else {
      const { table } = await import('../cli/output/table-printer.js');
      await this.write(table(COLUMNS, survivors.map(cells)));
      if (best !== undefined) await this.write(advice(best, survivors));
    }
    if (best === undefined) {
      const [most] = survivors.toSorted(byEntries);
      const path = shellWord(most?.path ?? '');
      const hint = `this saves what is left of the one that has the most: etcdkit salvage ${path} --to NEW_DATA_DIR`;
      const options = most?.committedIndex === 0 ? {} : { hint };
      throw new CommandFailure(
        ExitCode.Error,
        'none of the members can start with its data',
        options,
      );
    }
  }
}

/** @throws CommandFailure if the directories belong to different clusters */
function requireOneCluster(survivors: readonly Survivor[]): void {
  const ids = new Set(survivors.flatMap(({ clusterId }) => (clusterId === '' ? [] : [clusterId])));
  if (ids.size < 2) return;
  const message = `the directories belong to different clusters: ${[...ids].join(', ')}`;
  throw new CommandFailure(ExitCode.BadArguments, message);
}

function byEntries(a: Survivor, b: Survivor): number {
  return b.committedIndex - a.committedIndex || b.lastIndex - a.lastIndex;
}

function cells(survivor: Survivor): string[] {
  const { path, memberId, committedIndex, lastIndex, lastTerm, problem = '' } = survivor;
  const numbers = [committedIndex, lastIndex, lastTerm].map(String);
  const shown = problem === '' ? '' : shownKey(Buffer.from(problem));
  return [shownKey(argumentBytes(path)), memberId, ...numbers, shown];
}

function advice(best: Survivor, survivors: readonly Survivor[]): string {
  const longest = Math.max(...survivors.map(({ lastIndex }) => lastIndex));
  const lost = longest - best.committedIndex;
  return [
    `${shownKey(argumentBytes(best.path))} has the most: all entries up to ${best.committedIndex}.`,
    ...(lost > 0
      ? [
          `The last ${lost === 1 ? 'entry' : `${lost} entries`} may have been confirmed to clients, and would be lost. If a majority of the members can still start, start those instead: then nothing is lost.`,
        ]
      : []),
    ...survivors
      .filter(({ committedIndex }) => committedIndex > best.committedIndex)
      .map(
        ({ path, committedIndex }) =>
          `${shownKey(argumentBytes(path))} cannot start, but had entries up to ${committedIndex}. \`etcdkit salvage\` may save more from it.`,
      ),
    'Copy the directory, then continue with this member as a new cluster of one. Add the other flags that it had, such as those for URLs and TLS:',
    `  ${commandFor(best)}`,
    'When it runs, start it again without --force-new-cluster, and add new members with empty directories. Never start the other old members with their data again: they could continue the old cluster beside this one.',
    '',
  ].join('\n');
}

function commandFor({ path, name, isEtcd }: Survivor): string {
  const program = isEtcd ? 'etcd' : 'etcdkit serve';
  const named = name === '' ? '' : ` --name ${shellWord(name)}`;
  return `${program}${named} --data-dir ${shellWord(path)} --force-new-cluster`;
}
