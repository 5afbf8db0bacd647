import { RaftInvariantError } from '../errors.js';
import type { Inflights } from './inflights.js';

/**
 * How the leader sends entries to a follower:
 * - Probe: one message at a time, until it is known where the logs match.
 * - Replicate: a continuous stream.
 * - Snapshot: nothing, because a snapshot is being sent.
 */
export const ProgressState = { Probe: 0, Replicate: 1, Snapshot: 2 } as const;
export type ProgressState = (typeof ProgressState)[keyof typeof ProgressState];

const STATE_NAMES = ['StateProbe', 'StateReplicate', 'StateSnapshot'] as const;

/** The leader's information about a follower. `match` is always less than `next`. */
export class Progress {
  /** Highest index that is known to be replicated. */
  match: number;
  /** Index of the next entry to send. */
  next: number;
  /** Highest commit index that was sent. It is reduced if messages are lost. */
  sentCommit = 0;
  state: ProgressState = ProgressState.Probe;
  /** Index of the snapshot that is being sent, or 0. */
  pendingSnapshot = 0;
  /** Whether the leader has heard from the follower since the last quorum check. */
  recentActive = false;
  /** Whether sending is paused until an acknowledgement or a heartbeat response arrives. */
  appendsPaused = false;
  isLearner: boolean;
  readonly inflights: Inflights;

  constructor(match: number, next: number, isLearner: boolean, inflights: Inflights) {
    this.match = match;
    this.next = next;
    this.isLearner = isLearner;
    this.inflights = inflights;
  }

  /** Returns a copy for a configuration change. It shares `inflights` with the original. */
  clone(): Progress {
    const copy = new Progress(this.match, this.next, this.isLearner, this.inflights);
    copy.sentCommit = this.sentCommit;
    copy.state = this.state;
    copy.pendingSnapshot = this.pendingSnapshot;
    copy.recentActive = this.recentActive;
    copy.appendsPaused = this.appendsPaused;
    return copy;
  }

  #reset(state: ProgressState): void {
    this.appendsPaused = false;
    this.pendingSnapshot = 0;
    this.state = state;
    this.inflights.reset();
  }

  becomeProbe(): void {
    // After a snapshot, continue with the entries that follow it, even if its acknowledgement was
    // lost.
    const next =
      this.state === ProgressState.Snapshot
        ? Math.max(this.match + 1, this.pendingSnapshot + 1)
        : this.match + 1;
    this.#reset(ProgressState.Probe);
    this.next = next;
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
  }

  becomeReplicate(): void {
    this.#reset(ProgressState.Replicate);
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.#reset(ProgressState.Snapshot);
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  /** Records that a message with `count` entries of `bytes` total size was sent. */
  sentEntries(count: number, bytes: number): void {
    switch (this.state) {
      case ProgressState.Replicate:
        if (count > 0) {
          this.next += count;
          this.inflights.add(this.next - 1, bytes);
        }
        // If the in-flight window is full, wait for a response before sending more.
        this.appendsPaused = this.inflights.full;
        break;
      case ProgressState.Probe:
        if (count > 0) this.appendsPaused = true;
        break;
      default:
        throw new RaftInvariantError(`sending append in unhandled state ${this.stateName}`);
    }
  }

  /** Whether sending the commit index `commit` could advance the follower's commit index. */
  canBumpCommit(commit: number): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /**
   * Records that the follower has all entries up to `index`. Returns false if this was already
   * known.
   */
  maybeUpdate(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.appendsPaused = false;
    return true;
  }

  /**
   * Handles a rejected append message. `rejected` is the index that precedes the message's entries.
   * The logs may match up to `hint`. Returns false if the rejection is outdated.
   */
  maybeDecreaseTo(rejected: number, hint: number): boolean {
    if (this.state === ProgressState.Replicate) {
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
    } else {
      if (this.next - 1 !== rejected) return false;
      this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
      this.appendsPaused = false;
    }
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    return true;
  }

  get paused(): boolean {
    return this.state === ProgressState.Snapshot || this.appendsPaused;
  }

  get stateName(): string {
    return STATE_NAMES[this.state];
  }

  /** Formats the progress as in log messages: `StateProbe match=0 next=1`. */
  toString(): string {
    let text = `${this.stateName} match=${this.match} next=${this.next}`;
    if (this.isLearner) text += ' learner';
    if (this.paused) text += ' paused';
    if (this.pendingSnapshot > 0) text += ` pendingSnap=${this.pendingSnapshot}`;
    if (!this.recentActive) text += ' inactive';
    if (this.inflights.count > 0) {
      text += ` inflight=${this.inflights.count}${this.inflights.full ? '[full]' : ''}`;
    }
    return text;
  }
}
