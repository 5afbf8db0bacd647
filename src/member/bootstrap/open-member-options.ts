import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../platform/clock.js';
import type { Fs } from '../../platform/fs.js';
import type { Random } from '../../platform/random.js';
import type { Backend } from '../../storage/backend/backend.js';
import type { MvccMetrics } from '../../storage/mvcc/metrics.js';
import type { SnapshotDatabaseMetrics } from '../../storage/snap/snapshot-database.js';
import type { SnapshotterMetrics } from '../../storage/snap/snapshotter.js';
import type { WalMetrics } from '../../storage/wal/writer.js';
import type { AuthStoreOptions } from '../auth/auth-store.js';
import type { LessorMetrics } from '../lease/lessor.js';
import type { MemberMetrics, MemberSettings } from '../member-parts.js';
import type { PeerCalls } from '../ports/peer-calls.js';
import type { CreatePeerTransport } from '../ports/peer-transport.js';
import type { WatchMetrics } from '../watch/watch-hub.js';
import type { MemberDirectories } from './directories.js';
import type { HostResolver } from './host-resolver.js';
import type { InitialCluster } from './new-member.js';
import type { ConnectDiscovery } from './v3-discovery.js';

/** The metrics of a member's components. */
export interface PartMetrics {
  readonly wal: WalMetrics;
  readonly mvcc: MvccMetrics;
  readonly lessor: LessorMetrics;
  readonly watch: WatchMetrics;
  readonly snapshotDatabase: SnapshotDatabaseMetrics;
  readonly snapshotter: SnapshotterMetrics;
  readonly member: MemberMetrics;
}

export interface OpenMemberOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly directories: MemberDirectories;
  readonly initialCluster: InitialCluster;
  /** Whether a member that ran before becomes the only member of its cluster. */
  readonly forcesNewCluster?: boolean | undefined;
  /** Default: the system's resolver. */
  readonly resolver?: HostResolver | undefined;
  /** Connects to the discovery service. If absent, discovery through a service fails. */
  readonly connectDiscovery?: ConnectDiscovery | undefined;
  readonly settings: MemberSettings & {
    readonly preVote: boolean;
    /** The configured quota: 0 for the default, a negative number for no quota. */
    readonly quotaBytes: number;
    readonly unsafeNoFsync: boolean;
    /** Maximum size of the row cache, in bytes. If undefined, the cache uses its default size. */
    readonly rowCacheBytes?: number | undefined;
    readonly compactionBatchLimit: number;
    readonly compactionSleepMillis: number;
    /**
     * Interval at which the remaining time of leases is written to the log, in ms. Undefined
     * disables these checkpoints.
     */
    readonly leaseCheckpointMillis: number | undefined;
    readonly persistsLeaseCheckpoints: boolean;
    readonly walSegmentBytes?: number | undefined;
  };
  readonly auth: Omit<AuthStoreOptions, 'backend'>;
  /** Opens the backend in the snap directory. */
  readonly openBackend: (onFatal: (error: unknown) => void) => Promise<Backend>;
  readonly createTransport: CreatePeerTransport;
  readonly calls: PeerCalls;
  readonly metrics?: PartMetrics | undefined;
  readonly onFatal: (error: unknown) => void;
}

/** How long a request may take, in ms: 5 s plus two election timeouts. */
export function requestMillis({ electionTicks, heartbeatMillis }: MemberSettings): number {
  return 5000 + 2 * electionTicks * heartbeatMillis;
}
