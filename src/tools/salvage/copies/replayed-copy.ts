import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import { LogContents } from '../../../member/replay/state/log-contents.js';
import { lastSoundIndex, termAt } from '../../../storage/offline/log-coverage.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { writeReplayed } from '../../replay/state/replayed-file.js';
import type { Remains } from '../context/remains.js';
import { complementOf } from '../context/revision-ranges.js';
import { NamedRevisions } from '../log-evidence/named-revisions.js';
import { type Copy, indexOf, wholeRows } from './copy.js';

/** The state that the server's code makes from an earlier copy and the entries after it. */
export interface ReplayedCopy extends Copy {
  /**
   * The copy to which the entries were applied; undefined if the log begins with an empty cluster.
   */
  readonly start: Copy | undefined;
  /**
   * Whether the replayed entries include a compaction. A replay records a compaction, but leaves
   * the obsolete rows in the file.
   */
  readonly hasCompactedRows: boolean;
}

export function isReplayed(copy: Copy): copy is ReplayedCopy {
  return copy.origin === 'replay';
}

/**
 * Replays the log on an earlier state, such as a backup, until the replay has caught up with the
 * newest copy. The result is one more copy for the merge, whose new rows are proved by the log's
 * checksums. Returns undefined if a replay could add nothing to the other copies.
 */
export async function replayedCopy(
  remains: Remains,
  copies: readonly Copy[],
): Promise<ReplayedCopy | undefined> {
  const { fs, log, signal, onProgress } = remains;
  const goal = goalOf(copies);
  const isPastGoal = (index: number, revision: number) =>
    index >= goal.index && revision >= goal.revision;
  const atGoal = copies.filter(
    (each) => canStart(each) && isPastGoal(indexOf(each), each.revision),
  );
  if (log === undefined || atGoal.some(({ provedAfter }) => provedAfter === 0)) return undefined;

  // Choose the state from which the log continues furthest without a gap. `undefined` stands for
  // the empty store of a new cluster. If several reach equally far, prefer one whose rows
  // checksums, a hash or the log prove, and then the newest.
  const earlier = copies.filter((each) => canStart(each) && !atGoal.includes(each));
  const starts = [...(log.outline.beginsEmpty && !isPastGoal(0, 1) ? [undefined] : []), ...earlier];
  const [best] = starts
    .map((start) => {
      const from = start ? indexOf(start) : 0;
      const isTrusted = start === undefined || start.provedAfter === 0 || start.hasHash;
      return { start, from, to: lastSoundIndex(log.outline, from), isTrusted };
    })
    .filter(({ from, to }) => to > from)
    .sort((a, b) => b.to - a.to || +b.isTrusted - +a.isTrusted || b.from - a.from);
  if (best === undefined) return undefined;

  const { start, from, to } = best;
  const view = { fs, path: remains.scratchPath() };
  const { valueKeys } = await LogContents.of(log);
  const lastTerm = start?.position?.term ?? 0;
  const lastCovered = Math.max(1, ...copies.map(({ covered }) => covered.at(-1)?.high ?? 0));
  let named: NamedRevisions | undefined;
  let position = { index: from, term: lastTerm };
  const { revision, compacted } = await writeReplayed(
    { ...view, base: start?.view, valueKeys, onProgress },
    async (replay) => {
      const { store } = replay;
      await log.entries(
        (entry) => {
          signal?.throwIfAborted();
          const { index, term, status } = entry;
          const isNext = index === position.index + 1 && term >= lastTerm && status !== 'uncertain';
          if (!isNext || isPastGoal(position.index, store.currentRevision)) return undefined;
          // The only member of a cluster may have skipped entries, so that the replay makes other
          // revisions than the member did. As far as other copies have rows, the merge notices
          // that. Beyond their last revision, the only sign is a condition that names a revision
          // which its key never had in the replay. The replay stops at the first such condition.
          if (remains.cluster.length < 2 && store.currentRevision >= lastCovered)
            named ??= new NamedRevisions(store);
          const logged = loggedRequestOf(entry);
          named?.take(index, logged);
          if (named?.firstMismatch === undefined && replay.apply(entry, logged))
            position = { index, term };
          return replay.backpressure();
        },
        { from: from + 1, to: Math.min(to, lastCommitted(log, remains, copies)) },
      );
      return { revision: store.currentRevision, compacted: store.compactRevision };
    },
  );
  if (position.index === from) return undefined;
  return {
    name: start ? `${start.name} with the log` : 'the log',
    witness: start?.witness ?? 'log',
    origin: 'replay',
    view,
    rows: () => wholeRows(view),
    covered: complementOf([], revision),
    compacted: start?.compacted ?? 0,
    provedAfter: start ? Math.min(start.provedAfter, start.revision) : 0,
    provedBy: 'the log',
    hasHash: start?.hasHash ?? false,
    condition: 'sound',
    revision,
    position,
    bytes: 0,
    start,
    hasCompactedRows: compacted > (start?.compacted ?? 0),
  };
}

/**
 * Returns the last entry that is known to be committed. The commit index in a log lags: a database
 * may have applied later entries, and the only member of a cluster commits all that it writes.
 */
function lastCommitted(
  { outline }: EntryLog,
  { cluster }: Remains,
  copies: readonly Copy[],
): number {
  const positions = copies.flatMap(({ position }) => position ?? []);
  // If a database has a higher term at some index than the log, the log has lost its end, and a
  // later leader has replaced its last entries. Only its own commit index can be trusted then.
  if (positions.some(({ index, term }) => (termAt(outline, index) ?? term) < term))
    return outline.hardState.commit;
  if (cluster.length === 1) return outline.lastIndex;
  const applied = positions.map(({ index }) => index).filter((index) => index <= outline.lastIndex);
  return Math.max(outline.hardState.commit, ...applied);
}

function canStart({ condition, position }: Copy): boolean {
  return condition === 'sound' && position !== undefined;
}

/**
 * Returns how far the replay must go: to the newest revision of any copy, and to the last entry of
 * any copy that still has its last rows to compare with. Later entries are left to `apply-log.ts`,
 * which checks them against the revisions that clients name.
 */
function goalOf(copies: readonly Copy[]): { readonly index: number; readonly revision: number } {
  const ended = copies.filter(({ condition }) => condition === 'sound' || condition === 'damaged');
  return {
    index: Math.max(0, ...ended.map(indexOf)),
    revision: Math.max(1, ...copies.map(({ revision }) => revision)),
  };
}
