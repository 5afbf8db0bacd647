import { isEtcdError } from '../../protocol/proto/errors.js';
import type { ConfState } from '../../raft/types.js';
import type { Backend } from '../../storage/backend/backend.js';
import type { WalWriter } from '../../storage/wal/writer.js';
import { formatId } from '../membership/member.js';
import {
  LogCompactor,
  type LogCompactorOptions,
  type LogCompactorSettings,
} from './log-compactor.js';

/** The position in the log at which a snapshot is taken. */
export interface SnapshotPoint {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

export interface SnapshotSettings extends LogCompactorSettings {
  /** A snapshot is due when more than this many entries were applied since the last snapshot. */
  readonly snapshotCount: number;
}

export interface DiskSnapshotsOptions extends LogCompactorOptions, SnapshotSettings {
  readonly backend: Backend;
  readonly wal: WalWriter;
  readonly localMemberId: bigint;
  /**
   * Records the current membership. The returned function writes the membership to the `.snap` file
   * and resolves once the file is durable.
   */
  readonly captureFile: (point: SnapshotPoint) => () => Promise<void>;
  /** Removes the databases that leaders sent with snapshots older than `index`. */
  readonly releaseDatabases: (index: number) => Promise<unknown>;
  /** Resolves when the commit index in the log on disk has reached `index`. */
  readonly whenCommitSaved: (index: number) => Promise<void>;
  readonly onFatal: (error: unknown) => void;
}

/**
 * Takes snapshots on disk. Replay after a restart begins at the latest snapshot, so older WAL
 * segments can be deleted. The backend is committed first, so that the database on disk is never
 * behind the snapshot.
 */
export class DiskSnapshots {
  readonly #options: DiskSnapshotsOptions;
  readonly #log: LogCompactor;
  #lastIndex: number;
  #running: Promise<void> | undefined;
  #isForced = false;

  /** @param lastIndex index of the snapshot that the member started from */
  constructor(options: DiskSnapshotsOptions, lastIndex: number) {
    this.#options = options;
    this.#lastIndex = lastIndex;
    this.#log = new LogCompactor(options, lastIndex);
  }

  /**
   * Makes the next call of {@link onApplied} take a snapshot, even if fewer than `snapshotCount`
   * entries were applied since the last one.
   */
  force(): void {
    this.#isForced = true;
  }

  /** Must be called whenever the applied index advances. */
  onApplied(index: number): void {
    this.#log.onApplied(index);
    if (this.#running !== undefined) return;
    const isDue = index - this.#lastIndex > this.#options.snapshotCount;
    if (!isDue && !(this.#isForced && index > this.#lastIndex)) return;
    this.#running = this.#save(index)
      .catch((error: unknown) => {
        // A member that is stopping takes no more snapshots. It just replays a few more entries at
        // its next start.
        if (!isEtcdError(error, 'Stopped')) this.#options.onFatal(error);
      })
      .finally(() => {
        this.#running = undefined;
      });
    // As in etcd, so that small values of both settings make a lagging member get a snapshot.
    this.#log.compact(index);
  }

  /** See {@link LogCompactor.removeUpTo}. */
  removeLogUpTo(last: number, appliedIndex: number): void {
    this.#log.removeUpTo(last, appliedIndex);
  }

  /** Waits for the snapshot that is being taken, if any. */
  async settle(): Promise<void> {
    await this.#running;
  }

  /**
   * Must be called after a snapshot from a leader has replaced the state. That snapshot is already
   * on disk.
   */
  replaced(index: number): void {
    this.#lastIndex = index;
    this.#log.replaced(index);
  }

  async #save(index: number): Promise<void> {
    const { storage, backend, wal, localMemberId, logger, confState, captureFile } = this.#options;
    const term = storage.term(index);
    if (term === undefined) throw new Error(`the applied entry ${index} is not in the log`);
    const point: SnapshotPoint = { index, term, confState: confState() };
    const saveFile = captureFile(point);
    logger.info('triggering snapshot', {
      'local-member-id': formatId(localMemberId),
      'local-member-applied-index': index,
      'local-member-snapshot-index': this.#lastIndex,
      'local-member-snapshot-count': this.#options.snapshotCount,
      'snapshot-forced': this.#isForced,
    });
    this.#isForced = false;
    // Until the backend is committed, only the log holds the latest changes.
    await backend.commit();
    await saveFile();
    // After a crash, the log must not contain a snapshot beyond the commit index stored in the log.
    await this.#options.whenCommitSaved(index);
    await wal.saveSnapshot(point);
    wal.releaseTo(index);
    await this.#options.releaseDatabases(index);
    this.#lastIndex = index;
    logger.info('saved snapshot to disk', { 'snapshot-index': index });
  }
}
