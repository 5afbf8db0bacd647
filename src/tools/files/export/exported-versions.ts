import { compareVersions, isAtLeast } from '../../../base/release.js';
import type { BackendSnapshot } from '../../../storage/backend/backend.js';
import { decodeDowngrade } from '../../../storage/downgrade-row.js';
import { META, readMeta } from '../../../storage/mvcc/meta-rows.js';

/** The releases of etcd that an export can be made for, oldest first. */
export const EXPORT_TARGETS = ['3.4', '3.5', '3.6', '3.7'] as const;

/** The oldest etcd that must be able to use the export. */
export type ExportTarget = (typeof EXPORT_TARGETS)[number];

/** What an export keeps of the rows that depend on a release. */
export interface ExportedVersions {
  readonly target: ExportTarget;
  /**
   * The rows to omit because the target release would refuse to start with them, as `bucket/key`.
   */
  readonly leftOut: ReadonlySet<string>;
  /** The cluster version for the `.snap` file, which is where etcd 3.4 and 3.5 read it. */
  readonly storeVersion: string | undefined;
  /**
   * For a warning: the cluster version, if the export omits it although the cluster has other
   * members.
   */
  readonly droppedClusterVersion: string | undefined;
  /**
   * For a warning: the release that the cluster is being downgraded to, if the export omits that.
   */
  readonly droppedDowngrade: string | undefined;
}

/**
 * Decides which of the rows that record versions go into an export. etcd refuses to start on data
 * that names a newer version than its own, so such rows are left out. All others are kept, because
 * a leader announces the cluster version and a downgrade only when they change. A member that
 * returned to its cluster without these rows would never get them again.
 * @param wanted the user's target; if undefined, the oldest release that the cluster allows
 */
export function exportedVersions(
  snapshot: BackendSnapshot,
  wanted: ExportTarget | undefined,
): ExportedVersions {
  const clusterRow = (key: string): string | undefined =>
    snapshot.get('cluster', Buffer.from(key))?.toString('latin1');
  const cluster = clusterRow('clusterVersion');
  const storage = readMeta(snapshot, META.storageVersion);
  const downgrade = decodeDowngrade(clusterRow('downgrade') ?? '{}');
  const hasPeers = [...snapshot.range('members', Buffer.alloc(1), undefined, 2)].length > 1;
  const target = wanted ?? defaultTarget(downgrade ?? (hasPeers ? cluster : undefined));
  const isTooNew = (version: string | undefined): boolean => compareVersions(version, target) > 0;

  const leftOut = new Set<string>();
  if (isTooNew(cluster)) leftOut.add('cluster/clusterVersion');
  if (isTooNew(downgrade)) leftOut.add('cluster/downgrade');
  if (isTooNew(storage) || isTooNew('3.6')) leftOut.add(`meta/${META.storageVersion.name}`);
  // etcd 3.5 introduced these two rows. Some patch releases of 3.4 conclude from them that a later
  // release wrote the data, so they are left out if the target is 3.4.
  if (isTooNew('3.5')) leftOut.add(`meta/${META.term.name}`).add(`meta/${META.confState.name}`);

  // The cluster version is stored twice: etcd 3.6 and later read it from the database, and older
  // releases from the `.snap` file. If the export keeps a storage version, it is meant for 3.6 or
  // later, and the copy in the `.snap` file is left out. An older release then finds no cluster
  // version that is too new for it, so a cluster whose members are all exported together can also
  // start on such a release.
  const isInDatabaseOnly = isAtLeast(cluster, '3.6') && storage !== undefined && !isTooNew(storage);
  return {
    target,
    leftOut,
    storeVersion: isTooNew(cluster) || isInDatabaseOnly ? undefined : cluster,
    droppedClusterVersion: hasPeers && isTooNew(cluster) ? cluster : undefined,
    droppedDowngrade: isTooNew(downgrade) ? downgrade : undefined,
  };
}

/**
 * Returns the default target: the release of `needed`, but at least 3.5.
 * @param needed the version that the member's cluster requires. It is undefined for a cluster of
 *   one member, because that decides the cluster version anew when it starts.
 */
function defaultTarget(needed: string | undefined): ExportTarget {
  if (!isAtLeast(needed, '3.5')) return '3.5';
  return EXPORT_TARGETS.findLast((target) => isAtLeast(needed, target)) ?? '3.5';
}
