import type { Fs } from '../../../base/platform/files/fs.js';
import { formatId } from '../../../member/membership/member.js';
import type { Progress } from './examine-database.js';
import { examineMember } from './examine-member.js';
import { isRemoved } from './judge-evidence.js';
import { endOf } from './log-coverage.js';

/** A stopped member, and how much data it would keep as the only member of a new cluster. */
export interface Survivor {
  readonly path: string;
  /** Ids in hexadecimal; empty if the log cannot be read. */
  readonly memberId: string;
  readonly clusterId: string;
  /** Empty if the member never learned its name. */
  readonly name: string;
  /**
   * Index of the last entry that is known to be committed. `--force-new-cluster` drops all later
   * entries.
   */
  readonly committedIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Whether etcd can also start from this directory. */
  readonly isEtcd: boolean;
  /** Why a server cannot start from this directory; undefined if no problem was found. */
  readonly problem: string | undefined;
}

/**
 * Examines a stopped member. Changes nothing.
 * @throws DatabaseChangedError, ErrnoException
 */
export async function examineSurvivor(
  fs: Fs,
  path: string,
  onProgress?: Progress,
): Promise<Survivor> {
  const examination = await examineMember(fs, { dataDirectory: path }, onProgress);
  const { log, database, findings, self, files } = examination;
  const outline = log instanceof Error ? undefined : log.outline;
  const { memberId = 0n, clusterId = 0n } = outline?.identity ?? {};
  const commit = outline?.hardState.commit ?? 0;
  const applied = database?.position?.appliedIndex ?? 0;
  const faults = findings
    .filter(({ effect }) => effect === 'fatal')
    .map(({ text }) =>
      text.replace(`the database ${database?.path}`, 'its database').replace(/^the log/, 'its log'),
    );
  if (isRemoved(examination)) faults.push('it was removed from its cluster');
  return {
    path,
    memberId: outline === undefined ? '' : formatId(memberId),
    // A log without metadata does not identify its member or cluster.
    clusterId: clusterId === 0n ? '' : formatId(clusterId),
    name: self?.name ?? '',
    committedIndex: Math.max(commit, applied),
    lastIndex: outline === undefined ? 0 : endOf(outline),
    lastTerm: outline?.lastTerm ?? 0,
    // etcd drops all entries after the commit index in the log, even if its database has them. It
    // panics if the only member would be a learner.
    isEtcd:
      files.program === 'etcd' && commit >= applied && outline !== undefined && !self?.isLearner,
    problem: faults.length === 0 ? undefined : faults.slice(0, 2).join('; '),
  };
}

/**
 * Returns the member that would keep the most data: the one with the highest committed index. Ties
 * go to the most up-to-date log, as in a Raft election. Members that cannot start are ignored.
 */
export function bestSurvivor(survivors: readonly Survivor[]): Survivor | undefined {
  const [best] = survivors
    .filter(({ problem }) => problem === undefined)
    .toSorted(
      (a, b) =>
        b.committedIndex - a.committedIndex || b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex,
    );
  return best;
}
