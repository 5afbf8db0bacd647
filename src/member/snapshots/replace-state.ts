import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { Backend, RowBatch } from '../../storage/backend/backend.js';
import { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import type { StateRestorer } from '../../storage/mvcc/restore.js';
import type { MvccStore } from '../../storage/mvcc/store.js';
import type { ConsistentIndex } from '../apply/consistent-index.js';
import { snapshotRows } from '../follow/imported-rows.js';

/** Replicated state that is loaded from the backend. */
interface Restorable {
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

/** The state that came with a snapshot. */
export interface NewState {
  /** Has all rows by the time `adopt` is called. */
  readonly restorer: StateRestorer;
  /** Replaces the contents of the backend; see `Backend.replaceWith`. */
  readonly replace: (adopt: () => void) => Promise<void>;
}

/**
 * Replaces all replicated state with the state at the given index. The old state is served until
 * the new one is read, which then replaces it within one turn of the event loop. Leases are restored
 * before the keys attached to them.
 * @throws BboltError, DecodeError if the file is damaged; the old state is kept
 */
export async function replaceState(
  parts: ReplaceStateParts,
  { restorer, replace }: NewState,
  { index, term }: { readonly index: number; readonly term: number },
): Promise<void> {
  const { consistentIndex, store, lessor, cluster, alarms, auth, onReplaced } = parts;
  await store.stopCompactions();
  await replace(() => {
    consistentIndex.restoreAtLeast(index, term);
    cluster.restore();
    lessor.restore();
    store.adopt(restorer);
    alarms.restore();
    auth.restore();
    parts.following.restore();
    onReplaced();
  });
}

/** Returns the state in the database of the snapshot at `index`, which has etcd's format. */
export function stateInBbolt(
  { fs, clock, backend, store }: ReplaceStateParts,
  path: string,
  index: number,
): NewState {
  const restorer = store.newRestorer();
  const replace = async (adopt: () => void): Promise<void> => {
    const file = await BboltFile.open(fs, path);
    try {
      await backend.replaceWith(indexed(snapshotRows(file, index), restorer, clock), adopt);
    } finally {
      await file.close();
    }
  };
  return { restorer, replace };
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
