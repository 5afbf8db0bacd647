import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { QueueLimits } from '../../base/queue-limits.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { ConfChange } from '../../raft/confchange/conf-change.js';
import { LogTooShortError, RaftError } from '../../raft/errors.js';
import type { MemoryStorage } from '../../raft/memory-storage.js';
import type { RawNode } from '../../raft/raw-node.js';
import type { StorageAppend } from '../../raft/ready.js';
import { type Message, MessageType, NONE, Role, type SoftState } from '../../raft/types.js';
import type { WalWriter } from '../../storage/wal/writer.js';
import { type Proposal, ProposalQueue, type RequestRegistry } from '../proposals/proposal-queue.js';
import { AppendQueue } from './append-queue.js';
import { ApplyQueue } from './apply-queue.js';
import { CommitNotices } from './commit-notices.js';
import { ForwardedProposals } from './forwarded-proposals.js';
import { IndexWaits, type WaitLimit } from './index-waits.js';
import { MAX_WAITING_READS, type ReadMetrics, ReadRounds } from './read-rounds.js';
import { StallPolicy } from './stall-policy.js';
import type { DiskWaits } from './stall-watch.js';
import type { StateMachine } from './state-machine.js';
import { Ticker } from './ticker.js';

/**
 * Maximum number of queued messages from peers. Further messages are dropped, which Raft tolerates.
 */
export const MAX_RECEIVED_MESSAGES = 16_384;

/** Sends Raft's messages to the other members. */
interface MessageSender {
  send(messages: readonly Message[]): void;
}

export interface RaftLoopSettings {
  /** Duration of a Raft tick, in ms. */
  readonly heartbeatMillis: number;
  /**
   * Time that one turn of the event loop may spend on a large entry, in ms. If undefined, the
   * default applies.
   */
  readonly applySliceMillis?: number | undefined;
  readonly queueLimits?: QueueLimits | undefined;
}

export interface RaftLoopOptions extends RaftLoopSettings {
  readonly node: RawNode;
  readonly storage: MemoryStorage;
  readonly wal: WalWriter;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Timeout of a linearizable read, in ms. */
  readonly readTimeoutMillis: number;
  readonly readMetrics?: ReadMetrics | undefined;
  readonly requests: RequestRegistry;
  readonly stateMachine: StateMachine;
  readonly transport: MessageSender;
  readonly onSoftState: (state: SoftState) => void;
  /** Called just before this member gives up the leadership because its disk hangs. */
  readonly onResigning?: (() => void) | undefined;
  /** Called if the leader shows that the log has lost entries. The member must then stop. */
  readonly onLostEntries: (error: Error, leader: bigint) => void;
  /**
   * Called once if the disk fails, or if the log and the state disagree. The member must then stop.
   */
  readonly onFatal: (error: unknown) => void;
}

/**
 * Runs Raft: passes messages, proposals and ticks to it, and carries out the work that it returns.
 *
 * 1. The input of one turn of the event loop (messages, proposals, ticks, read requests) is passed
 *    to Raft together.
 * 2. Messages that do not depend on the disk are sent at once, in parallel with the disk write.
 * 3. Entries for the write-ahead log wait until the current write ends. The next write takes all of
 *    them, with one sync.
 * 4. After a write, the loop reports to Raft that the entries are durable, so that Raft can commit
 *    them. Only then does it send the messages that acknowledge them.
 * 5. Committed entries are applied in order, a limited number per turn. A snapshot from the leader
 *    is saved before the entries that follow it, and it is installed at its place in this order.
 */
export class RaftLoop {
  readonly #options: RaftLoopOptions;
  readonly #reads: ReadRounds;
  readonly #applies: ApplyQueue;
  #received: Message[] = [];
  /** A received snapshot that waits until the entries before it are applied. */
  #heldSnapshot: Message | undefined;
  readonly #proposals: ProposalQueue;
  readonly #forwarded: ForwardedProposals;
  readonly #appends: AppendQueue;
  readonly #sender: CommitNotices;
  readonly #appliedWaits: IndexWaits;
  readonly #commitWaits: IndexWaits;
  #leader = NONE;
  #isLeader = false;
  #scheduled = false;
  readonly #stalls: StallPolicy;
  readonly ticks: Ticker;
  /** The error with which a stopped loop rejects calls; undefined as long as the loop runs. */
  #stopError: { readonly error: unknown } | undefined;

  /** @param applied the initial applied index, which is the index of the latest snapshot */
  constructor(options: RaftLoopOptions, applied: number) {
    this.#options = options;
    this.#stalls = new StallPolicy(options);
    this.ticks = new Ticker(options.clock, options.heartbeatMillis, () => {
      this.#guard(() => this.#stalls.tick(this.diskWaits, this.appliedIndex));
      if (!options.node.takesProposals) this.#proposals.forgetLate();
      this.#schedule();
    });
    this.#appliedWaits = new IndexWaits(options.clock);
    this.#commitWaits = new IndexWaits(options.clock);
    this.#proposals = new ProposalQueue(options);
    const { core } = options.node.raft;
    this.#sender = new CommitNotices({
      ...options,
      isChanging: () => core.pendingConfIndex > core.log.applied,
    });
    this.#forwarded = new ForwardedProposals(
      options.clock,
      options.readTimeoutMillis,
      options.queueLimits?.peerBytes,
    );
    this.#appends = new AppendQueue({
      wal: options.wal,
      storage: options.storage,
      stateMachine: options.stateMachine,
      onSaved: (appends) => this.#guard(() => this.#reportAppends(appends)),
      onFatal: (error) => this.#fail(error),
    });
    this.#applies = new ApplyQueue(
      {
        clock: options.clock,
        sliceMillis: options.applySliceMillis,
        stateMachine: options.stateMachine,
        done: (apply) => options.node.applyDone(apply),
        onApplied: (index) => {
          options.stateMachine.onApplied(index);
          this.#appliedWaits.wake(index);
        },
        schedule: () => this.#schedule(),
        onFatal: (error) => this.#fail(error),
      },
      applied,
    );
    this.#reads = new ReadRounds({
      clock: options.clock,
      ask: (context, isRetry) => {
        // A timer may call this, so errors must be caught here.
        this.#guard(() => options.node.readIndex(context));
        // The first request is made during a turn, which goes on to take Raft's output.
        if (isRetry) this.#schedule();
      },
      nextId: () => options.requests.nextId(),
      timeoutMillis: options.readTimeoutMillis,
      logger: options.logger,
      metrics: options.readMetrics,
    });
  }

  start(): void {
    this.ticks.start();
    this.#schedule();
  }

  get appliedIndex(): number {
    return this.#applies.appliedIndex;
  }

  get diskWaits(): DiskWaits {
    return { writing: this.#appends.writing, applyPause: this.#applies.pause };
  }

  /** Advances Raft's clock by several ticks, which shortens the time until an election. */
  advanceTicks(ticks: number): void {
    this.#guard(() => {
      for (let tick = 0; tick < ticks; tick++) this.#options.node.tick();
    });
    this.#schedule();
  }

  /**
   * Queues a peer's message until the end of this turn. Returns false if the queue is full or the
   * loop has stopped.
   */
  receive(message: Message): boolean {
    if (this.#stopError !== undefined || this.#received.length >= MAX_RECEIVED_MESSAGES) {
      return false;
    }
    this.#received.push(message);
    this.#schedule();
    return true;
  }

  reportUnreachable(id: bigint): void {
    this.#guard(() => this.#options.node.reportUnreachable(id));
    this.#schedule();
  }

  reportSnapshot(id: bigint, succeeded: boolean): void {
    this.#guard(() => this.#options.node.reportSnapshot(id, succeeded));
    this.#schedule();
  }

  /**
   * Asks the leader to transfer the leadership to `id`. The soft state shows whether that worked.
   */
  transferLeader(id: bigint): void {
    this.#guard(() => this.#options.node.transferLeader(id));
    this.#schedule();
  }

  /**
   * Proposes an entry at the end of this turn, or as soon as there is a leader. An entry whose
   * client has stopped waiting by then is dropped.
   */
  propose(proposal: Proposal): void {
    if (this.#stopError !== undefined) {
      proposal.drop(this.#stopError.error);
      return;
    }
    this.#proposals.add(proposal);
    this.#schedule();
  }

  /**
   * Like {@link propose}, for a configuration change.
   * @param onDropped called if Raft refuses the entry, which is then never applied
   */
  proposeConfChange(id: bigint, change: ConfChange, onDropped: (error: unknown) => void): void {
    if (this.#stopError !== undefined) {
      onDropped(this.#stopError.error);
      return;
    }
    this.#proposals.addConfChange({ id, change, onDropped });
    this.#schedule();
  }

  /**
   * Resolves when a read of the applied state is linearizable.
   * @throws EtcdError LeaderChanged, Timeout, RequestTooManyRequests, Stopped
   */
  linearizableRead(): Promise<void> {
    if (this.#stopError !== undefined) return Promise.reject(this.#stopError.error);
    // Callers wait for the applied index without a timeout, so limit their number here.
    if (this.#appliedWaits.size + this.#reads.unapplied >= MAX_WAITING_READS) {
      return Promise.reject(etcdError('RequestTooManyRequests'));
    }
    this.#schedule();
    return this.#reads.read(this.#whenApplied);
  }

  readonly #whenApplied = (index: number): Promise<void> => this.whenApplied(index);

  /** @throws EtcdError Stopped; the error of `limit` if its timeout expires */
  whenApplied(index: number, limit?: WaitLimit): Promise<void> {
    return index <= this.appliedIndex ? Promise.resolve() : this.#appliedWaits.wait(index, limit);
  }

  /**
   * Resolves when the commit index in the log on disk has reached `index`. A snapshot at that index
   * may be written only then.
   * @throws EtcdError Stopped
   */
  whenCommitSaved(index: number): Promise<void> {
    this.#schedule();
    return this.#savedCommit() >= index ? Promise.resolve() : this.#commitWaits.wait(index);
  }

  #savedCommit(): number {
    return this.#options.storage.initialState().hardState?.commit ?? 0;
  }

  /** Starts an election now. */
  campaign(): void {
    this.#guard(() => this.#options.node.campaign());
    this.#schedule();
  }

  /** Retries the pending read requests. Called when a leader has committed an entry of its term. */
  retryReads(): void {
    this.#reads.askAgain();
  }

  /** Calls `look` when no entry is partly applied, and returns its result. */
  whenWhole<Result>(look: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#applies.whenWhole(() => {
        try {
          resolve(look());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  /**
   * Stops the loop. Resolves when the current write and the current snapshot installation are
   * finished and no entry is partly applied.
   */
  async stop(error: unknown): Promise<void> {
    this.#halt(error);
    await this.#appends.settle();
    await this.#applies.settle();
  }

  #halt(error: unknown): void {
    if (this.#stopError !== undefined) return;
    this.#stopError = { error };
    this.ticks.stop();
    this.#sender.stop();
    this.#reads.close(error);
    this.#received = [];
    this.#heldSnapshot = undefined;
    this.#proposals.close(error);
    this.#forwarded.clear();
    this.#appliedWaits.close(error);
    this.#commitWaits.close(error);
  }

  #schedule(): void {
    if (this.#scheduled || this.#stopError !== undefined) return;
    this.#scheduled = true;
    this.#options.clock.defer(() => {
      this.#scheduled = false;
      this.#guard(() => this.#turn());
    });
  }

  #guard(work: () => void): void {
    if (this.#stopError !== undefined) return;
    try {
      work();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    if (this.#stopError !== undefined) return;
    // The error itself is logged. Clients only learn that the server is stopping.
    this.#halt(etcdError('Stopped'));
    this.#options.onFatal(error);
  }

  #turn(): void {
    this.#stepAll();
    if (this.#options.node.takesProposals) this.#proposeAll();
    this.#reads.begin();
    this.#takeReady();
    this.#applies.run();
    this.#stepHeldSnapshot();
    this.#takeReady();
    this.#appends.write(this.#commitWaits.size > 0);
    this.ticks.update(this.#options.node.leadsAlone);
    // Raft returns committed entries in batches. The next batch must not wait for other input.
    if (this.#applies.hasWork) this.#schedule();
  }

  #proposeAll(): void {
    for (const message of this.#forwarded.takeAll()) this.#step(message);
    this.#proposals.proposeAll(this.#isLeader);
  }

  #stepAll(): void {
    if (this.#received.length === 0) return;
    const { node } = this.#options;
    const received = this.#received;
    this.#received = [];
    for (const message of received) {
      if (message.type === MessageType.Heartbeat && this.#stalls.ignoresHeartbeats) continue;
      if (message.type === MessageType.Prop) this.#sender.noteForwarded(message.from);
      if (message.type === MessageType.Snap && !this.#applies.isIdle) this.#heldSnapshot = message;
      else if (message.type === MessageType.Prop && !node.takesProposals) {
        this.#forwarded.keep(message);
      } else if (!this.#isBehindHeldSnapshot(message)) this.#step(message);
    }
  }

  #step(message: Message): void {
    try {
      this.#options.node.step(message);
    } catch (error) {
      if (error instanceof LogTooShortError) this.#options.onLostEntries(error, message.from);
      // The message came from a removed member, or nobody can accept the proposal. Treat the
      // message as lost.
      else if (!(error instanceof RaftError)) throw error;
    }
  }

  /**
   * Passes a held snapshot to Raft once no entry is being applied. Raft adopts the configuration of
   * a snapshot at once. If older membership changes were applied afterwards, they would modify the
   * new configuration, and could bring back removed members.
   */
  #stepHeldSnapshot(): void {
    const message = this.#heldSnapshot;
    if (message === undefined || !this.#applies.isIdle) return;
    this.#heldSnapshot = undefined;
    this.#step(message);
  }

  /**
   * Whether the entries of a message follow the held snapshot. Such a message is dropped, and the
   * leader sends it again. Raft has not seen the held snapshot yet, so it would reject the message
   * and ask for another snapshot.
   */
  #isBehindHeldSnapshot({ type, from, term }: Message): boolean {
    const held = this.#heldSnapshot;
    return type === MessageType.App && from === held?.from && term === held.term;
  }

  #takeReady(): void {
    const { node } = this.#options;
    while (node.hasReady()) {
      const ready = node.ready();
      if (ready.messages.length > 0) this.#sender.send(ready.messages);
      if (ready.softState !== undefined) this.#noteSoftState(ready.softState);
      for (const readState of ready.readStates) this.#reads.answer(readState);
      if (ready.append !== undefined) this.#appends.push(ready.append);
      if (ready.apply !== undefined) this.#applies.pushEntries(ready.apply);
    }
    // Reads that arrived during the current round start the next one.
    if (this.#reads.hasWaiting) this.#schedule();
  }

  #noteSoftState(state: SoftState): void {
    this.#isLeader = state.role === Role.Leader;
    if (state.lead !== this.#leader) {
      this.#leader = state.lead;
      this.#schedule();
    }
    this.#options.onSoftState(state);
  }

  /** Rejects the reads that are waiting for an answer from the former leader. */
  failReads(error: unknown): void {
    this.#reads.failRound(error);
  }

  #reportAppends(appends: readonly StorageAppend[]): void {
    const { node, storage } = this.#options;
    let answers: Message[] = [];
    for (const append of appends) {
      if (append.snapshot !== undefined) {
        storage.applySnapshot(append.snapshot);
        this.#applies.pushSnapshot(append.snapshot);
      }
      storage.append(append.entries);
      if (append.hardState !== undefined) storage.setHardState(append.hardState);
      const messages = node.appendDone(append);
      if (messages.length > 0) answers = answers.concat(messages);
    }
    if (answers.length > 0) this.#sender.send(withoutOutdated(answers));
    this.#commitWaits.wake(this.#savedCommit());
    // Process the input that arrived during the write.
    this.#turn();
  }
}

/**
 * Drops an acknowledgement if the next message makes it redundant. Acknowledging an entry also
 * acknowledges all entries before it.
 */
function withoutOutdated(messages: readonly Message[]): readonly Message[] {
  if (messages.length < 2) return messages;
  const kept: Message[] = [];
  for (const message of messages) {
    const previous = kept.at(-1);
    if (previous !== undefined && isIncluded(previous, message)) kept.pop();
    kept.push(message);
  }
  return kept;
}

function isIncluded(earlier: Message, later: Message): boolean {
  return (
    earlier.type === MessageType.AppResp &&
    later.type === MessageType.AppResp &&
    !earlier.reject &&
    !later.reject &&
    earlier.to === later.to &&
    earlier.term === later.term &&
    earlier.index <= later.index
  );
}
