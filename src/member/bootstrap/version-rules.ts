import { compareReleases, parseFullRelease, versionText } from '../../base/release.js';
import { ETCD_VERSION } from '../../base/version.js';
import { clusterVersionRefusal } from '../membership/cluster-version.js';

/** The versions that a backend stores. Values that are not versions are ignored. */
export interface StoredVersions {
  /** `meta/storageVersion`; undefined before 3.6. */
  readonly storage: string | undefined;
  /** `cluster/clusterVersion`; undefined until the members have agreed on a version. */
  readonly cluster: string | undefined;
}

/**
 * Thrown if the data were written by a newer release or for another major version. This release
 * must not modify them.
 */
export class VersionError extends Error {
  override readonly name = 'VersionError';
}

/**
 * Checks that the data were not written by a newer release or for another major version.
 * @throws VersionError with etcd's text
 */
export function requireSupportedVersions({ storage, cluster }: StoredVersions): void {
  const own = parseFullRelease(ETCD_VERSION);
  const stored = parseFullRelease(storage);
  if (own === undefined) throw new Error(`not a version: ${ETCD_VERSION}`);
  if (stored !== undefined && stored.major !== own.major) {
    throw new VersionError('changing major storage version is not supported');
  }
  if (stored !== undefined && compareReleases(stored, own) > 0) {
    throw new VersionError(`version "${versionText(stored)}" is not supported`);
  }
  const refusal = clusterVersionRefusal(cluster);
  if (refusal !== undefined) throw new VersionError(refusal);
}
