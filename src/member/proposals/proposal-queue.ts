import type { ConfChange } from '../../raft/confchange/conf-change.js';
import { RaftError } from '../../raft/errors.js';
import type { RawNode } from '../../raft/raw-node.js';

/**
 * Maximum total size of the proposals in one message to the leader, in bytes. Larger messages would
 * delay the messages queued behind them.
 */
const MAX_FORWARDED_BYTES = 1024 * 1024;

/** An entry to propose, and the client that waits for its result. */
export interface Proposal {
  readonly entry: Buffer;
  /** Whether the client is still waiting. */
  readonly isAwaited: boolean;
  /** Called if Raft refuses the entry, which is then never applied. */
  drop(error: unknown): void;
}

export interface ConfChangeProposal {
  readonly id: bigint;
  readonly change: ConfChange;
  readonly onDropped: (error: unknown) => void;
}

/** The ids of this member's requests; see `Proposals`. */
export interface RequestRegistry {
  /** Returns an id that no other request in the cluster has. */
  nextId(): bigint;
  /** Whether the client is still waiting for the result of the request `id`. */
  isAwaited(id: bigint): boolean;
}

export interface ProposalQueueOptions {
  readonly node: Pick<RawNode, 'proposeBatch' | 'proposeConfChange'>;
  readonly requests: Pick<RequestRegistry, 'isAwaited'>;
}

/** Proposals that have not been passed to Raft yet. {@link PendingRequests} limits their number. */
export class ProposalQueue {
  readonly #options: ProposalQueueOptions;
  #proposals: Proposal[] = [];
  #confChanges: ConfChangeProposal[] = [];

  constructor(options: ProposalQueueOptions) {
    this.#options = options;
  }

  add(proposal: Proposal): void {
    this.#proposals.push(proposal);
  }

  addConfChange(proposal: ConfChangeProposal): void {
    this.#confChanges.push(proposal);
  }

  /**
   * Passes all proposals to Raft. Call this only if there is a leader.
   * @param isLeader whether this member is the leader; if not, Raft forwards the proposals in
   *   messages
   */
  proposeAll(isLeader: boolean): void {
    if (this.#proposals.length > 0) {
      const proposals = this.#proposals;
      this.#proposals = [];
      if (isLeader) this.#proposeBatch(proposals);
      else for (const batch of forwardedBatches(proposals)) this.#proposeBatch(batch);
    }
    if (this.#confChanges.length > 0) {
      const changes = this.#confChanges;
      this.#confChanges = [];
      for (const { change, onDropped } of changes) {
        try {
          this.#options.node.proposeConfChange(change);
        } catch (error) {
          onDropped(error);
          if (!(error instanceof RaftError)) throw error;
        }
      }
    }
  }

  /** Drops proposals that have timed out. They would otherwise pile up when there is no leader. */
  forgetLate(): void {
    const { requests } = this.#options;
    if (this.#proposals.length > 0) {
      this.#proposals = this.#proposals.filter(({ isAwaited }) => isAwaited);
    }
    if (this.#confChanges.length > 0) {
      this.#confChanges = this.#confChanges.filter(({ id }) => requests.isAwaited(id));
    }
  }

  /** Drops all proposals with `error`. */
  close(error: unknown): void {
    const proposals = this.#proposals;
    const changes = this.#confChanges;
    this.#proposals = [];
    this.#confChanges = [];
    for (const proposal of proposals) proposal.drop(error);
    for (const { onDropped } of changes) onDropped(error);
  }

  #proposeBatch(batch: readonly Proposal[]): void {
    try {
      this.#options.node.proposeBatch(batch.map(({ entry }) => entry));
    } catch (error) {
      for (const proposal of batch) proposal.drop(error);
      if (!(error instanceof RaftError)) throw error;
    }
  }
}

/** Divides proposals into batches of limited size for messages to the leader. */
function* forwardedBatches(proposals: readonly Proposal[]): Generator<readonly Proposal[]> {
  let start = 0;
  let bytes = 0;
  for (const [position, { entry }] of proposals.entries()) {
    if (position > start && bytes + entry.length > MAX_FORWARDED_BYTES) {
      yield proposals.slice(start, position);
      start = position;
      bytes = 0;
    }
    bytes += entry.length;
  }
  yield proposals.slice(start);
}
