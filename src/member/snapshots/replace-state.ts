import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { Backend, RowBatch } from '../../storage/backend/backend.js';
import { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import { databaseRows } from '../../storage/bbolt/database-rows.js';
import type { StateRestorer } from '../../storage/mvcc/restore.js';
import type { MvccStore } from '../../storage/mvcc/store.js';
import type { ConsistentIndex } from '../apply/consistent-index.js';

/** Replicated state that is loaded from the backend. */
export interface Restorable {
  restore(): void;
}

export interface ReplaceStateParts {
  readonly fs: Fs;
  readonly clock: Pick<Clock, 'defer'>;
  readonly backend: Backend;
  readonly consistentIndex: ConsistentIndex;
  readonly store: MvccStore;
  readonly lessor: Restorable;
  readonly cluster: Restorable;
  readonly alarms: Restorable;
  readonly auth: Restorable;
  readonly following: Restorable;
  /**
   * Called in the same turn of the event loop in which the new state replaces the old one. If this
   * callback ran later, watchers could be sent a progress revision before they have received the
   * events of that revision.
   */
  readonly onReplaced: () => void;
}

/**
 * Replaces all replicated state with the contents of a database file, which contains the state at
 * the given index. The old state is served until the file is read; then the new state replaces it
 * within one turn of the event loop. Leases are restored before the keys attached to them.
 * @throws BboltError, DecodeError if the file is damaged; the old state is kept
 */
export async function replaceState(
  parts: ReplaceStateParts,
  databasePath: string,
  { index, term }: { readonly index: number; readonly term: number },
): Promise<void> {
  const { fs, clock, backend, consistentIndex, store, lessor, cluster, alarms, auth, onReplaced } =
    parts;
  await store.stopCompactions();
  const restorer = store.newRestorer();
  const file = await BboltFile.open(fs, databasePath);
  try {
    const rows = indexed(databaseRows(file), restorer, clock);
    await backend.replaceWith(rows, () => {
      consistentIndex.restoreAtLeast(index, term);
      cluster.restore();
      lessor.restore();
      store.adopt(restorer);
      alarms.restore();
      auth.restore();
      parts.following.restore();
      onReplaced();
    });
  } finally {
    await file.close();
  }
}

/** Passes the rows on, and adds the rows of the bucket `key` to the new index. */
async function* indexed(
  rows: AsyncIterable<RowBatch>,
  restorer: StateRestorer,
  clock: Pick<Clock, 'defer'>,
): AsyncGenerator<RowBatch> {
  const settle = async (): Promise<void> => {
    for (const _ of restorer.settle()) await new Promise<void>((resolve) => clock.defer(resolve));
  };
  for await (const batch of rows) {
    if (batch.bucket === 'key') for (const [key, value] of batch.rows) restorer.add(key, value);
    if (restorer.isFull) await settle();
    yield batch;
  }
  await settle();
}
