import type { EntryRun, LogGap } from './log-outline.js';
import type { LogEntry, LogReader } from './log-reader.js';

/*
 * Joins the logs of several members of one cluster into one, for `salvage` and for comparing the
 * files of members. One member may have entries that another has lost. But the logs can also
 * disagree, because a member may still have entries that a later leader has replaced. Raft's rules
 * decide which entries are kept.
 */

/** The entries of one member's log, or of several together. */
export interface EntryLog extends Pick<LogReader, 'files' | 'outline' | 'entries'> {
  /** Set in a merged log if all of its entries come from this one log. */
  readonly only?: EntryLog | undefined;
}

type MemberRun = EntryRun & { readonly log: EntryLog };

export interface MergedLog extends EntryLog {
  /** Which entries come from which log. */
  readonly parts: readonly MemberRun[];
}

/**
 * Joins logs of one cluster into the log that would result if their members elected a leader now.
 * Returns undefined if there are no logs.
 * @param applied the last entry that was applied to a database, and is therefore committed
 */
export function mergeLogs(logs: readonly EntryLog[], applied = 0): MergedLog | undefined {
  const [first] = logs;
  if (first === undefined) return undefined;
  const outlines = logs.map(({ outline }) => outline);
  const commit = Math.max(...outlines.map(({ hardState }) => hardState.commit));
  const parts = chosenRuns(logs, Math.max(commit, applied));
  const gaps = parts.flatMap(({ firstIndex }, at): LogGap[] => {
    const from = (parts[at - 1]?.lastIndex ?? firstIndex) + 1;
    return from < firstIndex ? [{ from, to: firstIndex - 1, cause: 'damage' }] : [];
  });
  const firstIndex = parts[0]?.firstIndex ?? 0;
  const { lastIndex = 0, term: lastTerm = 0 } = parts.at(-1) ?? {};
  const outline = {
    ...first.outline,
    ...{ firstIndex, lastIndex, lastTerm, gaps, runs: parts, writtenRuns: parts },
    hardState: { ...first.outline.hardState, commit },
    snapshots: outlines.flatMap(({ snapshots }) => snapshots),
    beginsEmpty: firstIndex === 1 && outlines.some(({ beginsEmpty }) => beginsEmpty),
  };
  const entries: EntryLog['entries'] = async (take, { from = 0, to = lastIndex } = {}) => {
    for (const part of parts) {
      const statusOf = (index: number): LogEntry['status'] => {
        if (index > part.certainIndex) return 'uncertain';
        return index > commit ? 'pending' : 'committed';
      };
      const range = { from: Math.max(from, part.firstIndex), to: Math.min(to, part.lastIndex) };
      await part.log.entries((entry) => take({ ...entry, status: statusOf(entry.index) }), range);
    }
  };
  const only = logs.find((log) => parts.every((part) => part.log === log));
  return { files: first.files, outline, entries, parts, only };
}

/**
 * Chooses for each index the log whose entry is kept. It starts with the most up-to-date entry and
 * goes backwards. An entry is *linked* to the entries that were already chosen, and so certainly
 * precedes them, in three cases:
 * - Its member knows that it is committed.
 * - It has their term, so the same leader made it.
 * - Its log also has the entry that was chosen last (Raft's log matching property).
 *
 * If no log has a linked entry, one of an earlier term fills the place. It is marked as uncertain,
 * because it may have been replaced.
 */
function chosenRuns(logs: readonly EntryLog[], committed: number): MemberRun[] {
  const runsByLog = logs.map((log) =>
    log.outline.runs.filter(({ isVerified }) => isVerified).map((run) => ({ ...run, log })),
  );
  const ends = rangeEnds(runsByLog.flat());
  const chosen: MemberRun[] = [];
  /** The term of the last linked entry. */
  let term = Math.max(...runsByLog.map((runs) => runs.at(-1)?.term ?? 0));
  // If a member has seen a later term than that of any entry, the leader of that term may have
  // committed other entries in place of the last ones that we have. So in that case the last
  // entries start out as uncertain.
  let isCertain = logs.every(({ outline }) => outline.hardState.term <= term);
  /**
   * The logs that have the linked entry right after the current range of indexes. By log matching,
   * their entries in this range are linked too.
   */
  let holders: readonly EntryLog[] = [];
  for (const [at, lastIndex] of ends.entries()) {
    const next = chosen.at(-1);
    const candidates = takeRunsAt(runsByLog, lastIndex, next?.log);
    const knownCommitted = candidates.find((run) => lastIndex <= commitIndexOf(run));
    const linked =
      knownCommitted ??
      candidates.find(
        (run) => run.term === term || (holders.includes(run.log) && lastIndex <= run.certainIndex),
      );
    const run = linked ?? (next && candidates.find((each) => each.term < term));
    holders = candidates.filter((each) => each.term === linked?.term).map(({ log }) => log);
    if (run === undefined) continue;
    // Once `isCertain` is set, it holds for all earlier linked entries. It is set at an entry that
    // its own member knows to be committed, or at one beyond the highest index known to be
    // committed.
    isCertain ||= knownCommitted !== undefined || lastIndex > committed;
    const certainIndex = linked && isCertain ? Number.POSITIVE_INFINITY : 0;
    chosen.push({ ...run, firstIndex: (ends[at + 1] ?? 0) + 1, lastIndex, certainIndex });
    term = linked?.term ?? term;
  }
  return withoutReplacedRuns(chosen.reverse());
}

/** Returns the index up to which the member of a run knows its entries to be committed. */
function commitIndexOf(run: MemberRun): number {
  return Math.min(run.certainIndex, run.log.outline.hardState.commit);
}

/**
 * Divides the indexes into ranges within which no run begins, ends or stops being committed, so
 * that one choice holds for a whole range. Returns the last index of each range, highest first.
 */
function rangeEnds(runs: readonly MemberRun[]): number[] {
  const edges = runs.flatMap((run) => [run.firstIndex - 1, run.lastIndex, commitIndexOf(run)]);
  return [...new Set(edges)].sort((a, b) => b - a);
}

/**
 * Returns the runs that have an entry with this index: the highest term first, and within a term
 * the run of the preferred log. The caller goes backwards, so later runs are removed from the
 * lists.
 */
function takeRunsAt(
  runsByLog: readonly MemberRun[][],
  index: number,
  preferred: EntryLog | undefined,
): MemberRun[] {
  const found = runsByLog.flatMap((runs) => {
    while ((runs.at(-1)?.firstIndex ?? 0) > index) runs.pop();
    return runs.slice(-1).filter((run) => run.lastIndex >= index);
  });
  const preference = (run: MemberRun): number => Number(run.log === preferred);
  return found.sort((a, b) => b.term - a.term || preference(b) - preference(a));
}

/**
 * Terms never fall within a log. A run whose term is lower than that of a certain run before it has
 * therefore been replaced by a later leader, and is left out.
 */
function withoutReplacedRuns(runs: readonly MemberRun[]): MemberRun[] {
  let certainTerm = 0;
  return runs.filter((run) => {
    if (run.certainIndex > 0) certainTerm = Math.max(certainTerm, run.term);
    return run.term >= certainTerm;
  });
}
