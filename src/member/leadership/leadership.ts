import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { NONE, Role, type SoftState } from '../../raft/types.js';
import { formatId } from '../membership/member.js';

export interface LeadershipOptions {
  readonly localMemberId: bigint;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  /** The Raft logger. */
  readonly logger: Logger;
  /** Called when a new leader is known, but not when a leader is lost. */
  readonly onNewLeader: () => void;
  /** Called whenever Raft's soft state changes and this member is not the leader afterwards. */
  readonly onFollowing: () => void;
}

interface Wait {
  readonly isOver: (leader: bigint) => boolean;
  readonly timer: Timer | undefined;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Tracks the current leader, and lets callers wait for a change. */
export class Leadership {
  readonly #options: LeadershipOptions;
  #leader = NONE;
  #electedMillis = Number.NEGATIVE_INFINITY;
  #lostMillis = Number.NEGATIVE_INFINITY;
  #role: Role = Role.Follower;
  #waits: Wait[] = [];
  /** The last term in which this member's leadership was confirmed, or 0 if it never was. */
  #confirmedTerm = 0;
  readonly #confirmedListeners = new Set<() => void>();
  /** The calls to the current leader that wait for its answer. */
  readonly #calls = new Set<AbortController>();
  #closed: { readonly error: unknown } | undefined;

  constructor(options: LeadershipOptions) {
    this.#options = options;
  }

  /** The id of the leader, or `NONE` if no leader is known. */
  get leader(): bigint {
    return this.#leader;
  }

  get isLocal(): boolean {
    return this.#role === Role.Leader;
  }

  /**
   * Time at which the latest leader became known, monotonic ms; minus infinity before the first
   * leader.
   */
  get electedMillis(): number {
    return this.#electedMillis;
  }

  /** Time at which the last leader was lost, monotonic ms; minus infinity until then. */
  get lostMillis(): number {
    return this.#lostMillis;
  }

  /** Must be called for each change of Raft's soft state, with the term in which it happened. */
  note({ lead, role }: SoftState, term: number): void {
    const { clock, logger, localMemberId } = this.#options;
    this.#role = role;
    if (role !== Role.Leader) this.#options.onFollowing();
    if (lead === this.#leader) return;
    const change = leaderChange(this.#leader, lead);
    logger.info(`raft.node: ${formatId(localMemberId)} ${change} at term ${term}`);
    this.#leader = lead;
    if (lead === NONE) {
      this.#lostMillis = clock.monotonicMillis();
      return;
    }
    this.#electedMillis = clock.monotonicMillis();
    this.#options.onNewLeader();
    for (const call of this.#calls) call.abort(etcdError('LeaderChanged'));
    this.#wake();
  }

  /**
   * Called when the first entry of a term is applied. The leader of that term then knows everything
   * that was committed before.
   * @returns true the first time for each term in which this member leads
   */
  confirm(term: number): boolean {
    if (!this.isLocal || this.#confirmedTerm === term) return false;
    this.#confirmedTerm = term;
    return true;
  }

  /** Calls the listeners of {@link onConfirmed}. */
  announceConfirmed(): void {
    for (const listener of this.#confirmedListeners) listener();
  }

  /**
   * Calls `listener` each time this member's leadership is confirmed.
   * @returns a function that removes the listener
   */
  onConfirmed(listener: () => void): () => void {
    this.#confirmedListeners.add(listener);
    return () => this.#confirmedListeners.delete(listener);
  }

  /**
   * Resolves when there is a leader.
   * @throws EtcdError Stopped; NoLeader after `timeoutMillis`, if given
   */
  whenAny(timeoutMillis?: number): Promise<void> {
    return this.#wait(
      (leader) => leader !== NONE,
      timeoutMillis,
      () => etcdError('NoLeader'),
    );
  }

  /**
   * Resolves when the member `id` leads.
   * @throws EtcdError TimeoutLeaderTransfer, Stopped
   */
  whenLedBy(id: bigint, timeoutMillis: number): Promise<void> {
    return this.#wait(
      (leader) => leader === id,
      timeoutMillis,
      () => etcdError('TimeoutLeaderTransfer'),
    );
  }

  /**
   * Makes a call to the current leader, and gives it up when a new leader is known. A leader whose
   * machine has frozen keeps its connections open, so the call would wait for its whole timeout.
   * @param call gets a signal that is aborted when the call is given up
   * @throws EtcdError LeaderChanged, after which the call may or may not have had its effect
   */
  untilNewLeader<Answer>(call: (signal: AbortSignal) => Promise<Answer>): Promise<Answer> {
    const controller = new AbortController();
    const { signal } = controller;
    this.#calls.add(controller);
    return new Promise<Answer>((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      call(signal).then(resolve, reject);
    }).finally(() => this.#calls.delete(controller));
  }

  /** Rejects all current and future waits. */
  close(error: unknown): void {
    this.#closed ??= { error };
    const waits = this.#waits;
    this.#waits = [];
    for (const { timer, reject } of waits) {
      timer?.cancel();
      reject(error);
    }
  }

  #wait(
    isOver: Wait['isOver'],
    timeoutMillis: number | undefined,
    timeoutError: () => Error,
  ): Promise<void> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed.error);
    if (isOver(this.#leader)) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const timer =
        timeoutMillis === undefined
          ? undefined
          : this.#options.clock.setTimer(timeoutMillis, () => {
              this.#waits = this.#waits.filter((other) => other !== wait);
              reject(timeoutError());
            });
      const wait: Wait = { isOver, timer, resolve, reject };
      this.#waits.push(wait);
    });
  }

  #wake(): void {
    const waits = this.#waits;
    this.#waits = waits.filter(({ isOver }) => !isOver(this.#leader));
    for (const { isOver, timer, resolve } of waits) {
      if (!isOver(this.#leader)) continue;
      timer?.cancel();
      resolve();
    }
  }
}

/** Describes a leader change with etcd's wording, because tools search the log for that text. */
function leaderChange(former: bigint, leader: bigint): string {
  if (leader === NONE) return `lost leader ${formatId(former)}`;
  if (former === NONE) return `elected leader ${formatId(leader)}`;
  return `changed leader from ${formatId(former)} to ${formatId(leader)}`;
}
