import { type BootstrapPeer, bootstrap } from './bootstrap.js';
import { encodeConfChange } from './confchange/codec.js';
import type { AnyConfChange } from './confchange/conf-change.js';
import type { RaftConfig } from './config.js';
import type { RaftCore } from './core.js';
import { entriesSize } from './entry-size.js';
import { RaftError, RaftInvariantError } from './errors.js';
import { propose, proposeData, resign } from './leader.js';
import { Raft } from './raft.js';
import type { Ready, StorageAppend, StorageApply } from './ready.js';
import { type RaftStatus, raftStatus } from './status.js';
import {
  type ConfState,
  EMPTY_HARD_STATE,
  type Entry,
  EntryType,
  type HardState,
  isLocalMessage,
  isLocalThread,
  isResponseMessage,
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  type Message,
  MessageType,
  NONE,
  newMessage,
  type ReadState,
  Role,
  type Snapshot,
} from './types.js';

const NO_MESSAGES: readonly Message[] = [];
const NO_READ_STATES: readonly ReadState[] = [];

/**
 * Returns the queue itself, or a shared empty array if the queue is empty. The caller must replace
 * a non-empty queue with a new array.
 */
function takeAll(queue: readonly Message[]): readonly Message[] {
  return queue.length > 0 ? queue : NO_MESSAGES;
}

/**
 * Raft as a state machine. Methods such as `tick`, `step` and `propose` provide input, and `ready`
 * returns what the caller must do. No method blocks. No method may be called from within another
 * method.
 *
 * With `asyncStorageWrites`, which members use, the caller first passes in all available input.
 * Then it repeats the following steps while `hasReady()` is true:
 *
 * 1. Call `node.ready()`. There is no `advance` in this mode.
 * 2. Do the following in any order, or in parallel:
 *    - Send `ready.messages` to the other members immediately. None of them depends on data that is
 *      not on disk yet. They include a leader's append messages, so followers write to their disks
 *      at the same time as the leader.
 *    - Use `ready.softState` and `ready.readStates`. A read may be answered once the applied index
 *      has reached the index in its read state.
 *    - Write `ready.append` to disk: the snapshot, the entries and the hard state, with a sync if
 *      there is a snapshot or `append.mustSync` is set. Then update the Storage (`applySnapshot`,
 *      `append`, `setHardState`), call `node.appendDone(append)`, send the messages it returns, and
 *      check `hasReady()` again. With a single voter, this is when entries are committed.
 *    - Pass `ready.apply` to the state machine. It applies the entries in order and calls
 *      `applyConfChange` for each configuration change. Then call `node.applyDone(apply)` and check
 *      `hasReady()` again.
 *
 * Rules for the caller:
 * - Appends must be written and reported in the order in which they were returned, and none may be
 *   skipped. The same holds for applies. Several of each may be in progress.
 * - Raft returns an entry in `apply` only after its append was reported. After a snapshot, it
 *   returns the following entries only after the append with the snapshot was reported. The state
 *   machine must restore the snapshot before it applies them.
 * - The member can restart from a snapshot of its own state only if the commit index on disk covers
 *   that snapshot. Therefore write the hard state first and then the snapshot, both to the same
 *   log.
 * - After a crash, appends that were not reported may or may not be on disk. Create a new RawNode
 *   from what storage contains.
 *
 * Without `asyncStorageWrites`, the caller does the following after each `ready`: save the
 * snapshot, the entries and the hard state, update the Storage, send `ready.messages` (a leader may
 * send them earlier), apply `ready.committedEntries`, and call `advance`.
 *
 * Every method may throw a RaftInvariantError. The member must then stop.
 */
export class RawNode {
  readonly raft: Raft;
  readonly #core: RaftCore;
  readonly #async: boolean;
  #previousHardState: HardState;
  #previousLead: bigint;
  #previousRole: Role;
  /** Synchronous mode only: messages to this member itself, which `advance` handles. */
  #stepsOnAdvance: Message[] = [];

  constructor(config: RaftConfig) {
    this.raft = new Raft(config);
    this.#core = this.raft.core;
    this.#async = this.#core.config.asyncStorageWrites;
    this.#previousHardState = this.#core.hardState();
    this.#previousLead = this.#core.lead;
    this.#previousRole = this.#core.role;
  }

  /** Creates a new cluster on empty storage. `peers` must be in ascending order of their ids. */
  bootstrap(peers: readonly BootstrapPeer[]): void {
    bootstrap(this.#core, peers);
    this.#previousHardState = EMPTY_HARD_STATE;
  }

  /** Advances the logical time by one tick. */
  tick(): void {
    this.raft.tick();
  }

  /** Starts an election immediately. */
  campaign(): void {
    this.raft.campaign();
  }

  /**
   * Handles a message from another member.
   *
   * @throws {RaftError} ProposalDropped; StepLocalMessage for a type that other members may not
   *   send; StepPeerNotFound for a response from an unknown member
   */
  step(message: Message): void {
    if (!isLocalThread(message.from)) {
      if (isLocalMessage(message.type)) throw new RaftError('StepLocalMessage');
      if (isResponseMessage(message.type) && this.#core.tracker.get(message.from) === undefined) {
        throw new RaftError('StepPeerNotFound');
      }
    }
    this.raft.step(message);
  }

  /**
   * Proposes an entry. A leader appends it to its log, a follower forwards it to the leader. The
   * caller learns of the commit only when the entry is applied. A proposal may also be lost and
   * never be applied.
   *
   * @throws {RaftError} ProposalDropped
   */
  propose(data: Buffer): void {
    this.#propose([{ type: EntryType.Normal, term: 0, index: 0, data }]);
  }

  /**
   * Proposes several entries together. Either all are accepted or none. If the entries fit into one
   * message, followers receive them together.
   *
   * @throws {RaftError} ProposalDropped
   */
  proposeBatch(batch: readonly Buffer[]): void {
    if (batch.length === 0) return;
    if (this.#core.role === Role.Leader) proposeData(this.#core, batch);
    else this.#propose(batch.map((data) => ({ type: EntryType.Normal, term: 0, index: 0, data })));
  }

  /**
   * Proposes a configuration change. If it is not allowed at the moment, an empty entry takes its
   * place.
   *
   * @throws {RaftError} ProposalDropped
   */
  proposeConfChange(change: AnyConfChange): void {
    this.#propose([{ ...encodeConfChange(change), term: 0, index: 0 }]);
  }

  #propose(entries: readonly Entry[]): void {
    if (this.#core.role === Role.Leader) {
      propose(this.#core, entries);
      return;
    }
    const message = newMessage(MessageType.Prop, NONE);
    message.from = this.#core.id;
    message.entries = entries;
    this.raft.step(message);
  }

  /**
   * Applies a committed configuration change. Call this once for each such entry, in the order of
   * the log. If the application rejects the change, pass it with nodeId 0.
   *
   * @throws {ConfChangeError}
   */
  applyConfChange(change: AnyConfChange): ConfState {
    return this.raft.applyConfChange(change);
  }

  /**
   * Requests the index that must be applied before a linearizable read can be answered. The result
   * is a read state with the same `context`. The result may never arrive, so try again after some
   * time.
   *
   * In a cluster with etcd members, `context` must have 8 bytes and be unique among all members.
   */
  readIndex(context: Buffer): void {
    const message = newMessage(MessageType.ReadIndex, NONE);
    message.entries = [{ type: EntryType.Normal, term: 0, index: 0, data: context }];
    this.raft.step(message);
  }

  /** Whether this member is the leader and the only member. Ticks then have no effect. */
  get leadsAlone(): boolean {
    const { id, lead, tracker } = this.raft.core;
    return tracker.progress.size === 1 && lead === id && tracker.progress.has(id);
  }

  /**
   * Whether a proposal would be accepted, as far as this member knows. During an election or a
   * transfer of leadership, proposals are dropped.
   */
  get takesProposals(): boolean {
    const { id, lead, leadTransferee, tracker } = this.raft.core;
    if (lead !== id) return lead !== NONE;
    return leadTransferee === NONE && tracker.get(id) !== undefined;
  }

  /**
   * Transfers leadership to `transferee`. The leader aborts the attempt after one election timeout.
   */
  transferLeader(transferee: bigint): void {
    this.#local(MessageType.TransferLeader, transferee);
  }

  /** Reports whether the member's disk hangs. While it does, the member does not campaign. */
  reportStall(isStalled: boolean): void {
    this.#core.isStalled = isStalled;
  }

  /** Whether this member leads, and another voter could. */
  get hasSuccessor(): boolean {
    const { id, role, tracker } = this.#core;
    return role === Role.Leader && tracker.config.voters.ids.some((voter) => voter !== id);
  }

  /** Gives up the leadership at once, if there is a successor. */
  resign(): void {
    if (this.hasSuccessor) resign(this.#core);
  }

  /** Stops voting and campaigning for good. */
  abstain(): void {
    this.#core.abstainUntilTerm = Number.POSITIVE_INFINITY;
    this.#core.keepsVote = false;
  }

  /** Makes a follower forget its leader, so that it can immediately vote for another member. */
  forgetLeader(): void {
    this.#local(MessageType.ForgetLeader, NONE);
  }

  /** Reports that the last messages to a member were probably lost. */
  reportUnreachable(id: bigint): void {
    this.#local(MessageType.Unreachable, id);
  }

  /** Reports whether a snapshot was sent successfully. Call this for every snapshot message. */
  reportSnapshot(id: bigint, ok: boolean): void {
    const message = newMessage(MessageType.SnapStatus, NONE);
    message.from = id;
    message.reject = !ok;
    this.raft.step(message);
  }

  #local(type: MessageType, from: bigint): void {
    const message = newMessage(type, NONE);
    message.from = from;
    this.raft.step(message);
  }

  /** Whether `ready` has anything to return. */
  hasReady(): boolean {
    const core = this.#core;
    return (
      core.messages.length > 0 ||
      core.messagesAfterAppend.length > 0 ||
      core.readStates.length > 0 ||
      core.log.unstable.hasNextEntries() ||
      core.log.hasNextCommittedEntries(!this.#async) ||
      core.log.unstable.nextSnapshot() !== undefined ||
      this.#softStateChanged() ||
      this.#hardStateChanged()
    );
  }

  #softStateChanged(): boolean {
    return this.#core.lead !== this.#previousLead || this.#core.role !== this.#previousRole;
  }

  #hardStateChanged(): boolean {
    const { term, vote, commit } = this.#previousHardState;
    const core = this.#core;
    return core.term !== term || core.vote !== vote || core.log.committed !== commit;
  }

  /** Returns what the caller must do next; see the description of the class. */
  ready(): Ready {
    const core = this.#core;
    const { log } = core;
    const softState = this.#softStateChanged() ? { lead: core.lead, role: core.role } : undefined;
    const hardState = this.#hardStateChanged() ? core.hardState() : undefined;
    const entries = log.unstable.nextEntries();
    const previous = this.#previousHardState;
    const mustSync =
      entries.length > 0 || core.vote !== previous.vote || core.term !== previous.term;
    const snapshot = log.unstable.nextSnapshot();
    const committedEntries = log.nextCommittedEntries(!this.#async);
    const ready: Ready = {
      softState,
      hardState,
      readStates: core.readStates.length > 0 ? core.readStates : NO_READ_STATES,
      entries,
      snapshot,
      committedEntries,
      messages: this.#async ? takeAll(core.messages) : this.#messagesForPeers(),
      mustSync,
      append: this.#async ? this.#storageAppend(hardState, entries, snapshot, mustSync) : undefined,
      apply:
        this.#async && committedEntries.length > 0
          ? { entries: committedEntries, response: this.#applyResponse(committedEntries) }
          : undefined,
    };
    this.#accept(ready);
    return ready;
  }

  #messagesForPeers(): readonly Message[] {
    const core = this.#core;
    if (core.messagesAfterAppend.length === 0) return takeAll(core.messages);
    return [
      ...core.messages,
      ...core.messagesAfterAppend.filter((message) => message.to !== core.id),
    ];
  }

  #storageAppend(
    hardState: HardState | undefined,
    entries: readonly Entry[],
    snapshot: Snapshot | undefined,
    mustSync: boolean,
  ): StorageAppend | undefined {
    const { messagesAfterAppend } = this.#core;
    if (
      entries.length === 0 &&
      hardState === undefined &&
      snapshot === undefined &&
      messagesAfterAppend.length === 0
    ) {
      return undefined;
    }
    const response = this.#appendResponse(snapshot);
    if (response !== undefined) messagesAfterAppend.push(response);
    return { hardState, entries, snapshot, mustSync, responses: takeAll(messagesAfterAppend) };
  }

  /**
   * Creates the message that reports all current entries as saved. The message names the last
   * entry, even if an earlier append already contained that entry. If the term has changed since
   * then, Raft ignores the report of the earlier append, and this message takes its place.
   */
  #appendResponse(snapshot: Snapshot | undefined): Message | undefined {
    const core = this.#core;
    const hasEntries = core.log.unstable.length > 0;
    if (!hasEntries && snapshot === undefined) return undefined;
    const message = newMessage(MessageType.StorageAppendResp, core.id);
    message.from = LOCAL_APPEND_THREAD;
    message.term = core.term;
    if (hasEntries) {
      message.index = core.log.lastIndex();
      message.logTerm = core.log.lastTerm();
    }
    message.snapshot = snapshot;
    return message;
  }

  #applyResponse(entries: readonly Entry[]): Message {
    const message = newMessage(MessageType.StorageApplyResp, this.#core.id);
    message.from = LOCAL_APPLY_THREAD;
    message.entries = entries;
    return message;
  }

  #accept(ready: Ready): void {
    const core = this.#core;
    if (!this.#async) this.#prepareAdvance(ready);
    if (ready.softState !== undefined) {
      this.#previousLead = ready.softState.lead;
      this.#previousRole = ready.softState.role;
    }
    if (ready.hardState !== undefined) this.#previousHardState = ready.hardState;
    if (core.readStates.length > 0) core.readStates = [];
    if (core.messages.length > 0) core.messages = [];
    if (core.messagesAfterAppend.length > 0) core.messagesAfterAppend = [];
    core.log.unstable.acceptInProgress();
    const last = ready.committedEntries.at(-1);
    if (last !== undefined) {
      core.log.acceptApplying(last.index, entriesSize(ready.committedEntries), !this.#async);
    }
  }

  #prepareAdvance(ready: Ready): void {
    const core = this.#core;
    const steps = this.#stepsOnAdvance;
    if (steps.length > 0) {
      throw new RaftInvariantError('two accepted Ready structs without call to Advance');
    }
    for (const message of core.messagesAfterAppend) {
      if (message.to === core.id) steps.push(message);
    }
    const response = this.#appendResponse(ready.snapshot);
    if (response !== undefined) steps.push(response);
    if (ready.committedEntries.length > 0) {
      steps.push(this.#applyResponse(ready.committedEntries));
    }
  }

  /** Synchronous mode only: reports that everything in the last Ready was done. */
  advance(): void {
    if (this.#async) {
      throw new RaftInvariantError('Advance must not be called when using AsyncStorageWrites');
    }
    const steps = this.#stepsOnAdvance;
    this.#stepsOnAdvance = [];
    for (const message of steps) this.raft.step(message);
  }

  /**
   * Asynchronous mode only: reports that `append` is on disk and visible in the Storage. Returns
   * the messages that may now be sent to other members, in order.
   */
  appendDone(append: StorageAppend): readonly Message[] {
    let forPeers: Message[] | undefined;
    for (const message of append.responses) {
      if (message.to === this.#core.id) this.raft.step(message);
      else if (forPeers === undefined) forPeers = [message];
      else forPeers.push(message);
    }
    return forPeers ?? NO_MESSAGES;
  }

  /** Asynchronous mode only: reports that the entries of `apply` were applied. */
  applyDone(apply: StorageApply): void {
    this.raft.step(apply.response);
  }

  status(): RaftStatus {
    return raftStatus(this.#core);
  }
}
