import { counted } from '../../../base/counted.js';
import { shownText } from '../../../base/shown-key.js';
import type { WalView } from '../../../tools/read/wal-view/wal-view.js';
import type { ComparedRange } from '../../../tools/wal/divergence.js';
import { columns } from '../../output/columns.js';
import { paragraphs } from './entry-table.js';
import { type PrintOptions, printEntries } from './print-entries.js';

/** At most this many ranges are shown, so that the answer fits a screen. */
const MAX_RANGES = 4;

export interface ComparedMember {
  readonly path: string;
  readonly view: WalView;
}

export type Labelled = ComparedMember & { readonly label: string };

/**
 * Prints where the WALs of some members diverge, and what only some of them have.
 * @param count how many entries of each side are listed
 */
export async function printDivergence(
  compared: readonly ComparedMember[],
  ranges: readonly ComparedRange[],
  count: number,
  options: PrintOptions,
): Promise<void> {
  const { write, terminal } = options;
  const members = labelled(compared);
  await write(paragraphs(verdict(members, ranges), terminal));
  await write(
    `\n${columns([['MEMBER', 'ENTRIES', 'LAST TERM', 'COMMIT INDEX'], ...members.map(cells)])}`,
  );
  const differing = ranges.filter((range) => isConflict(range) || isBeyondAnEnd(range, members));
  for (const { from, to, groups } of differing.slice(0, MAX_RANGES)) {
    for (const group of groups) {
      const holders = members.filter((_, at) => group.includes(at));
      const witness = holders.find((each) => knowsCommitted(each, to)) ?? (holders[0] as Labelled);
      const entries = from === to ? `Entry ${from}` : `Entries ${from} to ${to}`;
      const part = to - from >= count ? ` (the first ${count})` : '';
      const title = `${entries} ${groups.length > 1 ? 'of' : 'only in'} ${labelsOf(holders)}${part}:`;
      await write(`\n${paragraphs([title], terminal)}`);
      await printEntries(witness.view, { from, to: Math.min(to, from + count - 1) }, options);
    }
  }
  const more = differing.length - MAX_RANGES;
  if (more > 0) await write(`\n-w json lists ${counted(more, 'more range')}.\n`);
}

export function divergenceJson(
  members: readonly ComparedMember[],
  ranges: readonly ComparedRange[],
): string {
  const object = {
    diverges_at_index: ranges.find(isConflict)?.from,
    ranges: ranges.map(({ from, to, groups }) => ({
      first_index: from,
      last_index: to,
      groups: groups.map((group) => group.map((at) => members[at]?.path)),
    })),
  };
  return `${JSON.stringify(object)}\n`;
}

function verdict(members: readonly Labelled[], ranges: readonly ComparedRange[]): string[] {
  const first = ranges.find(isConflict);
  if (first === undefined) {
    const shared = ranges.flatMap(({ groups }) => groups).filter((group) => group.length > 1);
    if (shared.length === 0)
      return ['The WALs have no index in common, so they cannot be compared.'];
    const apart = members.filter((_, at) => !shared.some((group) => group.includes(at)));
    const caveat = apart.length > 0 ? [`No other WAL overlaps that of ${labelsOf(apart)}.`] : [];
    return ['The WALs agree wherever they overlap.', ...caveat];
  }
  const before = ranges.find(({ to }) => to === first.from - 1)?.groups[0] ?? [];
  const agreesBefore = first.from === 1 || first.groups.flat().every((at) => before.includes(at));
  return [
    `The WALs diverge at entry ${first.from}${agreesBefore ? '' : ' or earlier'}.`,
    haveDifferentHistories(members, ranges)
      ? 'Different entries are committed at one index, so the members have different histories, as after a restore or --force-new-cluster.'
      : 'At most one side is known to be committed. A leader overwrites uncommitted entries.',
  ];
}

/** Whether different entries are committed at one index. */
export function haveDifferentHistories(
  members: readonly ComparedMember[],
  ranges: readonly ComparedRange[],
): boolean {
  const committedSides = ({ from, groups }: ComparedRange) =>
    groups.filter((group) =>
      members.some((each, at) => group.includes(at) && knowsCommitted(each, from)),
    );
  return ranges.some((range) => isConflict(range) && committedSides(range).length > 1);
}

function isConflict({ groups }: ComparedRange): boolean {
  return groups.length > 1;
}

/** Entries that a member has purged or received as a snapshot are no difference. */
function isBeyondAnEnd({ to }: ComparedRange, members: readonly ComparedMember[]): boolean {
  return members.some(({ view }) => view.parts.entries.outline.lastIndex < to);
}

function knowsCommitted({ view }: ComparedMember, index: number): boolean {
  const { entries, outcomes } = view.parts;
  const run = entries.outline.runs.findLast(({ firstIndex }) => firstIndex <= index);
  if (run === undefined || index > run.certainIndex) return false;
  return (
    index <= entries.outline.hardState.commit || outcomes.isCommitted({ index, status: 'pending' })
  );
}

/** Calls the members by their names, or by their paths if two are copies of one member. */
export function labelled(members: readonly ComparedMember[]): Labelled[] {
  const nameOf = ({ view: { parts } }: ComparedMember): string =>
    parts.survey.names.nameOf(parts.entries.outline.identity.memberId);
  const areDistinct = new Set(members.map(nameOf)).size === members.length;
  return members.map((each) => ({
    ...each,
    label: shownText(areDistinct ? nameOf(each) : each.path),
  }));
}

function labelsOf(members: readonly Labelled[]): string {
  return members.map(({ label }) => label).join(' and ');
}

function cells({ label, view }: Labelled): string[] {
  const { firstIndex, lastIndex, lastTerm, hardState } = view.parts.entries.outline;
  return [label, `${firstIndex} to ${lastIndex}`, `${lastTerm}`, `${hardState.commit}`];
}
