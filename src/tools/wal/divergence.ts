import { crc32c } from '../../base/crc32c.js';
import { ToolError } from '../../base/tool-error.js';
import type { EntryLog } from '../../storage/offline/merged-log.js';

/*
 * Compares the WALs of several members entry by entry. Raft promises that equal indexes and terms
 * mean equal entries, but a restore or `--force-new-cluster` breaks that, so contents count too.
 */

const MAX_RANGES = 100_000;

/** Consecutive indexes at which the same WALs agree with each other. */
export interface ComparedRange {
  readonly from: number;
  readonly to: number;
  /** The positions of the WALs that have these entries, grouped by what they have. */
  readonly groups: readonly (readonly number[])[];
}

/** The verified entries of one run, each as the checksum of its content. */
interface HashedRun {
  readonly firstIndex: number;
  readonly term: number;
  readonly checksums: Uint32Array;
}

/**
 * Returns the ranges in ascending order, without those that no WAL has.
 * @throws ToolError if the WALs are of different clusters; WalError, ErrnoException
 */
export async function compareWals(logs: readonly EntryLog[]): Promise<ComparedRange[]> {
  requireOneCluster(logs);
  const pending: HashedRun[][] = [];
  for (const log of logs) pending.push((await hashedRuns(log)).reverse());
  const ranges: ComparedRange[] = [];
  for (
    let index = nextIndex(pending, 0);
    Number.isFinite(index);
    index = nextIndex(pending, index + 1)
  ) {
    const groups = groupsAt(pending, index);
    const last = ranges.at(-1);
    const continues = last?.to === index - 1 && last.groups.join('|') === groups.join('|');
    if (continues) ranges[ranges.length - 1] = { ...last, to: index };
    else ranges.push({ from: index, to: index, groups });
    if (ranges.length > MAX_RANGES)
      throw new ToolError('failed', `the WALs differ in more than ${MAX_RANGES} places`);
  }
  return ranges;
}

function requireOneCluster(logs: readonly EntryLog[]): void {
  const known = logs.filter(({ outline }) => outline.identity.clusterId !== 0n);
  if (new Set(known.map(({ outline }) => outline.identity.clusterId)).size < 2) return;
  const ids = known.map(
    ({ outline, files }) => `${files.directory} of ${outline.identity.clusterId.toString(16)}`,
  );
  throw new ToolError('failed', `the WALs are from different clusters: ${ids.join(', ')}`, {
    hint: '"etcdkit diff" compares the keys of any two data directories',
  });
}

async function hashedRuns(log: EntryLog): Promise<HashedRun[]> {
  const hashed: HashedRun[] = [];
  for (const { firstIndex, lastIndex, term, isVerified } of log.outline.runs) {
    if (!isVerified) continue;
    const checksums = new Uint32Array(lastIndex - firstIndex + 1);
    await log.entries(
      ({ index, type, data }) => {
        checksums[index - firstIndex] = crc32c(data, type);
      },
      { from: firstIndex, to: lastIndex },
    );
    hashed.push({ firstIndex, term, checksums });
  }
  return hashed;
}

/**
 * Returns the first index from `from` on that some WAL has, and drops the runs that end before it.
 * @param pending the runs of each WAL, the lowest last
 */
function nextIndex(pending: readonly HashedRun[][], from: number): number {
  const firsts = pending.map((runs) => {
    const run = runs.at(-1);
    if (run !== undefined && run.firstIndex + run.checksums.length <= from) runs.pop();
    return runs.at(-1)?.firstIndex ?? Number.POSITIVE_INFINITY;
  });
  return Math.max(from, Math.min(...firsts));
}

function groupsAt(pending: readonly HashedRun[][], index: number): number[][] {
  const groups = new Map<string, number[]>();
  for (const [position, runs] of pending.entries()) {
    const run = runs.at(-1);
    if (run === undefined || run.firstIndex > index) continue;
    const content = `${run.term} ${run.checksums[index - run.firstIndex]}`;
    groups.set(content, [...(groups.get(content) ?? []), position]);
  }
  return [...groups.values()];
}
