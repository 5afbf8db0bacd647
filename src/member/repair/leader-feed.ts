import type { Logger } from '../../base/logger.js';
import { type Entry, type Message, MessageType, NONE, newMessage } from '../../raft/types.js';
import { formatId } from '../membership/member.js';
import type { Voter } from './voter.js';

/**
 * Rounds without progress after which the leader is taken to remember this member's log. Each change
 * of the leader adds as many.
 */
const PATIENT_ROUNDS = 2;
/** Maximum number of changes of the leader that one repair causes. */
const MAX_LEADER_CHANGES = 8;
/** Maximum number of append messages that wait to be applied; a leader sends no more. */
const MAX_WAITING_APPENDS = 512;
/**
 * How often the same append is rejected in one round. A leader that remembers this member's log
 * answers each rejection at once with that append, so the two would keep each other busy. A few
 * repetitions make up for lost messages.
 */
const MAX_EQUAL_REJECTIONS = 8;

export interface LeaderFeedParts {
  readonly id: bigint;
  readonly voter: Pick<Voter, 'leader' | 'term'>;
  readonly logger: Logger;
  /** The member's own log has the entries after this one. */
  readonly neededIndex: number;
  /** Returns the connected voters, without this member. */
  readonly successors: () => readonly bigint[];
  readonly send: (messages: readonly Message[]) => void;
  /** Applies the next entries to a new database. */
  readonly apply: (entries: readonly Entry[]) => Promise<void>;
  /** Called when the entries up to `neededIndex` are applied. */
  readonly onDone: () => void;
  readonly onFatal: (error: unknown) => void;
}

/**
 * Gets the state from a leader that speaks only etcd's protocol, by answering its appends like a new
 * member. The leader then sends a snapshot, or its log from the first entry.
 *
 * Only entries that this member has committed before are acknowledged, so the leader never counts
 * on anything that is not in the member's log.
 */
export class LeaderFeed {
  readonly #parts: LeaderFeedParts;
  #received = { index: 0, term: 0 };
  #applying: Promise<void> = Promise.resolve();
  #waiting = 0;
  #rejected = { term: 0, index: 0, count: 0 };
  #idleRounds = 0;
  #leaderChanges = 0;
  #isStopped = false;

  constructor(parts: LeaderFeedParts) {
    this.#parts = parts;
  }

  receiveAppend(message: Message): void {
    const { voter, neededIndex, apply, onDone, onFatal } = this.#parts;
    const isCurrent = message.from === voter.leader && message.term === voter.term;
    if (!isCurrent || this.#waiting >= MAX_WAITING_APPENDS) return;
    const { index } = this.#received;
    if (message.index > index) {
      this.#reject(message);
      return;
    }
    const entries = message.entries.filter(
      (each) => each.index > index && each.index <= neededIndex,
    );
    const last = entries.at(-1) ?? this.#received;
    this.#received = { index: last.index, term: last.term };
    if (entries.length > 0) this.#idleRounds = 0;
    this.#waiting++;
    this.#applying = this.#applying
      .then(async () => {
        this.#waiting--;
        if (this.#isStopped) return;
        await apply(entries);
        if (last.index === neededIndex) onDone();
        else this.#answer(message, { index: last.index });
      })
      .catch((error: unknown) => {
        this.#isStopped = true;
        onFatal(error);
      });
  }

  /**
   * Call it once in each election timeout in which no snapshot is arriving. A leader sends nothing
   * that a member has acknowledged to it, so the cluster may need a new term.
   */
  round(): void {
    const { id, voter, logger, successors, send, onFatal } = this.#parts;
    const { leader, term } = voter;
    this.#rejected.count = 0;
    if (leader === NONE || this.#waiting > 0) return;
    if (++this.#idleRounds < PATIENT_ROUNDS * (1 + this.#leaderChanges)) return;
    this.#idleRounds = 0;
    if (this.#leaderChanges >= MAX_LEADER_CHANGES) {
      onFatal(
        new Error(`${MAX_LEADER_CHANGES} leaders in a row did not send the state for the repair`),
      );
      return;
    }
    // A transfer interrupts the cluster less than an election, but the successor may be unfit.
    const triesTransfer = this.#leaderChanges++ % 2 === 0;
    const successor = triesTransfer ? successors().find((other) => other !== leader) : undefined;
    logger.info('asking for another leader, which will send the state', {
      leader: formatId(leader),
    });
    const message =
      successor === undefined
        ? { ...newMessage(MessageType.AppResp, leader), from: id, term: term + 1, reject: true }
        : { ...newMessage(MessageType.TransferLeader, leader), from: successor, term };
    send([message]);
  }

  /** Resolves when no entry is being applied. */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#applying;
  }

  #reject(message: Message): void {
    const { term, index } = message;
    if (this.#rejected.term !== term || this.#rejected.index !== index)
      this.#rejected = { term, index, count: 0 };
    if (++this.#rejected.count > MAX_EQUAL_REJECTIONS) return;
    const { index: rejectHint, term: logTerm } = this.#received;
    this.#answer(message, { index, reject: true, rejectHint, logTerm });
  }

  #answer({ from, term }: Message, fields: Partial<Message>): void {
    const { id, send } = this.#parts;
    send([{ ...newMessage(MessageType.AppResp, from), from: id, term, ...fields }]);
  }
}
