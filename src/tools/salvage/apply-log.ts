import { type KeyText, keyBytes } from '../../base/bytes.js';
import { isOfSeries } from '../../base/release.js';
import { shownKey } from '../../base/shown-key.js';
import {
  type LoggedRequest,
  loggedRequestOf,
} from '../../member/replay/outcomes/logged-request.js';
import { LogContents } from '../../member/replay/state/log-contents.js';
import type { Replay } from '../../member/replay/state/replay.js';
import type { Row } from '../../storage/backend/backend.js';
import type { DatabaseView } from '../../storage/offline/database.js';
import type { LogEntry } from '../../storage/offline/log-reader.js';
import { hasDiverged } from '../replay/examination/examine-database.js';
import { hasItsEnd, meetsEveryMajority } from '../replay/examination/log-end.js';
import { compactionOf, writeReplayed } from '../replay/state/replayed-file.js';
import { applyCutEntries, type PlacedCutEntries } from './broken-copies.js';
import { type Losses, rangeText } from './context/losses.js';
import type { Remains } from './context/remains.js';
import { InexactReplay } from './inexact-replay.js';
import { NamedRevisions } from './log-evidence/named-revisions.js';
import { LostLeases } from './lost-leases.js';
import type { StartingState } from './starting-state.js';

/*
 * The fourth step of a salvage (see `salvaged-state.ts`). The merged rows end at some entry of the
 * log, and this step applies the entries after it. As long as nothing is lost, the server's own
 * code applies them exactly. From the first loss on, `InexactReplay` applies them as well as it
 * can.
 */

/**
 * A replay records compactions, but does not remove the rows that they make obsolete. Removing
 * these rows costs another pass over the database, so that is left to the server's first start,
 * unless the applied entries have made the database grow by more than this share.
 */
const MAX_GROWTH = 0.1;

/** The starting state after all later entries of the log have been applied to it. */
export interface FinalState {
  readonly view: DatabaseView;
  /**
   * The replay that wrote the database. Its store tells which keys exist, and at which revisions.
   */
  readonly replay: Replay;
  /** The revision of the starting state. */
  readonly startRevision: number;
  /** The index of the last entry that was applied. */
  readonly index: number;
  readonly losses: Losses;
  /**
   * The first entry whose condition names a revision that its key never had (see `NamedRevisions`).
   */
  readonly mismatchEntry: number | undefined;
  /** The keys whose values depend on conditions with such revisions. */
  readonly mismatchKeys: ReadonlySet<KeyText>;
}

interface Attempt {
  readonly start: StartingState;
  /** Entries that a server has cut off its log, and kept only in a file `NAME.wal.broken`. */
  readonly cut: PlacedCutEntries | undefined;
  /**
   * Set for a second attempt, if the first one found that the member had skipped or repeated
   * entries. It is the index of the first entry with a condition such as "if /a has mod revision
   * 52", although the replay never gave /a that revision.
   */
  readonly divergedAt?: number;
}

/** Writes a new database that has the starting state and the effects of the rest of the log. */
export async function applyLog(remains: Remains, attempt: Attempt): Promise<FinalState> {
  const { fs, log, onProgress } = remains;
  const { start, cut } = attempt;
  const { comparison } = start;
  const losses = start.losses.copy();
  let bytes = 0;
  const edit = (rows: readonly Row[]): readonly Row[] => {
    for (const [, value] of rows) bytes += value.length;
    return rows;
  };
  const valueKeys = cut === undefined ? (await LogContents.of(log)).valueKeys : undefined;
  const written = { fs, path: remains.scratchPath(), onProgress };
  const { replay, named, index, baseBytes, compacted, startRevision } = await writeReplayed(
    { ...written, base: start.base, valueKeys, omitted: new Set(start.wrongRows), edit },
    async (replay) => {
      const { compactRevision: compacted, currentRevision: startRevision } = replay.store;
      const before = { baseBytes: bytes, compacted, startRevision };
      const leases = await LostLeases.of(replay, remains);
      const lacksBeginning = start.base === undefined && losses.hasLostChanges;
      if (lacksBeginning || losses.has('leases')) leases.noteLoss(start.index);
      const inexact = new InexactReplay(replay, losses, leases, start.isIndexGuessed);
      if (log && comparison && losses.all.length > 0)
        await inexact.reapplyLacking(log, comparison, start);
      const named = new NamedRevisions(replay.store, start.lastServedRevision);
      const index = await applyEntries(remains, attempt, {
        replay,
        inexact,
        named,
        losses,
        leases,
      });
      leases.report(losses);
      if (log && cut) await applyCutEntries(cut, log, inexact, losses);
      return { ...before, replay, named, index };
    },
  );

  const mismatches = areRevisionsConfirmed(remains, index) ? undefined : named;
  const mismatchEntry = mismatches?.firstMismatch?.index;
  if (mismatchEntry !== undefined && named.hasDiverged) {
    // The exact replay has decided conditions otherwise than the member did. Begin again, and guess
    // the conditions from the first mismatch on.
    await fs.remove(written.path);
    return applyLog(remains, { ...attempt, divergedAt: mismatchEntry });
  }
  if (comparison !== undefined) noteOrphans(replay, losses);

  const hasGrown = replay.store.compactRevision > compacted && bytes > baseBytes * (1 + MAX_GROWTH);
  const needsCompaction = hasGrown || start.findings.hasCompactedRows;
  const view = needsCompaction ? await compact(remains, written, replay) : written;
  return {
    view,
    replay,
    startRevision,
    index,
    losses,
    mismatchEntry,
    mismatchKeys: mismatches?.keys ?? new Set(),
  };
}

/**
 * Whether the replay is known to give the keys the same revisions that clients saw. If so, a
 * condition that names a revision which its key never had was made up by its client, and is no sign
 * of damage.
 *
 * In a cluster of several members, the shared log defines the revisions. A single member may have
 * skipped entries unnoticed, so there the proof is a database that has all entries up to `index`
 * and has not diverged from them, even if some of its bytes are wrong.
 */
function areRevisionsConfirmed({ cluster, members }: Remains, index: number): boolean {
  if (cluster.length > 1) return true;
  const database = members[0]?.database;
  if (database?.agreement === undefined || hasDiverged(database)) return false;
  return (database.position?.appliedIndex ?? 0) >= index;
}

/** Reports the keys whose lease is lost, unless a later entry has written them again. */
function noteOrphans(replay: Replay, losses: Losses): void {
  const reason = 'has lost its lease, and never expires';
  for (const [key, { revision }] of replay.orphans) {
    if (replay.modRevisionOf(key) !== revision) continue;
    losses.add('leases', `the key ${shownKey(keyBytes(key))} ${reason}`);
    losses.markDoubtful(key, reason);
  }
}

/**
 * Copies a database without the rows that its compactions have made obsolete, and removes the old
 * file.
 */
async function compact(
  remains: Remains,
  base: DatabaseView,
  replay: Replay,
): Promise<DatabaseView> {
  const { fs, onProgress } = remains;
  const file = { fs, path: remains.scratchPath(), onProgress };
  await writeReplayed(
    { ...file, base, valueKeys: new Set(), edit: compactionOf(replay) },
    async () => {},
  );
  await fs.remove(base.path);
  return file;
}

interface Appliers {
  readonly replay: Replay;
  readonly inexact: InexactReplay;
  readonly leases: LostLeases;
  readonly named: NamedRevisions;
  readonly losses: Losses;
}

/**
 * Applies the entries that follow the starting state, and continues behind missing ones.
 * @returns the index of the last entry that was applied
 */
async function applyEntries(
  { log, members, cluster, signal }: Remains,
  { start, divergedAt }: Attempt,
  { replay, inexact, named, losses, leases }: Appliers,
): Promise<number> {
  const lose = (text: string) => losses.addChanges('entries', text, replay.store.currentRevision);
  const loseEntries = (from: number, to: number): void => {
    lose(gapText(from, to));
    leases.noteLoss(to);
  };
  // Handles a request whose permissions the patch releases of etcd check differently. The log names
  // only the minor release, so this does what most of its patch releases do, and reports a loss.
  const applyAsMostReleases = (entry: LogEntry, logged: LoggedRequest): void => {
    // Nearly all releases of 3.4 accept such a request.
    const isAccepted = isOfSeries(replay.version, '3.4');
    lose(
      `entry ${entry.index} is a request that only some patch releases of etcd permit; it is ${isAccepted ? 'applied' : 'left out'}`,
    );
    inexact.apply(entry, logged, isAccepted ? 'root' : undefined);
  };
  const commitsAll = meetsEveryMajority(
    members.length > 1 ? members.filter(hasItsEnd) : members,
    cluster,
  );
  let last = start.index;
  await log?.entries(
    (entry) => {
      signal?.throwIfAborted();
      const { index } = entry;
      // Terms never fall along a log. So an entry after the starting state with a lower term than
      // that state was overwritten by a later leader, and must not be applied.
      if (entry.term < start.term) return undefined;
      const logged = loggedRequestOf(entry);
      if (index > last + 1) loseEntries(last + 1, index - 1);
      last = index;
      const uncertainty = losses.hasLostChanges ? undefined : whyInexact(entry, commitsAll, losses);
      if (uncertainty !== undefined) lose(uncertainty);
      if (index === divergedAt) {
        const text = `from entry ${index} on, requests refer to revisions that replaying the log does not produce, so the member had skipped or repeated entries`;
        losses.addChanges('entries', text, 0);
      }
      if (!losses.hasLostChanges) named.take(index, logged);
      if (logged.kind === 'unreadable') loseEntries(index, index);
      else if (losses.hasLostChanges) inexact.apply(entry, logged);
      else if (!replay.apply(entry, logged)) applyAsMostReleases(entry, logged);
      leases.noteRevocation(logged);
      return replay.backpressure();
    },
    { from: start.index + 1 },
  );
  const end = log?.outline.lastIndex ?? 0;
  if (end > last) loseEntries(last + 1, end);
  return last;
}

/**
 * Says why the result is no longer exact once an entry is applied; undefined if it still is. A
 * `pending` entry is above the commit index in the log, and an `uncertain` one may have been
 * overwritten in a missing part of the log.
 * @param commitsAll whether every majority of the cluster includes one of the given members, so
 *   that their pending entries count as committed
 */
function whyInexact(
  { index, status }: LogEntry,
  commitsAll: boolean,
  losses: Losses,
): string | undefined {
  if (status === 'uncertain' || (status === 'pending' && !commitsAll))
    return `entries from ${index} on were applied, although they may not have been committed`;
  if (losses.has('leases') || losses.has('authentication'))
    return `entries from ${index} on were applied without the right users or leases`;
  return undefined;
}

function gapText(from: number, to: number): string {
  return `${rangeText('entry', 'entries', from, to)} of the log cannot be read, and no database has the changes`;
}
