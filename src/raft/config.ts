import type { Logger } from '../base/logger.js';
import type { Random } from '../base/platform/random/random.js';
import { RaftInvariantError } from './errors.js';
import type { Storage } from './storage.js';
import { isLocalThread, NONE } from './types.js';

/**
 * How reads are made linearizable. With `safe` the leader confirms its leadership with a quorum.
 * `lease-based` relies on the leader's clock instead and requires checkQuorum.
 */
type ReadOnlyOption = 'safe' | 'lease-based';

/** Configuration of a Raft member (raft: raft.go, `Config`). */
export interface RaftConfig {
  readonly id: bigint;
  /**
   * Minimum number of ticks without a leader before a member starts an election. Must be greater
   * than heartbeatTick.
   */
  readonly electionTick: number;
  /** Ticks between two heartbeats of a leader. Must be greater than 0. */
  readonly heartbeatTick: number;
  readonly storage: Storage;
  readonly random: Random;
  readonly logger: Logger;
  /** Last applied index before a restart. Default 0: all committed entries are returned again. */
  readonly applied?: number;
  /** Whether entries are appended and applied asynchronously; see RawNode. Default false. */
  readonly asyncStorageWrites?: boolean;
  /**
   * With asynchronous storage writes: whether a vote request waits until its term and the log
   * entries that it refers to are on disk. Default true.
   *
   * etcd's library sends vote requests immediately. A candidate could then crash, lose the end of
   * its log, start another election in the same term, and win with votes that were granted to the
   * longer log.
   */
  readonly holdVoteRequests?: boolean;
  /**
   * Maximum size of the encoded entries in one append message, in bytes. A single larger entry is
   * still sent.
   */
  readonly maxSizePerMessage: number;
  /**
   * Maximum size of the committed entries that are being applied, in bytes. Default
   * maxSizePerMessage.
   */
  readonly maxCommittedSizePerReady?: number;
  /**
   * Maximum total size of a leader's entries that are not applied yet, in bytes. A single larger
   * entry is accepted if there are no others. Default: unlimited.
   */
  readonly maxUncommittedSize?: number;
  /** Maximum number of unacknowledged append messages per follower. Must be greater than 0. */
  readonly maxInflightMessages: number;
  /**
   * The leader stops sending entries to a follower when the unacknowledged append messages to that
   * follower reach this many bytes. Must be at least maxSizePerMessage. Default: unlimited.
   */
  readonly maxInflightBytes?: number;
  /** Whether a leader steps down if it has not heard from a quorum during an election timeout. */
  readonly checkQuorum?: boolean;
  /**
   * Whether a member checks that it could win before it starts an election, so that it does not
   * disturb a working leader.
   */
  readonly preVote?: boolean;
  /** Default `safe`. */
  readonly readOnlyOption?: ReadOnlyOption;
  readonly disableProposalForwarding?: boolean;
  readonly disableConfChangeValidation?: boolean;
  /** Whether a leader steps down when it is removed or becomes a learner. */
  readonly stepDownOnRemoval?: boolean;
  /**
   * The member neither votes nor campaigns until its log has an entry of this term. For a member
   * that has lost entries. Default 0.
   */
  readonly abstainUntilTerm?: number;
  /**
   * Whether a member that abstains still votes, and only does not campaign. That is safe for one of
   * two voters, because the other has every committed entry.
   */
  readonly keepsVote?: boolean;
}

export type ResolvedRaftConfig = Required<RaftConfig>;

/**
 * Returns the configuration with all defaults filled in.
 *
 * @throws {RaftInvariantError} if the values contradict each other
 */
export function resolveConfig(config: RaftConfig): ResolvedRaftConfig {
  const resolved: ResolvedRaftConfig = {
    applied: 0,
    asyncStorageWrites: false,
    holdVoteRequests: true,
    maxUncommittedSize: Number.POSITIVE_INFINITY,
    maxInflightBytes: Number.POSITIVE_INFINITY,
    checkQuorum: false,
    preVote: false,
    readOnlyOption: 'safe',
    disableProposalForwarding: false,
    disableConfChangeValidation: false,
    stepDownOnRemoval: false,
    abstainUntilTerm: 0,
    keepsVote: false,
    ...config,
    maxCommittedSizePerReady: config.maxCommittedSizePerReady ?? config.maxSizePerMessage,
  };
  validate(resolved);
  return resolved;
}

function validate(config: ResolvedRaftConfig): void {
  const check = (holds: boolean, message: string): void => {
    if (!holds) throw new RaftInvariantError(message);
  };
  check(config.id !== NONE, 'cannot use none as id');
  check(!isLocalThread(config.id), 'cannot use local target as id');
  check(config.heartbeatTick > 0, 'heartbeat tick must be greater than 0');
  check(
    config.electionTick > config.heartbeatTick,
    'election tick must be greater than heartbeat tick',
  );
  check(config.maxInflightMessages > 0, 'max inflight messages must be greater than 0');
  check(
    config.maxInflightBytes >= config.maxSizePerMessage,
    'max inflight bytes must be >= max message size',
  );
  check(
    config.readOnlyOption !== 'lease-based' || config.checkQuorum,
    'CheckQuorum must be enabled when ReadOnlyOption is ReadOnlyLeaseBased',
  );
}
