import type { Fs } from '../../../base/platform/files/fs.js';
import { termAt } from '../../../storage/offline/log-coverage.js';
import type { ComparedRange } from '../../wal/divergence.js';
import { type VoterSpan, voterSpans } from './voters.js';
import type { WalView } from './wal-view.js';

/*
 * No WAL records who won an election. But a leader's first entry proves that somebody did, and only
 * one candidate can have the votes of a majority. Votes alone prove nothing: they may have been lost
 * on the way.
 */

/** The entries of term 1 found or restore a cluster, without an election. */
const FIRST_ELECTED_TERM = 2;

export interface LedTerm {
  readonly term: number;
  /** The leader's first entry, if a WAL has it. */
  readonly firstIndex: number | undefined;
  /** The candidate of each voter. */
  readonly votes: ReadonlyMap<bigint, bigint>;
  readonly leader: bigint | undefined;
  /** False if the files lack the election, or the voters of that time. */
  readonly isCertain: boolean;
}

/** Returns the terms in which some WAL has entries of a leader, in order. */
export async function ledTerms(
  fs: Fs,
  views: readonly WalView[],
  ranges: readonly ComparedRange[],
): Promise<LedTerm[]> {
  const best = new Map<number, LedTerm>();
  const groups = ranges.flatMap((range) => range.groups);
  for (const [at, view] of views.entries()) {
    // A restore reuses the numbers of terms. Only a shared entry shows that WALs mean the same ones.
    const related = new Set(groups.filter((group) => group.includes(at)).flat());
    const witnesses = [...views.filter((_, other) => related.has(other)), view];
    for (const found of await termsOf(view, witnesses, await voterSpans(fs, view.parts.log))) {
      const known = best.get(found.term);
      if (known === undefined || weightOf(found) > weightOf(known)) best.set(found.term, found);
    }
  }
  return [...best.values()].sort((a, b) => a.term - b.term);
}

function weightOf({ isCertain, leader, firstIndex }: LedTerm): number {
  return [isCertain, leader !== undefined, firstIndex !== undefined].filter(Boolean).length;
}

async function termsOf(
  { parts: { log, survey } }: WalView,
  witnesses: readonly WalView[],
  spans: readonly VoterSpan[],
): Promise<LedTerm[]> {
  const { outline } = log.reader;
  const found = new Map<number, LedTerm>();
  await log.reader.entries(
    (entry) => {
      const { term, index, isVerified } = entry;
      if (!isVerified || term < FIRST_ELECTED_TERM || found.has(term)) return;
      const election = survey.terms.electionAt(entry);
      // `--force-new-cluster` appends entries in a term that may have had no leader.
      if (election === undefined && survey.terms.hasStartOf(term)) return;
      const span = spans.find(({ from, to }) => from < index && index <= to + 1);
      // The spans say nothing about entries that were overwritten.
      const follows =
        election !== undefined &&
        (entry.status !== 'replaced' || termAt(outline, index - 1) === election.previousTerm);
      const votes = votesIn(term, witnesses);
      const leader = majorityOf(votes, span?.voters ?? [...(log.facts?.members ?? [])]);
      const isCertain = leader !== undefined && span !== undefined && follows;
      found.set(term, { term, firstIndex: election && index, votes, leader, isCertain });
    },
    { withReplaced: true },
  );
  return [...found.values()];
}

function votesIn(term: number, views: readonly WalView[]): Map<bigint, bigint> {
  const votes = new Map<bigint, bigint>();
  for (const { parts } of views) {
    const candidate = parts.survey.terms.voteIn(term);
    if (candidate === undefined) continue;
    // A candidate votes for itself before it asks anybody else.
    if (!votes.has(candidate)) votes.set(candidate, candidate);
    votes.set(parts.entries.outline.identity.memberId, candidate);
  }
  return votes;
}

/**
 * The winner may not have applied the last change of members yet. That changes nothing, because the
 * majorities before and after one change overlap.
 */
function majorityOf(votes: LedTerm['votes'], voters: readonly bigint[]): bigint | undefined {
  const count = (candidate: bigint) => voters.filter((id) => votes.get(id) === candidate).length;
  return [...votes.values()].find((candidate) => 2 * count(candidate) > voters.length);
}
