import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { shownText } from '../../../base/shown-key.js';
import { type LedTerm, ledTerms } from '../../../tools/read/wal-view/leaders.js';
import { isClusterEvent } from '../../../tools/read/wal-view/member-survey.js';
import type { ComparedRange } from '../../../tools/wal/divergence.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { columns } from '../../output/columns.js';
import { paragraphs } from './entry-table.js';
import {
  type ComparedMember,
  haveDifferentHistories,
  type Labelled,
  labelled,
} from './print-divergence.js';
import { type PrintOptions, printEntries } from './print-entries.js';

/**
 * Prints who led in each term, and then each event of the members once.
 * @throws CommandFailure if the members have different histories
 */
export async function printLeaders(
  members: readonly ComparedMember[],
  ranges: readonly ComparedRange[],
  asJson: boolean,
  options: PrintOptions,
): Promise<void> {
  const { write, terminal } = options;
  if (haveDifferentHistories(members, ranges)) {
    throw new CommandFailure(
      ExitCode.Error,
      'the members have different histories, so their votes cannot be combined',
      {
        hint: 'without --events, this command shows where they diverge',
      },
    );
  }
  const terms = await ledTerms(
    nodeFs,
    members.map(({ view }) => view),
    ranges,
  );
  if (asJson) return write(`${JSON.stringify({ terms: terms.map(termJson) })}\n`);
  const rows = terms.map((term) => cells(term, members));
  await write(columns([['TERM', 'FIRST ENTRY', 'LEADER', 'VOTES'], ...rows], { rightAligned: 2 }));
  await write(paragraphs(remarks(terms), terminal));
  for (const { member, from, to } of stretches(labelled(members), ranges)) {
    const title = `\nEvents in the entries ${from} to ${to} of ${member.label}:\n`;
    await printEntries(member.view, { from, to, isWanted: isClusterEvent }, options, title);
  }
}

function termJson({ term, firstIndex, leader, isCertain, votes }: LedTerm): object {
  return {
    term,
    first_index: firstIndex,
    [isCertain ? 'leader' : 'probable_leader']: leader?.toString(16),
    votes: Object.fromEntries([...votes].map((ids) => ids.map((id) => id.toString(16)))),
  };
}

function cells(
  { term, firstIndex, leader, isCertain, votes }: LedTerm,
  members: readonly ComparedMember[],
): string[] {
  const nameOf = (id: bigint): string => {
    const names = members.map(({ view }) => view.parts.survey.names.nameOf(id));
    return shownText(names.find((name) => name !== id.toString(16)) ?? id.toString(16));
  };
  const camps = [...new Set(votes.values())].map((candidate) => {
    const voters = [...votes.keys()].filter((id) => votes.get(id) === candidate);
    return `${voters.map(nameOf).sort().join(', ')} for ${nameOf(candidate)}`;
  });
  const winner =
    leader === undefined ? 'unknown' : `${isCertain ? '' : 'probably '}${nameOf(leader)}`;
  return [`${term}`, `${firstIndex ?? '-'}`, winner, camps.join('; ')];
}

function remarks(terms: readonly LedTerm[]): string[] {
  const found: string[] = [];
  if (terms.some(({ leader }) => leader === undefined))
    found.push(
      'unknown: these files show no majority. Adding the data directories of more members may help.',
    );
  if (terms.some(({ leader, isCertain }) => leader !== undefined && !isCertain))
    found.push('probably: the files do not show which members had a vote in that election.');
  if (terms.some(({ term }, at) => at > 0 && terms[at - 1]?.term !== term - 1))
    found.push('In the terms that are left out, these WALs have no entry from a leader.');
  return found;
}

interface Stretch {
  readonly member: Labelled;
  readonly from: number;
  to: number;
}

/** Takes each entry from the most up-to-date WAL that has it, since the others may be overwritten. */
function stretches(members: readonly Labelled[], ranges: readonly ComparedRange[]): Stretch[] {
  const outlineOf = ({ view }: Labelled) => view.parts.entries.outline;
  const ranked = members.toSorted(
    (a, b) =>
      outlineOf(b).lastTerm - outlineOf(a).lastTerm ||
      outlineOf(b).lastIndex - outlineOf(a).lastIndex,
  );
  const found: Stretch[] = [];
  for (const { from, to, groups } of ranges) {
    const member = ranked.find((each) => groups.flat().includes(members.indexOf(each))) as Labelled;
    const last = found.at(-1);
    if (last?.member === member) last.to = to;
    else found.push({ member, from, to });
  }
  return found;
}
