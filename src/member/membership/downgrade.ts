import { parseFullRelease, versionText } from '../../base/release.js';
import { type EtcdErrorName, etcdError } from '../../protocol/proto/errors.js';
import { isOneBelow } from './cluster-version.js';

export { decodeDowngrade, encodeDowngrade } from '../../storage/downgrade-row.js';

/**
 * Parses the target version of a downgrade and returns it as `major.minor.0`. The patch is optional
 * and ignored.
 * @throws EtcdError WrongDowngradeVersionFormat
 */
export function parseDowngradeTarget(text: string): string {
  const release = parseFullRelease(text) ?? parseFullRelease(`${text}.0`);
  if (release === undefined) throw etcdError('WrongDowngradeVersionFormat');
  return versionText(release);
}

/** The part of the cluster state that decides whether a downgrade can start; see `Cluster`. */
export interface DowngradableCluster {
  readonly version: string | undefined;
  readonly downgradeTarget: string | undefined;
  isAtLeast(major: number, minor: number): boolean;
}

/** Returns why the cluster can't start a downgrade to the given version; undefined if it can. */
export function refusalToDowngrade(
  cluster: DowngradableCluster,
  target: string,
): EtcdErrorName | undefined {
  const running = parseFullRelease(cluster.version);
  const release = parseFullRelease(target);
  if (running === undefined) return 'ClusterVersionUnavailable';
  // etcd 3.4 panics when it applies a downgrade entry.
  if (!cluster.isAtLeast(3, 5)) return 'NotCapable';
  if (release === undefined || !isOneBelow(release, running)) {
    return 'InvalidDowngradeTargetVersion';
  }
  return cluster.downgradeTarget === undefined ? undefined : 'DowngradeInProcess';
}
