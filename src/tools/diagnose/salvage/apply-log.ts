import { type KeyText, keyBytes } from '../../../base/bytes.js';
import { shownKey } from '../../../base/shown-key.js';
import type { Row } from '../../../storage/backend/backend.js';
import { loggedRequestOf } from '../../replay/outcomes/logged-request.js';
import { LogContents } from '../../replay/state/log-contents.js';
import type { Replay } from '../../replay/state/replay.js';
import {
  compactionOf,
  type DatabaseView,
  writeReplayed,
} from '../../replay/state/replayed-file.js';
import { applyCutEntries, type CutEntries } from './broken-copies.js';
import { InexactReplay } from './inexact-replay.js';
import { hasItsEnd, meetsEveryMajority } from './shared/log-end.js';
import { type Losses, rangeText } from './shared/losses.js';
import { NamedRevisions } from './shared/named-revisions.js';
import type { Remains } from './shared/remains.js';
import type { StartingState } from './starting-state.js';

/** Compacted rows are left to the first start if the entries add less than this share of rows. */
const MAX_GROWTH = 0.1;

/** A starting state with all entries that follow it. */
export interface FinalState {
  readonly view: DatabaseView;
  /** Has the index of the keys. */
  readonly replay: Replay;
  /** The revision of the starting state. */
  readonly startRevision: number;
  /** The last entry that it has. */
  readonly index: number;
  readonly losses: Losses;
  /** The first entry that names a revision that its key never had. */
  readonly oddEntry: number | undefined;
  /** The keys that depend on such conditions. */
  readonly oddKeys: ReadonlySet<KeyText>;
}

interface Attempt {
  readonly start: StartingState;
  readonly cut: CutEntries | undefined;
  /** The first entry whose client had seen other revisions than the log leads to. */
  readonly slippedAt?: number;
}

/** Writes a database with a starting state and the rest of the log. */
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
      const inexact = new InexactReplay(replay, losses);
      if (log && comparison && losses.all.length > 0)
        await inexact.mend(log, comparison, start.index);
      const named = new NamedRevisions(replay.store);
      const index = await applyEntries(remains, attempt, { replay, inexact, named, losses });
      if (log && cut) await applyCutEntries(cut, log, inexact, losses);
      return { ...before, replay, named, index };
    },
  );

  const odd = areRevisionsConfirmed(remains, index) ? undefined : named;
  const oddEntry = odd?.firstOdd?.index;
  if (oddEntry !== undefined && named.hasSlipped) {
    await fs.remove(written.path);
    return applyLog(remains, { ...attempt, slippedAt: oddEntry });
  }
  if (comparison !== undefined) noteOrphans(replay, losses);

  const hasGrown = replay.store.compactRevision > compacted && bytes > baseBytes * (1 + MAX_GROWTH);
  const needsCompaction = hasGrown || start.findings.hasCompactedRows;
  const view = needsCompaction ? await compact(remains, written, replay) : written;
  return { view, replay, startRevision, index, losses, oddEntry, oddKeys: odd?.keys ?? new Set() };
}

/** A database that has only wrong bytes confirms the revisions, and so do other members. */
function areRevisionsConfirmed({ cluster, members }: Remains, index: number): boolean {
  const { agreement, position } = members[0]?.database ?? {};
  return (
    cluster.length > 1 ||
    (agreement?.hasSlipped === false && (position?.appliedIndex ?? 0) >= index)
  );
}

function noteOrphans(replay: Replay, losses: Losses): void {
  const reason = 'has lost its lease, and never expires';
  for (const [key, { revision }] of replay.orphans) {
    if (replay.modRevisionOf(key) !== revision) continue;
    losses.add('leases', `the key ${shownKey(keyBytes(key))} ${reason}`);
    losses.doubt(key, reason);
  }
}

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
  readonly named: NamedRevisions;
  readonly losses: Losses;
}

/** Applies the entries after a start, goes on behind missing ones, and returns the last index. */
async function applyEntries(
  { log, members, cluster, signal }: Remains,
  { start, slippedAt }: Attempt,
  { replay, inexact, named, losses }: Appliers,
): Promise<number> {
  const lose = (text: string) => losses.addChanges('entries', text, replay.store.currentRevision);
  const commitsAll = meetsEveryMajority(
    members.length > 1 ? members.filter(hasItsEnd) : members,
    cluster,
  );
  let last = start.index;
  await log?.entries(
    (entry) => {
      signal?.throwIfAborted();
      const { index, status } = entry;
      // A later leader has replaced an entry whose term is below that of the database.
      if (entry.term < start.term) return undefined;
      const logged = loggedRequestOf(entry);
      if (index > last + 1) lose(gapText(last + 1, index - 1));
      last = index;
      if (
        !losses.hasLostChanges &&
        (status === 'doubtful' || (status === 'pending' && !commitsAll))
      ) {
        lose(`entries from ${index} on were applied, although they may not have been committed`);
      }
      if (!losses.hasLostChanges && (losses.has('leases') || losses.has('authentication'))) {
        lose(`entries from ${index} on were applied without the right users or leases`);
      }
      if (index === slippedAt) {
        const text = `from entry ${index} on, clients name revisions that the log does not lead to, so the member had skipped or repeated entries`;
        losses.addChanges('entries', text, 0);
      }
      if (!losses.hasLostChanges) named.take(index, logged);
      if (logged.kind === 'unreadable') lose(gapText(index, index));
      else if (losses.hasLostChanges) inexact.apply(entry, logged);
      else if (!replay.apply(entry, logged)) {
        // Nearly all releases of 3.4 accept it.
        const isAccepted = replay.version.startsWith('3.4.');
        lose(
          `entry ${index} is a request that only some patch releases of etcd permit; it is ${isAccepted ? 'applied' : 'left out'}`,
        );
        inexact.apply(entry, logged, isAccepted ? 'root' : undefined);
      }
      return replay.backpressure();
    },
    { from: start.index + 1 },
  );
  const end = log?.outline.lastIndex ?? 0;
  if (end > last) lose(gapText(last + 1, end));
  return last;
}

function gapText(from: number, to: number): string {
  return `${rangeText('entry', 'entries', from, to)} of the log cannot be read, and no database has the changes`;
}
