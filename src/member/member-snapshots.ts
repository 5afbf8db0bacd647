import type { ConfState, Snapshot } from '../raft/types.js';
import type { MemberParts } from './member-parts.js';
import type { MembershipChanges } from './membership-changes.js';
import { DiskSnapshots } from './snapshots/disk-snapshots.js';
import type { AppliedPoint } from './snapshots/outgoing-snapshots.js';
import type { StorageVersion } from './storage-version.js';

/** The member's position in the log; see `LocalMember`. */
interface LogProgress {
  readonly appliedIndex: number;
  /** Resolves when the commit index in the log on disk has reached `index`. */
  whenCommitSaved(index: number): Promise<void>;
}

export interface MemberSnapshotsOptions {
  readonly parts: Pick<
    MemberParts,
    | 'backend'
    | 'wal'
    | 'storage'
    | 'logger'
    | 'cluster'
    | 'consistentIndex'
    | 'following'
    | 'snapshotFiles'
    | 'snapshotIndex'
    | 'settings'
    | 'metrics'
  >;
  readonly log: LogProgress;
  readonly changes: Pick<MembershipChanges, 'confState' | 'replace'>;
  readonly storageVersion: Pick<StorageVersion, 'follow' | 'restore'>;
  /** Whether a peer may still need log entries that would be deleted. */
  readonly needsLog: () => boolean;
  /** Called after a snapshot has replaced the state, including the membership. */
  readonly onReplaced: () => void;
  readonly onFatal: (error: unknown) => void;
}

/** Creates snapshots on disk and installs snapshots from the leader. */
export class MemberSnapshots {
  readonly #options: MemberSnapshotsOptions;
  readonly #disk: DiskSnapshots;
  #confState: ConfState | undefined;

  constructor(options: MemberSnapshotsOptions) {
    this.#options = options;
    const { parts, log, needsLog, onFatal } = options;
    const { backend, wal, storage, logger, snapshotFiles, settings } = parts;
    this.#disk = new DiskSnapshots(
      {
        ...settings,
        backend,
        wal,
        localMemberId: parts.cluster.localMemberId,
        storage,
        logger,
        confState: () => options.changes.confState,
        needsLog,
        captureFile: snapshotFiles.capture,
        releaseDatabases: snapshotFiles.releaseDatabases,
        whenCommitSaved: (index) => log.whenCommitSaved(index),
        onFatal,
      },
      parts.snapshotIndex,
    );
  }

  /** Returns the applied log position and the current membership, for use in a snapshot. */
  appliedPoint(): AppliedPoint {
    const { parts, log, changes } = this.#options;
    // After a restart the database may be ahead of what Raft knows to be committed. A receiver whose
    // log ended before its new database would take that for lost entries.
    const index = Math.max(log.appliedIndex, parts.consistentIndex.index);
    const term = parts.storage.term(index);
    if (term === undefined) throw new Error(`the applied entry ${index} is not in the log`);
    const data = parts.snapshotFiles.encodeMembership();
    return { index, term, confState: changes.confState, data };
  }

  /** Called when the applied index advances. */
  onApplied(index: number): void {
    const { parts, storageVersion, changes } = this.#options;
    // A new member may run etcd, which cannot apply the entries of a cluster that followed another.
    const { lastIndex } = parts.following.state;
    if (changes.confState !== this.#confState && index >= lastIndex) {
      this.#confState = changes.confState;
      this.#disk.removeLogUpTo(lastIndex, index);
    }
    if (storageVersion.follow(parts.cluster, parts.logger)) this.#disk.force();
    this.#disk.onApplied(index);
  }

  /** Replaces this member's state with the state in a snapshot from the leader. */
  async install(snapshot: Snapshot): Promise<void> {
    const { parts, log, changes, storageVersion, onReplaced } = this.#options;
    const { logger, snapshotFiles, metrics } = parts;
    const fields = { 'incoming-leader-snapshot-index': snapshot.index };
    logger.info('applying snapshot', { 'current-applied-index': log.appliedIndex, ...fields });
    await this.#disk.settle();
    metrics?.snapshotApplies.inc();
    await snapshotFiles.install(snapshot).finally(() => metrics?.snapshotApplies.dec());
    storageVersion.restore();
    changes.replace(snapshot.confState);
    this.#disk.replaced(snapshot.index);
    onReplaced();
    logger.info('applied snapshot', { 'current-applied-index': snapshot.index, ...fields });
  }

  /** Waits for the snapshot in progress, if any. */
  settle(): Promise<void> {
    return this.#disk.settle();
  }
}
