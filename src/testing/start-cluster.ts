import { checkOptions } from './check-options.js';
import { Cluster } from './cluster.js';
import type { Credentials } from './credentials.js';
import type { FaultControl } from './faults.js';
import type { ClockControl, TestMember } from './member.js';
import type { ServerOptions } from './settings.js';
import type { StateControl } from './test-state.js';

const DEFAULT_MEMBERS = 3;

export interface StartClusterOptions extends ServerOptions {
  /** Number of members, 3 by default. */
  readonly members?: number | undefined;
  /**
   * Where the data is stored, as in `startEtcd`. The data of a stopped member is kept until the
   * cluster is stopped. With `snapshot`, the storage is always `disk`.
   */
  readonly storage?: 'memory' | 'disk' | undefined;
  /** Path of a file that `snapshot save` wrote. The cluster starts with the data in it. */
  readonly snapshot?: string | undefined;
}

/** A running cluster. */
export interface TestCluster extends StateControl, FaultControl, Credentials {
  readonly members: readonly TestMember[];
  /** The endpoints of all members, for etcd clients. */
  readonly endpoints: readonly string[];
  /** The member that leads the cluster; undefined during an election. */
  readonly leader: TestMember | undefined;
  /** The clock that all members share. */
  readonly clock: ClockControl;
  /** Cuts the connections between two members, given by their names or positions. */
  partition(one: string | number, other: string | number): void;
  /** Cuts a member's connections to all other members. Clients can still reach the member. */
  isolate(member: string | number): void;
  /** Ends all faults of the network, between members and towards clients. */
  heal(): void;
  /** Stops all members and deletes their data. Further calls do nothing. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a cluster on free ports of the loopback interface.
 * @throws Error if a flag or the number of members is invalid
 */
export async function startCluster(options: StartClusterOptions = {}): Promise<TestCluster> {
  checkOptions('startCluster', options);
  return Cluster.start({ ...options, members: options.members ?? DEFAULT_MEMBERS });
}
