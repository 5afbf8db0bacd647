import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import {
  type SnapshotDatabaseMetrics,
  saveSnapshotDatabase,
} from '../../storage/snap/snapshot-database.js';
import { Snapshotter, type SnapshotterMetrics } from '../../storage/snap/snapshotter.js';
import { encodeV2Store } from '../../storage/snap/v2-store-json.js';
import { removeSnapshotDatabasesBefore } from '../../storage/wal/purge.js';
import { encodeConfState } from '../apply/conf-state-json.js';
import type { SnapshotFiles } from '../member-parts.js';
import type { Cluster } from '../membership/cluster.js';
import { ReceivedCopies } from '../snapshots/received-copies.js';
import { type ReplaceStateParts, replaceState, stateInBbolt } from '../snapshots/replace-state.js';

export interface SnapshotFilesOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The snap directory. */
  readonly directory: string;
  /** Called when the backend has the database of a leader's snapshot. */
  readonly onInstalled?: () => void;
  readonly metrics:
    | {
        readonly snapshotDatabase: SnapshotDatabaseMetrics;
        readonly snapshotter: SnapshotterMetrics;
      }
    | undefined;
}

/** Saves and installs the snapshots of a member in its snap directory. */
export function snapshotFiles(
  { fs, clock, logger, directory, metrics, onInstalled }: SnapshotFilesOptions,
  parts: ReplaceStateParts & { readonly cluster: Cluster },
): SnapshotFiles {
  const { cluster } = parts;
  const snapshotter = new Snapshotter(fs, directory, {
    clock,
    logger: logger.at('snap/snapshotter.ts'),
    metrics: metrics?.snapshotter,
  });
  const database = {
    fs,
    clock,
    directory,
    metrics: metrics?.snapshotDatabase,
  };
  const { copies } = parts.backend;
  const received =
    copies &&
    new ReceivedCopies({ ...database, copies, newRestorer: () => parts.store.newRestorer() });
  // The `.snap` file holds only the membership, which older releases read from it. The keys are in
  // the backend.
  const encodeMembership = (): Buffer =>
    encodeV2Store({
      members: cluster.members(),
      removed: cluster.removedIds(),
      clusterVersion: cluster.version,
    });
  return {
    encodeMembership,
    capture({ index, term, confState }) {
      const data = encodeMembership();
      return () => snapshotter.save({ index, term, confState, data });
    },
    save: (snapshot) => snapshotter.save(snapshot),
    async saveDatabase(index, blocks) {
      await saveSnapshotDatabase(database, index, blocks);
    },
    saveCopy: received?.save.bind(received),
    releaseDatabases(index) {
      received?.releaseBefore(index);
      return removeSnapshotDatabasesBefore(fs, directory, index);
    },
    async install(snapshot) {
      const state =
        (await received?.take(snapshot.index)) ??
        stateInBbolt(parts, await snapshotter.databasePath(snapshot.index), snapshot.index);
      await replaceState(parts, state, snapshot);
      parts.consistentIndex.setConfState(encodeConfState(snapshot.confState));
      // Commit before removing the file. A database from another release may record an applied
      // index that is lower than the snapshot's index, and this commit corrects it. After a crash
      // without the commit, the next start would need the file again.
      await parts.backend.commit();
      await removeSnapshotDatabasesBefore(fs, directory, snapshot.index + 1);
      onInstalled?.();
    },
  };
}
