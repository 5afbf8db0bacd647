import {
  compareReleases,
  compareVersions,
  parseFullRelease,
  parseRelease,
  type Release,
  seriesText,
  versionText,
} from '../../base/release.js';
import { ETCD_VERSION } from '../../base/version.js';

/** The version that a new cluster gets if the release of any member is unknown. */
export const LOWEST_CLUSTER_VERSION = '3.0.0';

/**
 * Returns the release that this member reports to its peers. Every leader, etcd included, keeps the
 * cluster version at the oldest reported release, so a member holds that version by reporting an
 * older release than it runs. A limit cannot lower the cluster version.
 * @param limit `major.minor`; undefined: no limit
 */
export function reportedRelease(
  limit: string | undefined,
  clusterVersion: string | undefined,
): string {
  const held = parseRelease(limit);
  if (held === undefined) return ETCD_VERSION;
  const running = parseFullRelease(clusterVersion) ?? held;
  const release = compareReleases(running, held) > 0 ? running : held;
  return isOlderThanOwn(release) ? versionText(release) : ETCD_VERSION;
}

/** Whether a release is older than the one that this server implements. */
export function isOlderThanOwn(release: Release): boolean {
  return compareReleases(release, parseFullRelease(ETCD_VERSION) ?? release) < 0;
}

/**
 * Thrown if the target of a downgrade is not one minor version below both the cluster version and
 * the lowest release among the members.
 */
export class DowngradeTargetError extends Error {
  override readonly name = 'DowngradeTargetError';

  constructor() {
    super('invalid downgrade target');
  }
}

/**
 * Returns the version that the cluster should switch to, or undefined if it should keep the current
 * one. The result is the lowest release among the members. The version is only raised once the
 * releases of all members are known; until then, a cluster without a version gets {@link
 * LOWEST_CLUSTER_VERSION}. During a downgrade, the result is the downgrade target.
 * @param current undefined if the cluster has no version yet
 * @param members the release of each member; undefined if the member could not be reached
 * @param target the target of the downgrade, if one is in progress
 * @throws DowngradeTargetError if the cluster cannot be downgraded to the target
 */
export function nextClusterVersion(
  current: string | undefined,
  members: readonly (string | undefined)[],
  target?: string,
): string | undefined {
  const releases = members.map(parseFullRelease);
  const known = releases.filter((release) => release !== undefined);
  const [lowest] = known.sort(compareReleases);
  const isComplete = lowest !== undefined && known.length === members.length;
  if (current === undefined) return isComplete ? versionText(lowest) : LOWEST_CLUSTER_VERSION;
  const running = parseFullRelease(current);
  if (!isComplete || running === undefined) return undefined;
  if (target !== undefined) return downgraded(running, lowest, target);
  // A cluster never changes its major version automatically.
  const isRaised = lowest.major === running.major && lowest.minor > running.minor;
  return isRaised ? versionText(lowest) : undefined;
}

function downgraded(running: Release, lowest: Release, target: string): string | undefined {
  const release = parseFullRelease(target);
  if (release === undefined) throw new DowngradeTargetError();
  if (compareReleases(release, running) === 0) return undefined;
  if (!isOneBelow(release, running) || !isOneBelow(release, lowest)) {
    throw new DowngradeTargetError();
  }
  return versionText(release);
}

/** Whether `target` is one minor version below `from`, the only step that a downgrade may take. */
export function isOneBelow(target: Release, from: Release): boolean {
  return target.major === from.major && target.minor === from.minor - 1;
}

/** Whether every member is known to run the release that is the target of the downgrade. */
export function isDowngraded(members: readonly (string | undefined)[], target: string): boolean {
  const release = parseFullRelease(target);
  if (release === undefined) return false;
  return members.every((version) => {
    const own = parseFullRelease(version);
    return own !== undefined && compareReleases(own, release) === 0;
  });
}

/**
 * Checks whether this release can serve a cluster version. A release can't serve a cluster version
 * that is newer than itself.
 * @returns etcd's error message; undefined if the version can be served
 */
export function clusterVersionRefusal(clusterVersion: string | undefined): string | undefined {
  const agreed = parseFullRelease(clusterVersion);
  if (agreed === undefined || compareVersions(clusterVersion, ETCD_VERSION) <= 0) return undefined;
  return `invalid downgrade; server version is lower than determined cluster version (current-server-version: ${ETCD_VERSION}, determined-cluster-version: ${seriesText(agreed)})`;
}
