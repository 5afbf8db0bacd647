/** What is known of a member. Rates and latencies cover the last few seconds. */
export interface MemberState {
  readonly id: bigint;
  readonly name: string;
  /** The address at which the member is queried. */
  readonly endpoint: string;
  readonly role: 'leader' | 'follower' | 'learner' | 'unknown';
  /**
   * Why the member does not answer; undefined if it answers. If this is set, the other fields
   * contain the last known values.
   */
  readonly failure: string | undefined;
  /** Alarms and other problems that the member reports. */
  readonly problems: readonly string[];
  readonly figures: MemberFigures;
}

/** Sizes are in bytes, durations in milliseconds. Undefined: not known. */
export interface MemberFigures {
  readonly version?: string | undefined;
  readonly revision?: number | undefined;
  readonly term?: number | undefined;
  readonly databaseBytes?: number | undefined;
  readonly inUseBytes?: number | undefined;
  readonly quotaBytes?: number | undefined;
  readonly keys?: number | undefined;
  readonly watchers?: number | undefined;
  readonly readsPerSecond?: number | undefined;
  /** Puts, deletions and transactions. */
  readonly writesPerSecond?: number | undefined;
  readonly receivedPerSecond?: number | undefined;
  readonly sentPerSecond?: number | undefined;
  readonly memoryBytes?: number | undefined;
  /** Time until the member answered the last request for its status. */
  readonly answerMillis?: number | undefined;
  /** 99th percentile of the time to write the log to disk. */
  readonly fsyncMillis?: number | undefined;
  /** 99th percentile of the time to write the database to disk. */
  readonly commitMillis?: number | undefined;
}

/** Changes of a key, or of all keys with a prefix. */
export interface Activity {
  /** In Latin-1. */
  readonly name: string;
  readonly changesPerSecond: number;
  readonly bytesPerSecond: number;
}

export interface ClusterState {
  /** Time of day in milliseconds since the Unix epoch. */
  readonly time: number;
  readonly members: readonly MemberState[];
  /** Why the list of members may be outdated; undefined if it is not. */
  readonly failure: string | undefined;
  readonly revisionsPerSecond: number | undefined;
  /** The busiest prefixes first. */
  readonly prefixes: readonly Activity[];
  /** Why the busiest prefixes are not known; undefined if they are. */
  readonly prefixesFailure: string | undefined;
}
