import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { Member } from '../membership/member.js';
import type { PeerCalls } from '../ports/peer-calls.js';
import type { HostResolver } from './host-resolver.js';
import type { FirstMember } from './new-member.js';
import type { ConnectDiscovery } from './v3-discovery.js';

/** Options that a member uses to determine its identity and cluster when it has no log yet. */
export interface BootstrapOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly calls: Pick<PeerCalls, 'members' | 'version' | 'downgradeEnabled'>;
  /** Default: the system's resolver. */
  readonly resolver?: HostResolver | undefined;
  /** The release of this member. Default: the etcd release that this server implements. */
  readonly version?: string;
  /** Maximum number of learners in the cluster. */
  readonly maxLearners: number;
  /** How long each member of a running cluster may take to report its version, in ms. */
  readonly requestTimeoutMillis: number;
  /** Connects to the discovery service. If absent, discovery through a service fails. */
  readonly connectDiscovery?: ConnectDiscovery | undefined;
}

/** The identity and the cluster that a member without a log starts with. */
export interface MemberPlan {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /**
   * The initial members of a new cluster, by ascending id; empty when joining a running cluster.
   */
  readonly peers: readonly FirstMember[];
  /**
   * All members of the running cluster that this member joins, including this member. This member
   * must be able to connect to them before it has received the log entries that add them.
   */
  readonly remotes: readonly Member[];
}
