import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Random } from '../../base/platform/random/random.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { Backend } from '../../storage/backend/backend.js';
import type { MvccMetrics } from '../../storage/mvcc/metrics.js';
import type { StoreSettings } from '../../storage/mvcc/store.js';
import type { SnapshotDatabaseMetrics } from '../../storage/snap/snapshot-database.js';
import type { SnapshotterMetrics } from '../../storage/snap/snapshotter.js';
import type { WalMetrics } from '../../storage/wal/writer.js';
import type { AuthStoreOptions } from '../auth/auth-store.js';
import type { History } from '../history/history.js';
import type { LeaseSettings } from '../lease/lease-expiry.js';
import type { LessorMetrics } from '../lease/lessor.js';
import type { MemberMetrics, MemberSettings } from '../member-parts.js';
import type { PeerCalls } from '../ports/peer-calls.js';
import type { CreatePeerTransport } from '../ports/peer-transport.js';
import type { WatchMetrics } from '../watch/watch-hub.js';
import type { MemberPlan } from './bootstrap-options.js';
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
  readonly databaseMismatch: { set(value: number): void };
}

/** All settings of a member: those of {@link MemberSettings}, and those needed to open it. */
export interface OpenMemberSettings extends MemberSettings, LeaseSettings, StoreSettings {
  readonly preVote: boolean;
  /** The value as given: 0 means the default of 2 GiB, a negative number means no quota. */
  readonly quotaBackendBytes: number;
  readonly unsafeNoFsync: boolean;
  readonly persistsLeaseCheckpoints: boolean;
  readonly walSegmentBytes?: number | undefined;
}

export interface OpenMemberOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly directories: MemberDirectories;
  readonly initialCluster: InitialCluster;
  /**
   * Called if there is no log. Returns the identity of a member that has added itself to a running
   * cluster, or undefined if `initialCluster` applies.
   */
  readonly findCluster?: (() => Promise<MemberPlan | undefined>) | undefined;
  /** Whether a member that ran before becomes the only member of its cluster. */
  readonly forceNewCluster?: boolean | undefined;
  /** Default: the system's resolver. */
  readonly resolver?: HostResolver | undefined;
  /** Connects to the discovery service. If absent, discovery through a service fails. */
  readonly connectDiscovery?: ConnectDiscovery | undefined;
  readonly settings: OpenMemberSettings;
  readonly auth: Omit<AuthStoreOptions, 'backend'>;
  /** Opens the backend in the snap directory. */
  readonly openBackend: (onFatal: (error: unknown) => void) => Promise<Backend>;
  readonly createTransport: CreatePeerTransport;
  readonly calls: PeerCalls;
  readonly metrics?: PartMetrics | undefined;
  readonly onFatal: (error: unknown) => void;
  /** Called when the repair of a database or a log begins. It waits for other members. */
  readonly onRepair?: ((part: 'database' | 'log') => void) | undefined;
  /** Aborting this signal ends a repair. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of an opening that has begun. Its transports compare {@link history} with peers. */
export interface OpeningOptions extends OpenMemberOptions {
  readonly history: History;
}

/** How long a request may take, in ms: 5 s plus two election timeouts. */
export function requestMillis({ electionTicks, heartbeatMillis }: MemberSettings): number {
  return 5000 + 2 * electionTicks * heartbeatMillis;
}
