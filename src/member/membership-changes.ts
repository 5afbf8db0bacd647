import { EMPTY_BYTES } from '../base/bytes.js';
import type { Logger } from '../base/logger.js';
import { etcdError } from '../protocol/proto/errors.js';
import type { ConfChange } from '../raft/confchange/conf-change.js';
import type { RawNode } from '../raft/raw-node.js';
import type { ConfState, Entry } from '../raft/types.js';
import { applyMembershipChange } from './membership/apply-conf-change.js';
import type { Cluster } from './membership/cluster.js';
import { logMembershipChange } from './membership/log-change.js';
import type { Member } from './membership/member.js';
import type { PendingRequests } from './proposals/pending-requests.js';

export interface MembershipChangesOptions {
  readonly cluster: Cluster;
  readonly node: RawNode;
  readonly logger: Logger;
  readonly pending: PendingRequests;
  /** Maximum number of learners in the cluster. Must be the same on all members. */
  readonly maxLearners: number;
  readonly nextId: () => bigint;
  readonly propose: (id: bigint, change: ConfChange, onDropped: (error: unknown) => void) => void;
  /**
   * Called for each applied change, except during a replay. `nodeId` is 0 if the change was
   * refused.
   */
  readonly onChange: (change: ConfChange) => void;
}

interface ChangeAnswer {
  readonly index: number;
  readonly answer: () => void;
  readonly reject: (error: unknown) => void;
}

/** Proposes membership changes and applies them. */
export class MembershipChanges {
  readonly #options: MembershipChangesOptions;
  #confState: ConfState;
  /** Results that are held back until Raft's applied index has reached their change. */
  #answers: ChangeAnswer[] = [];

  constructor(options: MembershipChangesOptions, confState: ConfState) {
    this.#options = options;
    this.#confState = confState;
  }

  /** The applied configuration. */
  get confState(): ConfState {
    return this.#confState;
  }

  /**
   * Proposes a membership change.
   * @returns the members after the change
   * @throws EtcdError with the reason why the change was refused; RequestTooManyRequests, Stopped,
   *   or an error of `timeoutError` in `proposals.ts`; RaftError if Raft refuses the change
   */
  propose(change: Omit<ConfChange, 'id'>): Promise<readonly Member[]> {
    const { pending, nextId, propose } = this.#options;
    if (pending.isFull) return Promise.reject(etcdError('RequestTooManyRequests'));
    const id = nextId();
    const result = pending.wait<readonly Member[]>(id, change, EMPTY_BYTES);
    propose(id, { ...change, id }, (error) => pending.take(id)?.reject(error));
    return result;
  }

  apply(entry: Entry, isReplay: boolean): ConfState {
    // Raft started with the members in the backend, which include all replayed changes.
    if (isReplay) return this.#confState;
    const { cluster, node, logger, maxLearners, onChange } = this.#options;
    const { change, refusal, before } = applyMembershipChange(cluster, entry, maxLearners);
    if (refusal === undefined) logMembershipChange(logger, cluster, change, before);
    else logger.warn('rejected a configuration change', { error: refusal.message });
    this.#confState = node.applyConfChange(change);
    onChange(change);
    this.#answer(entry.index, change.id, refusal);
    return this.#confState;
  }

  /** Adopts the configuration of a snapshot that was installed. */
  replace(confState: ConfState): void {
    this.#confState = confState;
  }

  /**
   * Called after entries were applied. Sends the results of the changes that Raft's applied index
   * has reached.
   */
  onApplied(): void {
    if (this.#answers.length === 0) return;
    const { applied } = this.#options.node.raft.core.log;
    const answers = this.#answers;
    this.#answers = answers.filter(({ index }) => index > applied);
    for (const { index, answer } of answers) if (index <= applied) answer();
  }

  /** Rejects the changes whose results are still held back. */
  close(error: unknown): void {
    const answers = this.#answers;
    this.#answers = [];
    for (const { reject } of answers) reject(error);
  }

  /**
   * Holds the result back until Raft's applied index has reached the change. Until then Raft
   * refuses further changes. If the response were sent earlier, the client's next change could
   * fail.
   */
  #answer(index: number, id: bigint, refusal: Error | undefined): void {
    const waiting = this.#options.pending.take(id);
    if (waiting === undefined) return;
    const members = this.#options.cluster.members();
    const answer = (): void => {
      if (refusal === undefined) waiting.resolve(members);
      else waiting.reject(refusal);
    };
    this.#answers.push({ index, answer, reject: (error) => waiting.reject(error) });
  }
}
