import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { type Message, MessageType, NONE, newMessage } from '../../raft/types.js';
import type { WalIdentity } from '../../storage/wal/record-types.js';
import { formatId, type Member } from '../membership/member.js';
import type { PeerCalls, PeerMembers } from '../ports/peer-calls.js';
import type { CreatePeerTransport, PeerReceiver, PeerTransport } from '../ports/peer-transport.js';
import type { Rejoining } from './recovery-record.js';
import { LAST_VOTER_REMEDY } from './state-fetch.js';

/** Rounds for which the poll waits for voters that a majority does not need. */
const PATIENT_ROUNDS = 3;
/**
 * Terms that are skipped if a voter does not answer. This member may have voted for it in a term that
 * no other member knows. With pre-votes such a term is only a few ahead.
 */
const SKIPPED_TERMS = 1000;
/** The wait is logged after this many rounds, and then every {@link LOGGED_ROUNDS}. */
const FIRST_LOGGED_ROUND = 5;
const LOGGED_ROUNDS = 30;
/** Timeout of a request for the member list, in ms. */
const LIST_TIMEOUT_MILLIS = 2000;

export interface TermPollParts {
  /** The peer URLs of each other member, as far as the data directory and the flags know them. */
  readonly knownUrls: readonly (readonly string[])[];
  /** Returns this member's identity in a member list, or undefined if it is not listed. */
  readonly identify: (list: PeerMembers) => WalIdentity | undefined;
  /** The identity, if the data directory still has it. */
  readonly identity: WalIdentity | undefined;
  /** What the operator can do if the other members are lost for good. */
  readonly lastResort: string;
  readonly calls: Pick<PeerCalls, 'members'>;
  readonly createTransport: CreatePeerTransport;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly heartbeatMillis: number;
  readonly electionTicks: number;
  /** Returns the error for a member that was removed from its cluster. */
  readonly removedError: () => Error;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Finds a term that is later than all in which a member with a damaged log has voted or acknowledged
 * entries. It asks the other voters for their terms, with a pre-vote request for term 1, which etcd
 * too rejects with its own term. The member answers nothing meanwhile.
 *
 * A round lasts one election timeout.
 */
export class TermPoll implements PeerReceiver {
  readonly #parts: TermPollParts;
  /** The latest member list from each address. */
  readonly #lists = new Map<string, readonly Member[]>();
  readonly #asking = new Set<string>();
  readonly #terms = new Map<bigint, number>();
  #identity: WalIdentity | undefined;
  #transport: PeerTransport | undefined;
  #leader = { id: NONE, term: 0 };
  #rounds = 0;
  #roundsWithMajority = 0;
  /** The result, and the ticks for which it still waits for a leader of its term. */
  #decided: { readonly result: Rejoining; ticks: number } | undefined;
  #resolve: (result: Rejoining) => void = () => {};
  #reject: (error: unknown) => void = () => {};
  #isOver = false;

  constructor(parts: TermPollParts) {
    this.#parts = parts;
  }

  /** Waits until a majority of the voters, without this member, has answered. */
  async run(): Promise<Rejoining> {
    const { clock, heartbeatMillis, electionTicks, signal } = this.#parts;
    const result = new Promise<Rejoining>((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    const abort = (): void => this.#reject(signal?.reason);
    signal?.addEventListener('abort', abort);
    if (signal?.aborted === true) abort();
    let ticks = 0;
    const timer = clock.setPeriodic(heartbeatMillis, () => {
      if (++ticks % electionTicks === 0) this.#round();
      this.#tick();
    });
    this.#askForLists();
    try {
      return await result;
    } finally {
      this.#isOver = true;
      timer.cancel();
      signal?.removeEventListener('abort', abort);
      await this.#transport?.stop();
    }
  }

  receive({ type, from, term }: Message): boolean {
    if (type === MessageType.Heartbeat && term >= this.#leader.term) {
      this.#leader = { id: from, term };
    }
    if (type === MessageType.PreVoteResp || type === MessageType.Heartbeat) {
      this.#terms.set(from, Math.max(term, this.#terms.get(from) ?? 0));
    }
    return !this.#isOver;
  }

  saveSnapshotDatabase(): Promise<void> {
    return Promise.reject(new Error('the member is not ready for a snapshot yet'));
  }

  isRemoved(): boolean {
    return false;
  }

  /** Requests are repeated anyway. */
  reportUnreachable(): void {}

  /** This member sends no snapshots. */
  reportSnapshot(): void {}

  reportRemoved(): void {
    this.#reject(this.#parts.removedError());
  }

  #round(): void {
    const round = ++this.#rounds;
    if (this.#hasMajority()) this.#roundsWithMajority++;
    else if (round === FIRST_LOGGED_ROUND || round % LOGGED_ROUNDS === 0) this.#logWait();
    this.#askForLists();
  }

  #tick(): void {
    const decided = this.#decided;
    if (decided !== undefined) {
      const { result } = decided;
      if (this.#leader.term >= result.term || --decided.ticks <= 0) this.#resolve(result);
      return;
    }
    const identity = this.#identity;
    if (identity === undefined) return;
    const silent = this.#peers().filter(({ id }) => !this.#terms.has(id));
    const from = identity.memberId;
    this.#transport?.send(
      silent.map(({ id }) => ({ ...newMessage(MessageType.PreVote, id), from, term: 1 })),
    );
    if (!this.#hasMajority()) return;
    const isComplete = silent.every(({ isLearner }) => isLearner);
    if (!isComplete && this.#roundsWithMajority < PATIENT_ROUNDS) return;
    // Give the first heartbeat time to arrive, so that the leadership can be transferred.
    if (this.#leader.id === NONE && this.#roundsWithMajority === 0) return;
    const term = Math.max(...this.#terms.values()) + (isComplete ? 1 : SKIPPED_TERMS);
    const isTransferred = isComplete && this.#transferLeadership();
    this.#decided = {
      result: { identity, term, peers: this.#peers() },
      ticks: isTransferred ? this.#parts.electionTicks : 0,
    };
  }

  /**
   * The cluster needs a new term. It gets one anyway when the leader hears this member's term, but a
   * transfer interrupts it less than an election.
   */
  #transferLeadership(): boolean {
    const { id: leader, term } = this.#leader;
    const successor = this.#peers().find(({ id, isLearner }) => !isLearner && id !== leader);
    if (leader === NONE || successor === undefined) return false;
    const message = newMessage(MessageType.TransferLeader, leader);
    this.#transport?.send([{ ...message, from: successor.id, term }]);
    return true;
  }

  /** The lists may differ during a change of the members. Each must have its majority. */
  #hasMajority(): boolean {
    const lists = [...this.#lists.values()].map((list) => list.filter((each) => !each.isLearner));
    return (
      lists.length > 0 &&
      lists.every(
        (voters) => 2 * voters.filter(({ id }) => this.#terms.has(id)).length > voters.length,
      )
    );
  }

  #peers(): Member[] {
    const peers = new Map([...this.#lists.values()].flat().map((member) => [member.id, member]));
    peers.delete(this.#identity?.memberId ?? NONE);
    return [...peers.values()];
  }

  #askForLists(): void {
    const { knownUrls, calls } = this.#parts;
    for (const urls of [...knownUrls, ...this.#peers().map(({ peerUrls }) => peerUrls)]) {
      const address = urls.join();
      if (this.#asking.has(address)) continue;
      this.#asking.add(address);
      calls
        .members(urls, LIST_TIMEOUT_MILLIS)
        .then(
          (list) => this.#takeList(address, list),
          // The member is asked again in the next round, and the log says that it is silent.
          () => void this.#lists.delete(address),
        )
        .catch((error: unknown) => this.#reject(error))
        .finally(() => this.#asking.delete(address));
    }
  }

  #takeList(address: string, list: PeerMembers): void {
    if (this.#isOver) return;
    const { identify, createTransport } = this.#parts;
    const listed = identify(list);
    const identity = this.#identity ?? listed ?? this.#parts.identity;
    if (identity?.clusterId !== list.clusterId) return;
    if (listed?.memberId === identity.memberId) this.#lists.set(address, list.members);
    else this.#lists.delete(address);
    const isFirst = this.#transport === undefined;
    this.#identity = identity;
    this.#transport ??= createTransport(identity, this);
    // Also connect to members that do not list this one. They report if it was removed.
    for (const { id, peerUrls } of list.members) {
      if (id === identity.memberId) continue;
      this.#transport.addPeer(id, peerUrls);
      if (listed === undefined) {
        const probe = newMessage(MessageType.PreVote, id);
        this.#transport.send([{ ...probe, from: identity.memberId, term: 1 }]);
      }
    }
    if (isFirst) this.#transport.start();
  }

  #logWait(): void {
    const { logger, knownUrls, lastResort } = this.#parts;
    const voters = this.#peers().filter(({ isLearner }) => !isLearner);
    const silent = voters.filter(({ id }) => !this.#terms.has(id));
    const isPair = voters.length === 1 && silent.length === 0;
    logger.warn('the recovery of the log is waiting for a majority of the other members', {
      reason: isPair
        ? 'the only other voter cannot be elected without this member, which must not vote'
        : 'too few members of this cluster answer',
      silent:
        voters.length === 0 ? knownUrls.flat() : silent.map(({ id, name }) => name || formatId(id)),
      remedy: isPair
        ? LAST_VOTER_REMEDY
        : `Start the other members. If they are lost for good: ${lastResort}`,
    });
  }
}
