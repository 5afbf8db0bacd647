import { type KeyText, keyText } from '../../../base/bytes.js';
import { CleanupStack } from '../../../base/cleanup-stack.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { keyOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { LmdbBackend } from '../../../storage/backend/lmdb.js';
import { writeBuckets } from '../../../storage/bbolt/stream-file.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { openDatabase } from '../../files/database/database.js';
import { pageProgress } from '../../files/database/file-hash.js';
import type { EntryLog } from '../../logs/merged-log.js';
import { committedIndex } from '../outcomes/log-outcomes.js';
import { loggedRequestOf } from '../outcomes/logged-request.js';
import type { StoredFacts } from '../outcomes/stored-facts.js';
import { LogContents } from './log-contents.js';
import { Replay, type ReplayOptions, SMALL_BUCKETS } from './replay.js';

/** A database file and the way to read it. */
export interface DatabaseView {
  readonly fs: Fs;
  readonly path: string;
}

/** `path` is that of the new file, in a temporary directory. */
export interface ReplayedFile extends DatabaseView, Pick<ReplayOptions, 'omitted'> {
  readonly base?: DatabaseView | undefined;
  /** See {@link LogContents}. */
  readonly valueKeys: ReadonlySet<KeyText> | undefined;
  readonly edit?: ((rows: readonly Row[]) => readonly Row[]) | undefined;
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
}

/** Opens the database in a directory for work that need not survive a crash. */
export async function openScratchBackend(fs: Fs, directory: string): Promise<LmdbBackend> {
  await fs.makeDirectory(directory, { recursive: true, mode: 0o700 });
  return LmdbBackend.open({ fs, clock: nodeClock, directory, noSync: true });
}

/** Writes the state that `work` makes of a base, as a database of etcd, in one pass. */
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

/** Returns an `edit` that drops the rows that the compactions of a replay have left. */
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
 * Writes a database with every change of a base and of the committed entries after it, also those that
 * these entries compact. Returns false if an entry is missing, or its effect cannot be known.
 */
export async function writeHistory(
  file: Omit<ReplayedFile, 'valueKeys'>,
  log: EntryLog,
  facts: StoredFacts | undefined,
): Promise<boolean> {
  const from = file.base && facts ? facts.appliedIndex + 1 : 1;
  const range = { from, to: await committedIndex(log, facts) };
  const { valueKeys } = await LogContents.of(log);
  return writeReplayed({ ...file, valueKeys }, async (replay) => {
    let [next, compacted] = [range.from, replay.store.compactRevision];
    await log.entries((entry) => {
      if (entry.index !== next || !entry.isVerified || entry.status === 'doubtful') return;
      const [logged, before] = [loggedRequestOf(entry), replay.store.compactRevision];
      if (replay.apply(entry, logged)) next += 1;
      // A follower never had the rows that its source had compacted.
      const after = replay.store.compactRevision;
      if (logged.kind === 'follow' && after !== before) compacted = after;
      return replay.backpressure();
    }, range);
    replay.markCompacted(compacted);
    return next > range.to;
  });
}
