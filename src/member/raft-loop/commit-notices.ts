import type { Clock, Timer } from '../../platform/clock.js';
import { type Message, MessageType } from '../../raft/types.js';

/** How long a commit notice may wait for the next entries, in ms. */
const MAX_DELAY_MILLIS = 5;
/**
 * If a delayed notice times out because no entries followed it, notices are not delayed for this
 * long, in ms. The client may be waiting for a watcher on the follower to see its previous write
 * before it writes again, and the follower needs the notice to deliver that event.
 */
const PAUSE_MILLIS = 250;
/**
 * If entries have replaced this many notices in a row, the client evidently does not wait for
 * notices. A single notice that times out then does not start the pause of {@link PAUSE_MILLIS}.
 */
const MIN_REPLACED_NOTICES = 16;
/**
 * After a follower has forwarded a request, it gets its notices without delay for this long, in ms,
 * because its clients are waiting for it to apply their requests.
 */
const BUSY_MILLIS = 1000;

export interface CommitNoticesOptions {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer' | 'defer'>;
  readonly transport: { send(messages: readonly Message[]): void };
  /**
   * Whether a membership change is not applied yet. Notices are then not delayed: a member that is
   * being removed can no longer receive notices once the leader has applied its removal.
   */
  readonly isChanging: () => boolean;
}

interface HeldNotice {
  readonly message: Message;
  readonly dueMillis: number;
}

/**
 * Sends Raft's messages, and delays commit notices: messages that only tell a follower the new
 * commit index.
 *
 * - While entries follow each other quickly, a notice waits for the next entries, whose message
 *   carries the commit index too and replaces the notice. This halves the number of messages.
 * - Otherwise the notice is sent in the next turn of the event loop, after the responses to
 *   clients.
 * - It is sent at once to a follower that has recently forwarded a request, and to all followers
 *   while a membership change is not applied.
 *
 * A notice may be lost without harm, like any message.
 */
export class CommitNotices {
  readonly #options: CommitNoticesOptions;
  /** The last notice for each follower. */
  readonly #held = new Map<bigint, HeldNotice>();
  /** When each follower last forwarded a request, monotonic ms. */
  readonly #forwarded = new Map<bigint, number>();
  /** When the last notice was made, monotonic ms. */
  #lastNotice = Number.NEGATIVE_INFINITY;
  /** Until when notices do not wait for entries, monotonic ms. */
  #pausedUntil = Number.NEGATIVE_INFINITY;
  /** Whether the last entries followed a notice quickly. */
  #isSteady = false;
  /** Number of notices that entries have replaced since a delayed notice was last sent. */
  #replaced = 0;
  #timer: Timer | undefined;
  #isDeferred = false;

  constructor(options: CommitNoticesOptions) {
    this.#options = options;
  }

  /** Must be called when a follower has forwarded a request. */
  noteForwarded(from: bigint): void {
    this.#forwarded.set(from, this.#options.clock.monotonicMillis());
  }

  send(messages: readonly Message[]): void {
    let rest: Message[] | undefined;
    for (const [position, message] of messages.entries()) {
      if (message.type === MessageType.App && this.#hold(message)) {
        rest ??= messages.slice(0, position);
      } else {
        rest?.push(message);
      }
    }
    if ((rest ?? messages).length > 0) this.#options.transport.send(rest ?? messages);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#held.clear();
  }

  /** Returns false if the message must be sent now. It then replaces any held notice. */
  #hold(message: Message): boolean {
    const { clock, isChanging } = this.#options;
    const { to, entries } = message;
    const now = clock.monotonicMillis();
    if (entries.length > 0) {
      this.#isSteady = now - this.#lastNotice < MAX_DELAY_MILLIS;
      if (this.#held.delete(to)) this.#replaced++;
      return false;
    }
    const forwarded = this.#forwarded.get(to) ?? Number.NEGATIVE_INFINITY;
    if (now - forwarded < BUSY_MILLIS || isChanging()) {
      this.#held.delete(to);
      return false;
    }
    this.#lastNotice = now;
    if (this.#isSteady && now >= this.#pausedUntil) {
      this.#held.set(to, { message, dueMillis: now + MAX_DELAY_MILLIS });
      this.#timer ??= clock.setTimer(MAX_DELAY_MILLIS, () => this.#look());
    } else {
      this.#held.set(to, { message, dueMillis: now });
      if (!this.#isDeferred) clock.defer(() => this.#sendDue());
      this.#isDeferred = true;
    }
    return true;
  }

  /** Sends the delayed notices that timed out because no entries replaced them. */
  #look(): void {
    this.#timer = undefined;
    const isReliable = this.#replaced >= MIN_REPLACED_NOTICES;
    if (this.#sendDue() && !isReliable) {
      this.#pausedUntil = this.#options.clock.monotonicMillis() + PAUSE_MILLIS;
    }
    if (this.#held.size === 0) return;
    const due = Math.min(...[...this.#held.values()].map(({ dueMillis }) => dueMillis));
    const left = Math.ceil(due - this.#options.clock.monotonicMillis());
    this.#timer = this.#options.clock.setTimer(Math.max(1, left), () => this.#look());
  }

  /** Returns whether any notice was sent. */
  #sendDue(): boolean {
    this.#isDeferred = false;
    const now = this.#options.clock.monotonicMillis();
    const due: Message[] = [];
    for (const [to, { message, dueMillis }] of this.#held) {
      if (dueMillis > now) continue;
      this.#held.delete(to);
      due.push(message);
    }
    if (due.length === 0) return false;
    this.#replaced = 0;
    this.#options.transport.send(due);
    return true;
  }
}
