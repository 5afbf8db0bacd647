/**
 * The report of `pick-survivor`. When a cluster has lost the majority of its members for good, one
 * of the remaining members (the survivors) continues as a new cluster of one. This file shows what
 * each survivor has, and gives the commands that continue with the best one.
 */

import { argumentBytes } from '../../base/argument-bytes.js';
import { printable } from '../../base/go-format.js';
import { shellWord } from '../../base/shell-word.js';
import { besideOf, salvageCommand } from '../../tools/doctor/advice.js';
import type { MemberPlace } from '../../tools/replay/examination/member-files.js';
import type { Survivor, Survivors } from '../../tools/replay/examination/survivors.js';
import { shownKey } from '../output/shown-value.js';
import { table } from '../output/table-printer.js';

const COLUMNS = ['DIRECTORY', 'MEMBER', 'COMMITTED', 'LAST ENTRY', 'TERM', 'PROBLEM'];

/** Command lines for the user to run. */
interface RecoverySteps {
  /** The recommended way to continue; undefined if no member can start. */
  readonly command: string | undefined;
  /** The `salvage` command that builds a new data directory from the data of all the members. */
  readonly salvage: string;
}

/**
 * Returns the command lines with which the user can continue the cluster.
 * @param places the data and log directories of the members, in the same order as `members`
 * @param paths the same data directories as the user has typed them
 */
export function recoverySteps(
  { members, best, hasLaterChanges, salvageable }: Survivors,
  places: readonly MemberPlace[],
  paths: readonly string[],
): RecoverySteps {
  const sources = salvageable.map((path) => ({ ...places[paths.indexOf(path)], path }));
  const salvage = salvageCommand(sources, best ? besideOf(best.path, 'new') : 'NEW_DATA_DIR');
  if (best === undefined) return { command: undefined, salvage };
  if (hasLaterChanges && sources.length > 0) return { command: salvage, salvage };
  // The member ran etcd, but `etcd --force-new-cluster` would drop some of its entries or crash.
  // `etcdkit serve` could start from the directory, but would convert it to etcdkit's format. Only
  // a salvage gives the user a directory that etcd can use.
  if (best.program === 'etcd' && !best.isEtcd) return { command: salvage, salvage };
  return { command: forceNewClusterCommand(best, places[members.indexOf(best)]), salvage };
}

export function survivorTable(members: readonly Survivor[]): Buffer {
  return table(COLUMNS, members.map(cells));
}

/** Returns the lines below the table: how the members' keys differ, and what to do next. */
export function survivorAdvice(found: Survivors, { command, salvage }: RecoverySteps): string {
  const { best, differences } = found;
  const lines = [
    ...differences.map(({ text }) => `${text}.`),
    ...(best && command ? instructions(found, best, command, salvage) : []),
  ];
  return lines.map((line) => `${printable(line)}\n`).join('');
}

function cells(survivor: Survivor): string[] {
  const { path, memberId, committedIndex, lastIndex, lastTerm, problem = '' } = survivor;
  const numbers = [committedIndex, lastIndex, lastTerm].map(String);
  const shown = problem === '' ? '' : shownKey(Buffer.from(problem));
  return [shownKey(argumentBytes(path)), memberId, ...numbers, shown];
}

/** Says which member to continue with, and how to go about it. */
function instructions(
  { hasLaterChanges, owner }: Survivors,
  best: Survivor,
  command: string,
  salvage: string,
): string[] {
  const most = `${shownKey(argumentBytes(best.path))} is the most up to date: it has all entries up to ${best.committedIndex}.`;
  if (command === salvage) {
    const harm = hasLaterChanges
      ? 'which would drop later writes that may have been acknowledged'
      : 'with which etcd would drop entries of this member or stop';
    return [
      most,
      `If enough members for a quorum can still start, start those. Otherwise do not use --force-new-cluster, ${harm}. This builds a single-member cluster from all that is left, and prints how to put it in place:`,
      `  ${salvage}`,
    ];
  }
  return [
    most,
    'Copy the directory, then continue with this member as a new single-member cluster. Add the other flags that it had, such as those for URLs and TLS:',
    `  ${command}`,
    ...(owner
      ? [`Run it as the member's own user (${owner}), or else chown its new files afterwards.`]
      : []),
    'Once it is running, restart it without --force-new-cluster, and add new members with empty directories. Never start the other old members with their data again: they could continue the old cluster beside this one.',
  ];
}

function forceNewClusterCommand(
  { path, name, isEtcd }: Survivor,
  place: MemberPlace | undefined,
): string {
  const program = isEtcd ? 'etcd' : 'etcdkit serve';
  const named = name === '' ? '' : ` --name ${shellWord(name)}`;
  const log = place?.walDirectory ? ` --wal-dir ${shellWord(place.walDirectory)}` : '';
  return `${program}${named} --data-dir ${shellWord(path)}${log} --force-new-cluster`;
}
