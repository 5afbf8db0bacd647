import { BOOTSTRAP_TERM } from '../../raft/bootstrap.js';
import type { MemoryStorage } from '../../raft/memory-storage.js';
import { EntryType, NONE } from '../../raft/types.js';
import type { Cluster } from '../membership/cluster.js';
import type { PeerTransport } from '../ports/peer-transport.js';
import type { History } from './history.js';
import type { StoredHistory } from './history-file.js';
import { contradict, digest, formatHistoryId, type HistoryId, NO_RESTORE } from './history-id.js';

export interface HistoryLearnerOptions {
  readonly history: History;
  readonly storage: Pick<MemoryStorage, 'entries' | 'firstIndex' | 'term'>;
  readonly cluster: Pick<Cluster, 'localMemberId' | 'members'>;
  readonly member: {
    readonly leaderId: bigint;
    readonly term: number;
    readonly appliedIndex: number;
    readonly transport: Pick<PeerTransport, 'announceHistory'>;
  };
  /** Resolves when the id is durable. */
  readonly saveHistory: (history: StoredHistory) => Promise<void>;
  readonly onFatal: (error: unknown) => void;
}

/**
 * Completes the id of a running member's history: from its own log if that goes back to the
 * beginning, and otherwise from the leader whose entries it applies. A leader asks its followers.
 */
export class HistoryLearner {
  readonly #options: HistoryLearnerOptions;
  /** The entries up to this index contain no request. */
  #searchedIndex = 0;
  #saving = Promise.resolve();

  constructor(options: HistoryLearnerOptions) {
    this.#options = options;
    options.history.onAdmitted = (peer) => this.#onHeard(peer);
  }

  onApplied(index: number): void {
    const { history, storage, member } = this.#options;
    const known = history.own.id;
    if (known.origin !== undefined && known.firstRequest !== undefined) return;
    // Until then, the state may be one that the present cluster never had.
    const isCurrent = storage.term(index) === member.term;
    const shared = isCurrent ? this.#idOfCluster() : undefined;
    const firstRequest = known.firstRequest ?? this.#firstRequest(index) ?? shared?.firstRequest;
    const origin = known.origin ?? shared?.origin ?? this.#ownOrigin(isCurrent);
    if (origin !== known.origin || firstRequest !== known.firstRequest) {
      this.#save({ origin, firstRequest });
    }
  }

  /**
   * Called when a leader's snapshot has replaced the state. A member that started empty has assumed
   * that its cluster did too, but the snapshot may come from a restored etcd, which sends no id.
   */
  onReplaced(): void {
    const { history } = this.#options;
    const { origin, firstRequest } = history.own.id;
    if (origin === NO_RESTORE && firstRequest === undefined) {
      history.own = { ...history.own, id: {} };
    }
  }

  /** Learns nothing more, and waits until the id is saved. Never rejects. */
  stop(): Promise<void> {
    this.#options.history.onAdmitted = () => {};
    return this.#saving;
  }

  /** The leader's id may arrive after the last entry, and an idle cluster applies no further one. */
  #onHeard(peer: bigint): void {
    const { storage, member } = this.#options;
    const isCurrent = storage.term(member.appliedIndex) === member.term;
    if (peer === member.leaderId && peer !== NONE && isCurrent) this.onApplied(member.appliedIndex);
  }

  /** Returns the id of the members that have the entry which this one has just applied. */
  #idOfCluster(): HistoryId | undefined {
    const { history, cluster, member } = this.#options;
    if (member.leaderId !== cluster.localMemberId) return history.idOf(member.leaderId);
    // A member can be elected before it has learned or saved its id. An outdated peer must not give
    // it another, so the id must be that of half of the voters: one of those has accepted the entry.
    const voters = cluster.members().filter(({ isLearner }) => !isLearner);
    const ids = voters.flatMap(({ id }) => history.idOf(id) ?? []);
    return ids.find(
      (id) =>
        id.firstRequest !== undefined &&
        !contradict(id, history.own.id) &&
        2 * ids.filter((other) => formatHistoryId(other) === formatHistoryId(id)).length >=
          voters.length,
    );
  }

  #firstRequest(appliedIndex: number): string | undefined {
    const { storage } = this.#options;
    const firstIndex = storage.firstIndex();
    const hasAllRequests = (storage.term(firstIndex - 1) ?? 0) <= BOOTSTRAP_TERM;
    if (!hasAllRequests) return undefined;
    for (let at = Math.max(firstIndex, this.#searchedIndex + 1); at <= appliedIndex; at++) {
      const [entry] = storage.entries(at, at + 1, Number.POSITIVE_INFINITY);
      if (entry?.type === EntryType.Normal && entry.data.length > 0) return digest(entry.data);
      this.#searchedIndex = at;
    }
    return undefined;
  }

  #ownOrigin(isCurrent: boolean): string | undefined {
    // The log of a restored cluster begins with a snapshot.
    if (this.#options.storage.firstIndex() === 1) return NO_RESTORE;
    return isCurrent && this.#nobodyKnowsOfRestore() ? NO_RESTORE : undefined;
  }

  /**
   * Gives an origin to a cluster that etcd or an earlier release has begun, so that the members
   * notice its next restore. Only a member that has not run yet can find out that it was restored.
   * So once all have run, and none knows of a restore, none will ever contradict this origin.
   */
  #nobodyKnowsOfRestore(): boolean {
    const { history, cluster } = this.#options;
    const allHaveAnswered = cluster
      .members()
      .filter(({ id }) => id !== cluster.localMemberId)
      .every(({ id, clientUrls }) => clientUrls.length > 0 && history.idOf(id) !== undefined);
    return allHaveAnswered && !history.hasHeardOfRestore;
  }

  #save(id: HistoryId): void {
    const { history, member, saveHistory, onFatal } = this.#options;
    const own = { ...history.own, id };
    history.own = own;
    member.transport.announceHistory?.();
    this.#saving = this.#saving.then(() => saveHistory(own)).catch(onFatal);
  }
}
