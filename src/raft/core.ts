import type { Logger } from '../base/logger.js';
import type { ResolvedRaftConfig } from './config.js';
import { RaftInvariantError } from './errors.js';
import { RaftLog } from './log.js';
import { ReadOnlyQueue } from './read-only.js';
import { ProgressTracker } from './tracker/tracker.js';
import {
  type Entry,
  EntryType,
  type HardState,
  idText,
  type Message,
  MessageType,
  messageTypeName,
  NONE,
  newMessage,
  type ReadState,
  Role,
} from './types.js';

/** The parts of an entry that a proposal provides. */
export type EntryPayload = Pick<Entry, 'type' | 'data'>;

const NO_DATA = Buffer.alloc(0);

/**
 * The state of a Raft member and the transitions between roles. How messages are handled depends on
 * the role and is implemented in leader.ts, candidate.ts and follower.ts. raft.ts dispatches to
 * those files.
 */
export class RaftCore {
  readonly id: bigint;
  readonly config: ResolvedRaftConfig;
  readonly logger: Logger;
  readonly log: RaftLog;
  tracker: ProgressTracker;

  term = 0;
  vote = NONE;
  role: Role = Role.Follower;
  /** The leader of the current term, or NONE if it is unknown. */
  lead = NONE;
  /**
   * The member that leadership is being transferred to, or NONE. During a transfer, proposals are
   * dropped.
   */
  leadTransferee = NONE;

  /** Ticks since the election timer was reset. */
  electionElapsed = 0;
  /** Ticks since the leader sent its last heartbeat. */
  heartbeatElapsed = 0;
  /**
   * A random number in [electionTick, 2 * electionTick), chosen again at every change of role
   * except the change to pre-candidate.
   */
  randomizedElectionTimeout = 0;

  /** Messages that can be sent immediately. */
  messages: Message[] = [];
  /** Messages that may be sent only after the state to which they refer is on disk. */
  messagesAfterAppend: Message[] = [];

  /** Results of read requests that the caller has not fetched yet. */
  readStates: ReadState[] = [];
  readOnly = new ReadOnlyQueue();
  /** Read requests that wait for the first committed entry of this term. */
  postponedReads: Message[] = [];

  /** A new configuration change may be proposed only after the entry at this index was applied. */
  pendingConfIndex = 0;
  /** Estimated size in bytes of proposals that are not applied yet. */
  uncommittedSize = 0;

  /** See {@link RaftConfig.abstainUntilTerm}. */
  abstainUntilTerm: number;
  /** See {@link RaftConfig.keepsVote}. */
  keepsVote: boolean;
  /** Whether the member's disk hangs, so that it must not lead. */
  isStalled = false;

  constructor(config: ResolvedRaftConfig) {
    this.id = config.id;
    this.config = config;
    this.logger = config.logger;
    this.abstainUntilTerm = config.abstainUntilTerm;
    this.keepsVote = config.keepsVote;
    this.log = new RaftLog(config.storage, config.logger, config.maxCommittedSizePerReady);
    this.tracker = new ProgressTracker(config.maxInflightMessages, config.maxInflightBytes);
  }

  get isLearner(): boolean {
    return this.tracker.get(this.id)?.isLearner === true;
  }

  /** Whether the log may lack entries that were committed with this member's help. */
  get abstains(): boolean {
    return this.abstainUntilTerm > 0 && this.log.lastTerm() < this.abstainUntilTerm;
  }

  hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  /** @throws {RaftInvariantError} if the commit index is outside of the log */
  loadHardState(state: HardState): void {
    if (state.commit < this.log.committed || state.commit > this.log.lastIndex()) {
      throw new RaftInvariantError(
        `${idText(this.id)} state.commit ${state.commit} is out of range ` +
          `[${this.log.committed}, ${this.log.lastIndex()}]`,
      );
    }
    this.log.committed = state.commit;
    this.term = state.term;
    this.vote = state.vote;
  }

  /** Whether this member could become leader. */
  isPromotable(): boolean {
    if (this.isStalled || this.abstains) return false;
    const own = this.tracker.get(this.id);
    return own !== undefined && !own.isLearner && this.log.unstable.snapshot === undefined;
  }

  /**
   * Queues a message. Responses that confirm durable state are held back until the append is on
   * disk. Only such responses may be addressed to this member itself. If `holdVoteRequests` is set,
   * vote requests are held back, too.
   */
  send(message: Message): void {
    if (message.from === NONE) message.from = this.id;
    switch (message.type) {
      case MessageType.PreVote:
        this.#requireTerm(message);
        break;
      case MessageType.Vote:
        this.#requireTerm(message);
        if (this.config.asyncStorageWrites && this.config.holdVoteRequests) {
          this.messagesAfterAppend.push(message);
          return;
        }
        break;
      case MessageType.VoteResp:
      case MessageType.PreVoteResp:
        this.#requireTerm(message);
        this.messagesAfterAppend.push(message);
        return;
      case MessageType.AppResp:
        this.#stampTerm(message);
        this.messagesAfterAppend.push(message);
        return;
      case MessageType.Prop:
      case MessageType.ReadIndex:
        this.#forbidTerm(message);
        break;
      default:
        this.#stampTerm(message);
    }
    if (message.to === this.id) {
      throw new RaftInvariantError(
        `message should not be self-addressed when sending ${messageTypeName(message.type)}`,
      );
    }
    this.messages.push(message);
  }

  #requireTerm(message: Message): void {
    if (message.term === 0) {
      throw new RaftInvariantError(
        `term should be set when sending ${messageTypeName(message.type)}`,
      );
    }
  }

  #forbidTerm(message: Message): void {
    if (message.term !== 0) {
      throw new RaftInvariantError(
        `term should not be set when sending ${messageTypeName(message.type)} ` +
          `(was ${message.term})`,
      );
    }
  }

  #stampTerm(message: Message): void {
    this.#forbidTerm(message);
    message.term = this.term;
  }

  /**
   * Resets the state for a new role. Used by all changes of role except the change to
   * pre-candidate.
   */
  #reset(term: number): void {
    if (this.term !== term) {
      this.term = term;
      this.vote = NONE;
    }
    this.lead = NONE;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.resetRandomizedElectionTimeout();
    this.abortLeaderTransfer();
    this.tracker.resetVotes();
    this.tracker.resetProgress(this.id, this.log.lastIndex());
    this.pendingConfIndex = 0;
    this.uncommittedSize = 0;
    this.readOnly = new ReadOnlyQueue();
  }

  resetRandomizedElectionTimeout(): void {
    const { electionTick, random } = this.config;
    this.randomizedElectionTimeout = electionTick + random.integer(electionTick);
  }

  abortLeaderTransfer(): void {
    this.leadTransferee = NONE;
  }

  becomeFollower(term: number, lead: bigint): void {
    this.#reset(term);
    this.lead = lead;
    this.role = Role.Follower;
    this.logger.info(`${idText(this.id)} became follower at term ${this.term}`);
  }

  becomeCandidate(): void {
    this.#refuse(Role.Leader, 'invalid transition [leader -> candidate]');
    this.#reset(this.term + 1);
    this.vote = this.id;
    this.role = Role.Candidate;
    this.logger.info(`${idText(this.id)} became candidate at term ${this.term}`);
  }

  /**
   * Does not change the term, the vote or the timers, because a pre-election that fails must have
   * no effect.
   */
  becomePreCandidate(): void {
    this.#refuse(Role.Leader, 'invalid transition [leader -> pre-candidate]');
    this.tracker.resetVotes();
    this.lead = NONE;
    this.role = Role.PreCandidate;
    this.logger.info(`${idText(this.id)} became pre-candidate at term ${this.term}`);
  }

  becomeLeader(): void {
    this.#refuse(Role.Follower, 'invalid transition [follower -> leader]');
    this.#reset(this.term);
    this.lead = this.id;
    this.role = Role.Leader;
    const own = this.tracker.get(this.id);
    if (own === undefined) throw new RaftInvariantError('a leader must be a member');
    own.becomeReplicate();
    own.recentActive = true;
    // Assume that the unapplied entries contain a configuration change, because searching them
    // would take too long.
    this.pendingConfIndex = this.log.lastIndex();
    // Append an empty entry, because a leader can commit entries of earlier terms only together
    // with an entry of its own term.
    this.pushProposal(EntryType.Normal, NO_DATA);
    this.acknowledgeOwnAppend();
    this.logger.info(`${idText(this.id)} became leader at term ${this.term}`);
  }

  #refuse(role: Role, message: string): void {
    if (this.role === role) throw new RaftInvariantError(message);
  }

  /**
   * Adds `bytes` to the size of uncommitted proposals. If the limit would be exceeded, returns
   * false and adds nothing. An empty proposal is always accepted, and so is the first proposal,
   * whatever its size.
   */
  chargeUncommitted(bytes: number): boolean {
    const total = this.uncommittedSize + bytes;
    if (this.uncommittedSize > 0 && bytes > 0 && total > this.config.maxUncommittedSize) {
      return false;
    }
    this.uncommittedSize = total;
    return true;
  }

  reduceUncommitted(bytes: number): void {
    this.uncommittedSize = Math.max(0, this.uncommittedSize - bytes);
  }

  /** Appends one entry as leader. After the last entry of a batch, call `acknowledgeOwnAppend`. */
  pushProposal(type: EntryType, data: Buffer): void {
    this.log.push({ type, term: this.term, index: this.log.lastIndex() + 1, data });
  }

  /** Queues the leader's acknowledgement to itself. It takes effect when the append is on disk. */
  acknowledgeOwnAppend(): void {
    const index = this.log.lastIndex();
    const last = this.messagesAfterAppend.at(-1);
    // Several acknowledgements for the same append are merged into the last one.
    if (last?.type === MessageType.AppResp && last.to === this.id && last.term === this.term) {
      last.index = index;
      return;
    }
    const message = newMessage(MessageType.AppResp, this.id);
    message.index = index;
    this.send(message);
  }
}
