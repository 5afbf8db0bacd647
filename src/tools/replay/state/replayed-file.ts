import { type KeyText, keyText } from '../../../base/bytes.js';
import { CleanupStack } from '../../../base/cleanup-stack.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { applyMembershipChange } from '../../../member/membership/apply-conf-change.js';
import { Cluster } from '../../../member/membership/cluster.js';
import { committedIndex } from '../../../member/replay/outcomes/log-outcomes.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import type { StoredFacts } from '../../../member/replay/outcomes/stored-facts.js';
import { LogContents } from '../../../member/replay/state/log-contents.js';
import { Replay, type ReplayOptions, SMALL_BUCKETS } from '../../../member/replay/state/replay.js';
import { keyOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { LmdbBackend } from '../../../storage/backend/lmdb.js';
import { writeBuckets } from '../../../storage/bbolt/stream-file.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import type { EntryRange } from '../../../storage/offline/log-reader.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { openDatabase } from '../../files/database/database.js';
import { pageProgress } from '../../files/database/file-hash.js';

/*
 * Writes the result of a `Replay` to a new database file. `salvage` builds its result with this,
 * and commands that read a member's log get a temporary database with the log's changes.
 */

/**
 * The options of {@link writeReplayed}. `path` is that of the new file, in a temporary directory.
 */
export interface ReplayedFile extends DatabaseView, Pick<ReplayOptions, 'omitted'> {
  readonly base?: DatabaseView | undefined;
  /** See {@link LogContents}. */
  readonly valueKeys: ReadonlySet<KeyText> | undefined;
  /** Gets each batch of rows before it is written, and returns the rows to write. */
  readonly edit?: ((rows: readonly Row[]) => readonly Row[]) | undefined;
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
}

/** Opens the database in a directory for work that need not survive a crash. */
export async function openScratchBackend(fs: Fs, directory: string): Promise<LmdbBackend> {
  await fs.makeDirectory(directory, { recursive: true, mode: 0o700 });
  return LmdbBackend.open({ fs, clock: nodeClock, directory, noSync: true });
}

/**
 * Loads the database `base` into a replay, lets `work` apply entries to it, and writes the
 * resulting state as a database of etcd. The rows are written while they are made, in one pass.
 */
export async function writeReplayed<T>(
  { fs, path, base: view, valueKeys, omitted, edit = (rows) => rows, onProgress }: ReplayedFile,
  work: (replay: Replay) => Promise<T>,
): Promise<T> {
  const cleanups = new CleanupStack();
  try {
    const base = view && (await openDatabase(view.fs, view.path));
    cleanups.add(() => base?.close());
    const kept = valueKeys ?? (await openScratchBackend(fs, `${path}.rows`));
    if ('close' in kept) cleanups.add(() => kept.close());
    const visit = base && pageProgress(base, onProgress);
    let result: T | undefined;
    await writeBuckets(fs, path, async (add) => {
      const onRows = (rows: readonly Row[]) => add('key', edit(rows));
      await onRows([]);
      const replay = await Replay.open({
        base,
        omitted,
        kept,
        onRows,
        visit,
        hashesPasswords: true,
      });
      result = await work(replay);
      await replay.finish();
      for (const name of SMALL_BUCKETS) await add(name, replay.rowsOf(name));
    });
    return result as T;
  } finally {
    await cleanups.unwind();
  }
}

/** Returns an `edit` that removes the rows which a replay's compactions have made obsolete. */
export function compactionOf({ store }: Replay): NonNullable<ReplayedFile['edit']> {
  const { reader, compactRevision } = store;
  return (rows) =>
    rows.filter(([rowKey, value]) => {
      const revision = mainRevisionOf(rowKey);
      if (revision >= compactRevision) return true;
      return reader.lookUp(keyText(keyOf(value)), compactRevision)?.main === revision;
    });
}

/**
 * Writes a database with the rows of `file.base` and of all committed entries after it. The
 * compactions among these entries are not carried out, so that the whole history stays readable.
 * Returns false if an entry is missing, or its effect cannot be known.
 */
export async function writeHistory(
  file: Omit<ReplayedFile, 'valueKeys'>,
  log: EntryLog,
  facts: StoredFacts | undefined,
): Promise<boolean> {
  const from = file.base && facts ? facts.appliedIndex + 1 : 1;
  const range = { from, to: await committedIndex(log, facts) };
  const { valueKeys } = await LogContents.of(log);
  return writeReplayed(
    { ...file, valueKeys },
    async (replay) => (await applyEntries(replay, log, range)) >= range.to,
  );
}

/**
 * Like {@link writeHistory}, but the result is what the member itself would have stored: it has the
 * compactions, and the changes of the members.
 */
export async function writeLatest(
  file: Omit<ReplayedFile, 'valueKeys'>,
  log: EntryLog,
  facts: StoredFacts,
): Promise<boolean> {
  const range = { from: facts.appliedIndex + 1, to: await committedIndex(log, facts) };
  const { valueKeys } = await LogContents.of(log);
  return writeReplayed({ ...file, valueKeys }, async (replay) => {
    const reached = await applyEntries(replay, log, range);
    replay.markCompacted(replay.store.compactRevision);
    await applyMembers(replay, log, range);
    return reached >= range.to;
  });
}

/** A replay leaves the members as they are, but a restore may take its new members from them. */
async function applyMembers({ backend }: Replay, log: EntryLog, range: EntryRange): Promise<void> {
  const cluster = new Cluster(0n, 0n, backend);
  cluster.restore();
  await log.entries((entry) => {
    const logged = loggedRequestOf(entry);
    if (logged.kind === 'conf') {
      // The log does not tell the member's --max-learners, and a restore ignores learners.
      applyMembershipChange(cluster, { ...entry, data: Buffer.from(entry.data) }, Infinity);
    } else if (logged.kind === 'clusterMemberAttrSet') {
      const { name = '', clientUrls = [] } = logged.request.memberAttributes ?? {};
      cluster.setAttributes(logged.request.memberID, name, clientUrls);
    }
  }, range);
}

/**
 * Applies a range of entries without their compactions, until one is missing or its effect cannot
 * be known. Returns the index that the state has reached.
 */
export async function applyEntries(
  replay: Replay,
  log: EntryLog,
  range: { readonly from: number; readonly to: number },
): Promise<number> {
  let [next, compacted] = [range.from, replay.store.compactRevision];
  await log.entries((entry) => {
    if (entry.index !== next || !entry.isVerified || entry.status === 'uncertain') return;
    const [logged, before] = [loggedRequestOf(entry), replay.store.compactRevision];
    if (replay.apply(entry, logged)) next += 1;
    // A standby never had the rows that its source had compacted, so such a compaction stays.
    const after = replay.store.compactRevision;
    if (logged.kind === 'follow' && after !== before) compacted = after;
    return replay.backpressure();
  }, range);
  replay.markCompacted(compacted);
  return next - 1;
}
