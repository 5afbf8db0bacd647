import { lastSoundIndex, termAt } from '../../../logs/log-coverage.js';
import type { EntryLog } from '../../../logs/merged-log.js';
import { loggedRequestOf } from '../../../replay/outcomes/logged-request.js';
import { LogContents } from '../../../replay/state/log-contents.js';
import { writeReplayed } from '../../../replay/state/replayed-file.js';
import { NamedRevisions } from '../shared/named-revisions.js';
import type { Remains } from '../shared/remains.js';
import { complementOf } from '../shared/revision-ranges.js';
import { type Copy, indexOf, wholeRows } from './copy.js';

/** The state that the server's code makes from an earlier copy and the entries after it. */
export interface ReplayedCopy extends Copy {
  /** Undefined if the log begins with the first entry of its cluster. */
  readonly start: Copy | undefined;
  /** Whether it still has rows that its entries have compacted. */
  readonly hasCompactedRows: boolean;
}

export function isReplayed(copy: Copy): copy is ReplayedCopy {
  return copy.origin === 'replay';
}

/**
 * Makes the log a copy of its own, by applying it to an earlier state until it has caught up with
 * the other copies. Returns undefined if it could add nothing to them.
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
          const isNext = index === position.index + 1 && term >= lastTerm && status !== 'doubtful';
          if (!isNext || isPastGoal(position.index, store.currentRevision)) return undefined;
          // Beyond the rows that can be compared, only its clients show that an only member has slipped.
          if (remains.cluster.length < 2 && store.currentRevision >= lastCovered)
            named ??= new NamedRevisions(store);
          const logged = loggedRequestOf(entry);
          named?.take(index, logged);
          if (named?.firstOdd === undefined && replay.apply(entry, logged))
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

/** The commit index in a log lags. Databases have later entries, and an only member commits all. */
function lastCommitted(
  { outline }: EntryLog,
  { cluster }: Remains,
  copies: readonly Copy[],
): number {
  const positions = copies.flatMap(({ position }) => position ?? []);
  // A log that has lost its end may have entries that a later leader has replaced.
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
 * The index of a copy counts only if it has the rows of its last entries to compare with the replay.
 * Entries beyond
 * that are left to the last step, which checks them against the revisions that clients name.
 */
function goalOf(copies: readonly Copy[]): { readonly index: number; readonly revision: number } {
  const ended = copies.filter(({ condition }) => condition === 'sound' || condition === 'damaged');
  return {
    index: Math.max(0, ...ended.map(indexOf)),
    revision: Math.max(1, ...copies.map(({ revision }) => revision)),
  };
}
