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
  /** Builds a new data directory from the data of all the members; undefined if they have none. */
  readonly salvage: string | undefined;
  /** Goes on with the best member as it is; undefined unless that keeps all that the members have. */
  readonly forced: string | undefined;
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
  // The result is for the member that is named first. The others may be copies from other machines.
  const sources = salvageable.map((path) => ({ ...places[paths.indexOf(path)], path }));
  const salvage = sources[0] && salvageCommand(sources, besideOf(sources[0].path, 'new'));
  // `etcdkit serve` could start where etcd cannot, but would convert the directory to its own format.
  const isSafe = best !== undefined && !hasLaterChanges && (best.program !== 'etcd' || best.isEtcd);
  const forced = isSafe ? forceNewClusterCommand(best, places[members.indexOf(best)]) : undefined;
  return { salvage, forced };
}

export function survivorTable(members: readonly Survivor[]): Buffer {
  return table(COLUMNS, members.map(cells));
}

/** Returns the lines below the table: how the members' keys differ, and what to do next. */
export function survivorAdvice(found: Survivors, steps: RecoverySteps): string {
  const { best, differences } = found;
  const lines = [
    ...differences.map(({ text }) => `${text}.`),
    ...(best ? instructions(found, best, steps) : []),
  ];
  return lines.map((line) => `${printable(line)}\n`).join('');
}

function cells(survivor: Survivor): string[] {
  const { path, memberId, committedIndex, lastIndex, lastTerm, problem = '' } = survivor;
  const numbers = [committedIndex, lastIndex, lastTerm].map(String);
  const shown = problem === '' ? '' : shownKey(Buffer.from(problem));
  return [shownKey(argumentBytes(path)), memberId, ...numbers, shown];
}

/** Says how to continue, in the order of the guide to disaster recovery. */
function instructions(
  { members, owner }: Survivors,
  best: Survivor,
  { salvage, forced }: RecoverySteps,
): string[] {
  const name = shownKey(argumentBytes(best.path));
  const among = members.some(({ problem }) => problem) ? ' of those that can start' : '';
  const rank = members.length > 1 ? `is the most up to date${among}: it has` : 'has';
  const state = `${name} ${rank} all entries up to ${best.committedIndex}.`;
  if (salvage === undefined || members.some(({ running }) => running)) return [state];
  const recommended = [
    state,
    'If enough members for a quorum can still start, start those. Otherwise this builds a cluster of one from all that is left, for the member that is named first, and prints how to put it in place:',
    `  ${salvage}`,
    'Never start the other old members with their data again: they could continue the old cluster beside this one.',
  ];
  if (forced === undefined)
    return [
      ...recommended,
      'Do not use --force-new-cluster: with these files it may lose writes, or fail.',
    ];
  return [
    ...recommended,
    `If no client caches keys, as Kubernetes does, ${name} can go on as it is instead. Copy it first, add its other flags, and restart it without --force-new-cluster once it runs:`,
    `  ${forced}`,
    ...(owner
      ? [`Run that as the member's own user (${owner}), or else chown its new files afterwards.`]
      : []),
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
