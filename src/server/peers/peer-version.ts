import { compareReleases, parseFullRelease, type Release } from '../../base/release.js';

/** Oldest cluster version that this release supports. */
export const MIN_CLUSTER_VERSION = '3.0.0';

/** Version assumed for members that do not send their version. */
const ASSUMED_VERSION = '2.0.0';

/** First version whose members serve streams. */
const STREAMS_SINCE: Release = { major: 2, minor: 1 };

/**
 * Parses a semantic version; returns undefined if it is invalid. A missing or empty version counts
 * as {@link ASSUMED_VERSION}.
 */
export function parseVersion(text: string | undefined): Release | undefined {
  return parseFullRelease(text || ASSUMED_VERSION);
}

/** Whether members of this version serve streams. */
export function servesStreams(version: Release): boolean {
  return compareReleases(version, STREAMS_SINCE) >= 0;
}

/**
 * Whether this member can communicate with a member of version `remote` whose oldest supported
 * cluster version is `remoteMinCluster`.
 */
export function areCompatible(local: Release, remote: Release, remoteMinCluster: Release): boolean {
  const minCluster = parseVersion(MIN_CLUSTER_VERSION);
  return (
    minCluster !== undefined &&
    compareReleases(remote, minCluster) >= 0 &&
    compareReleases(remoteMinCluster, local) <= 0
  );
}
