import type { EntryRun, LogGap } from './log-outline.js';
import type { LogEntry, LogReader } from './log-reader.js';

/** The entries of one member's log, or of several together. */
export interface EntryLog extends Pick<LogReader, 'files' | 'outline' | 'entries'> {
  /** The log from which all entries come, if there is one. */
  readonly only?: EntryLog | undefined;
}

type MemberRun = EntryRun & { readonly log: EntryLog };

export interface MergedLog extends EntryLog {
  /** Which entries come from which log. */
  readonly parts: readonly MemberRun[];
}

/**
 * Joins logs of one cluster into the one that an election among their members would keep.
 * @param applied the last entry that a database has, and which is therefore committed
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
      const statusOf = (index: number): LogEntry['status'] =>
        index > part.certainIndex ? 'doubtful' : index > commit ? 'pending' : 'committed';
      const range = { from: Math.max(from, part.firstIndex), to: Math.min(to, part.lastIndex) };
      await part.log.entries((entry) => take({ ...entry, status: statusOf(entry.index) }), range);
    }
  };
  const only = logs.find((log) => parts.every((part) => part.log === log));
  return { files: first.files, outline, entries, parts, only };
}

/**
 * Goes back from the most up-to-date entry. An entry belongs before the chosen ones if its member
 * knows that it is committed, if their leader made it, or if a log has it right before them (Raft's
 * log matching). Any other entry may have been replaced.
 */
function chosenRuns(logs: readonly EntryLog[], committed: number): MemberRun[] {
  const stacks = logs.map((log) =>
    log.outline.runs.filter(({ isVerified }) => isVerified).map((run) => ({ ...run, log })),
  );
  const commitOf = (run: MemberRun) => Math.min(run.certainIndex, run.log.outline.hardState.commit);
  const edges = stacks.flat().flatMap((run) => [run.firstIndex - 1, run.lastIndex, commitOf(run)]);
  const ends = [...new Set(edges)].sort((a, b) => b - a);
  const chosen: MemberRun[] = [];
  let term = Math.max(...stacks.map((runs) => runs.at(-1)?.term ?? 0));
  // The leader of a later term may have committed other entries in place of the last ones.
  let isCertain = logs.every(({ outline }) => outline.hardState.term <= term);
  let holders: readonly EntryLog[] = [];
  for (const [at, lastIndex] of ends.entries()) {
    const next = chosen.at(-1);
    const found = stacks.flatMap((runs) => {
      while ((runs.at(-1)?.firstIndex ?? 0) > lastIndex) runs.pop();
      return runs.slice(-1).filter((run) => run.lastIndex >= lastIndex);
    });
    found.sort((a, b) => b.term - a.term || +(b.log === next?.log) - +(a.log === next?.log));
    const known = found.find((run) => lastIndex <= commitOf(run));
    const linked =
      known ??
      found.find(
        (run) => run.term === term || (holders.includes(run.log) && lastIndex <= run.certainIndex),
      );
    const run = linked ?? (next && found.find((each) => each.term < term));
    holders = found.filter((each) => each.term === linked?.term).map(({ log }) => log);
    if (run === undefined) continue;
    isCertain ||= known !== undefined || lastIndex > committed;
    const certainIndex = linked && isCertain ? Number.POSITIVE_INFINITY : 0;
    chosen.push({ ...run, firstIndex: (ends[at + 1] ?? 0) + 1, lastIndex, certainIndex });
    term = linked?.term ?? term;
  }
  // Terms never fall, so a later leader has replaced such entries.
  term = 0;
  return chosen.reverse().filter((run) => {
    if (run.certainIndex > 0) term = Math.max(term, run.term);
    return run.term >= term;
  });
}
