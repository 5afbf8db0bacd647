import { ETCD_VERSION } from '../../base/version.js';

/** Major and minor version of a release, without the patch. */
export interface Release {
  readonly major: number;
  readonly minor: number;
}

/** The version that a new cluster gets if the release of any member is unknown. */
export const LOWEST_CLUSTER_VERSION = '3.0.0';

/**
 * Parses the major and minor version from a string like `3.4.23`; returns undefined for anything
 * else.
 */
export function parseRelease(version: string | undefined): Release | undefined {
  const match = /^(\d{1,4})\.(\d{1,4})\.\d+(?:[-+].*)?$/.exec(version ?? '');
  return match === null ? undefined : { major: Number(match[1]), minor: Number(match[2]) };
}

/**
 * Returns a negative number if `left` is older than `right`, a positive number if it is newer, and
 * 0 if they are equal.
 */
export function compareReleases(left: Release, right: Release): number {
  return left.major - right.major || left.minor - right.minor;
}

/** Formats a release as `major.minor.0`. */
export function versionText({ major, minor }: Release): string {
  return `${major}.${minor}.0`;
}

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
  const held = limit === undefined ? undefined : parseRelease(`${limit}.0`);
  if (held === undefined) return ETCD_VERSION;
  const running = parseRelease(clusterVersion) ?? held;
  const release = compareReleases(running, held) > 0 ? running : held;
  return isOlderThanOwn(release) ? versionText(release) : ETCD_VERSION;
}

/** Whether a release is older than the one that this server implements. */
export function isOlderThanOwn(release: Release): boolean {
  return compareReleases(release, parseRelease(ETCD_VERSION) ?? release) < 0;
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
  const releases = members.map(parseRelease);
  const known = releases.filter((release) => release !== undefined);
  const [lowest] = known.sort(compareReleases);
  const isComplete = lowest !== undefined && known.length === members.length;
  if (current === undefined) return isComplete ? versionText(lowest) : LOWEST_CLUSTER_VERSION;
  const running = parseRelease(current);
  if (!isComplete || running === undefined) return undefined;
  if (target !== undefined) return downgraded(running, lowest, target);
  // A cluster never changes its major version automatically.
  const isRaised = lowest.major === running.major && lowest.minor > running.minor;
  return isRaised ? versionText(lowest) : undefined;
}

function downgraded(running: Release, lowest: Release, target: string): string | undefined {
  const release = parseRelease(target);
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
  const release = parseRelease(target);
  if (release === undefined) return false;
  return members.every((version) => {
    const own = parseRelease(version);
    return own !== undefined && compareReleases(own, release) === 0;
  });
}

/**
 * Checks whether this release can serve a cluster version. A release can't serve a cluster version
 * that is newer than itself.
 * @returns etcd's error message; undefined if the version can be served
 */
export function clusterVersionRefusal(clusterVersion: string | undefined): string | undefined {
  const own = parseRelease(ETCD_VERSION);
  const agreed = parseRelease(clusterVersion);
  if (own === undefined) throw new Error(`not a version: ${ETCD_VERSION}`);
  if (agreed === undefined || compareReleases(agreed, own) <= 0) return undefined;
  return `invalid downgrade; server version is lower than determined cluster version (current-server-version: ${ETCD_VERSION}, determined-cluster-version: ${agreed.major}.${agreed.minor})`;
}
