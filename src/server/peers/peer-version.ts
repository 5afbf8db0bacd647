/** Major and minor version of a member. */
export interface MinorVersion {
  readonly major: number;
  readonly minor: number;
}

/** Oldest cluster version that this release supports. */
export const MIN_CLUSTER_VERSION = '3.0.0';

/** Version assumed for members that do not send their version. */
const ASSUMED_VERSION = '2.0.0';

/** First version whose members serve streams. */
const STREAMS_SINCE: MinorVersion = { major: 2, minor: 1 };

/**
 * Parses a semantic version; returns undefined if it is invalid. A missing or empty version counts
 * as {@link ASSUMED_VERSION}.
 */
export function parseVersion(text: string | undefined): MinorVersion | undefined {
  const match = /^(\d+)\.(\d+)\.\d+(?:-[\w.-]*)?(?:\+[\w.-]*)?$/.exec(text || ASSUMED_VERSION);
  return match === null ? undefined : { major: Number(match[1]), minor: Number(match[2]) };
}

/** Returns a negative number if `a` is older than `b`. Patch versions are ignored. */
export function compareVersions(a: MinorVersion, b: MinorVersion): number {
  return a.major === b.major ? a.minor - b.minor : a.major - b.major;
}

/** Whether members of this version serve streams. */
export function servesStreams(version: MinorVersion): boolean {
  return compareVersions(version, STREAMS_SINCE) >= 0;
}

/**
 * Whether this member can communicate with a member of version `remote` whose oldest supported
 * cluster version is `remoteMinCluster`.
 */
export function areCompatible(
  local: MinorVersion,
  remote: MinorVersion,
  remoteMinCluster: MinorVersion,
): boolean {
  const minCluster = parseVersion(MIN_CLUSTER_VERSION);
  return (
    minCluster !== undefined &&
    compareVersions(remote, minCluster) >= 0 &&
    compareVersions(remoteMinCluster, local) <= 0
  );
}
