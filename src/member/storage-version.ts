import type { Logger } from '../base/logger.js';
import { compareReleases, parseFullRelease } from '../base/release.js';
import { ETCD_VERSION } from '../base/version.js';
import type { Backend } from '../storage/backend/backend.js';
import { META, readMeta } from '../storage/mvcc/meta-rows.js';
import type { Cluster } from './membership/cluster.js';
import { LOWEST_CLUSTER_VERSION } from './membership/cluster-version.js';

/** The first release that stores a schema version. */
const FIRST_RECORDED = { major: 3, minor: 6 };

type FollowedCluster = Pick<Cluster, 'version' | 'downgradeTarget'>;

/**
 * The schema version of the backend, stored in the bucket `meta` (etcd:
 * server/storage/schema/schema.go).
 */
export class StorageVersion {
  readonly #backend: Backend;
  #version = '';
  /** The cluster version of the last call of {@link follow}, which comes after every batch. */
  #followed: string | undefined;

  constructor(backend: Backend) {
    this.#backend = backend;
    this.restore();
  }

  /** Loads the version from the backend. */
  restore(): void {
    this.#version = readMeta(this.#backend, META.storageVersion) ?? '';
    this.#followed = undefined;
  }

  /** `major.minor.0`, or empty if no version is stored. */
  get version(): string {
    return this.#version;
  }

  /**
   * Sets the schema version to the cluster version. Releases before 3.6 store no schema version. No
   * data has to be converted, because this server writes nothing that needs a release later than
   * 3.6.
   * @returns whether the version was lowered; a snapshot must then be taken, so that older releases
   *   can start from the files on disk
   */
  follow({ version, downgradeTarget }: FollowedCluster, logger: Logger): boolean {
    if (version === this.#followed) return false;
    this.#followed = version;
    if (!this.#change(version)) return false;
    logger.info('Cluster version downgrade detected, forcing snapshot', {
      'new-cluster-version': version,
    });
    if (downgradeTarget === undefined) return true;
    logger.info('The server is ready to downgrade', {
      'cluster-version': version,
      'server-version': ETCD_VERSION,
    });
    return true;
  }

  #change(clusterVersion: string | undefined): boolean {
    if (clusterVersion === undefined || clusterVersion === LOWEST_CLUSTER_VERSION) return false;
    const version = isRecorded(clusterVersion) ? clusterVersion : '';
    if (version === this.#version) return false;
    const before = parseFullRelease(this.#version);
    this.#version = version;
    if (version === '') this.#backend.delete('meta', META.storageVersion.key);
    else this.#backend.put('meta', META.storageVersion.key, Buffer.from(version));
    const now = parseFullRelease(version);
    return before !== undefined && (now === undefined || compareReleases(now, before) < 0);
  }
}

function isRecorded(version: string): boolean {
  const release = parseFullRelease(version);
  return release !== undefined && compareReleases(release, FIRST_RECORDED) >= 0;
}
