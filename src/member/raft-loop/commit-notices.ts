import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { type Message, MessageType } from '../../raft/types.js';

/** How long a commit notice may wait for the next entries, in ms. */
const MAX_DELAY_MILLIS = 5;
/**
 * How long notices are sent without delay after a delayed notice has timed out, in ms. A notice
 * times out if no entries follow it. The client may be waiting for a watcher on the follower to see
 * its previous write before it writes again, and the follower needs the notice to deliver that
 * event.
 */
const PAUSE_MILLIS = 250;
/**
 * If entries have replaced this many notices in a row, the client evidently does not wait for
 * notices. A single notice that times out then does not start the pause of {@link PAUSE_MILLIS}.
 */
const MIN_REPLACED_NOTICES = 16;
/**
 * How long a follower gets notices without delay after it has forwarded a request, in ms. Its
 * clients are waiting for it to apply their requests.
 */
const BUSY_MILLIS = 1000;

export interface CommitNoticesOptions {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer' | 'defer'>;
  readonly transport: { send(messages: readonly Message[]): void };
  /**
   * Whether a membership change is waiting to be applied. Notices are then not delayed: a member
   * that is being removed can no longer receive notices once the leader has applied its removal.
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
 * - As long as entries arrive in quick succession, a notice waits for the next message with
 *   entries. That message also carries the commit index, so it replaces the notice. This halves the
 *   number of messages.
 * - Otherwise the notice is sent in the next turn of the event loop, after the responses to
 *   clients.
 * - A notice is sent at once to a follower that has recently forwarded a request. It is sent at
 *   once to all followers if a membership change is waiting to be applied.
 *
 * Like any other message, a notice can safely be lost.
 */
export class CommitNotices {
  readonly #options: CommitNoticesOptions;
  /** Maps a follower to the latest notice that is held back for it. */
  readonly #held = new Map<bigint, HeldNotice>();
  /** Maps a follower to the monotonic time in ms at which it last forwarded a request. */
  readonly #forwarded = new Map<bigint, number>();
  /** Monotonic time in ms at which the last notice was created. */
  #lastNotice = Number.NEGATIVE_INFINITY;
  /** Notices do not wait for entries until this monotonic time, in ms. */
  #pausedUntil = Number.NEGATIVE_INFINITY;
  /** Whether the latest entries were sent soon after a notice. */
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

  /**
   * Holds a notice back. Returns false if the message must be sent now; in that case the message
   * replaces any held notice.
   */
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

  /** Sends the notices that are due. Returns whether there were any. */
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
