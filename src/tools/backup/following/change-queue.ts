import { type PauseOptions, pause } from '../../../base/platform/time/pause.js';
import type { Position } from '../segments/segment.js';
import { OpenSegment } from './open-segment.js';

/**
 * A segment is *sealed* when it takes no more changes and waits to be stored. That happens at
 * regular intervals, or earlier if the segment reaches this size.
 */
const SEGMENT_BYTES = 16 * 1024 * 1024;
/** No more changes are taken while sealed segments of this size wait for the store. */
export const MAX_QUEUED_BYTES = 4 * SEGMENT_BYTES;

/**
 * The changes that the backup follower has received, but has not stored yet. The receiving loop
 * adds them to the open segment, which is sealed after an interval or at a size. The storing loop
 * takes the sealed segments. So a slow store does not delay the receiving, until the queue is full.
 */
export class ChangeQueue {
  /** The segment to which changes are added. Call {@link added} afterwards. */
  open: OpenSegment;
  /** Segments that take no more changes, oldest first. */
  readonly #sealed: OpenSegment[] = [];
  #sealedBytes = 0;
  /** Set if the open segment is to be sealed as soon as its last revision is whole. */
  #isSealDue = false;
  #hasEnded = false;
  #onSealed = (): void => {};
  #onRoom = (): void => {};

  /** @param untilMillis the history up to `start` includes all changes made until this time */
  constructor(start: Position, untilMillis: number) {
    this.open = new OpenSegment(start, untilMillis);
  }

  /** The segment to store next. It stays in the queue until {@link removeOldest}. */
  get oldest(): OpenSegment | undefined {
    return this.#sealed[0];
  }

  get isFull(): boolean {
    return this.#sealedBytes >= MAX_QUEUED_BYTES;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /**
   * The first and the last revision in the queue, and the time until which the changes before them
   * are complete. Undefined if the queue has no changes.
   */
  get waiting(): { first: number; last: number; sinceMillis: number } | undefined {
    const { start, startMillis } = this.oldest ?? this.open;
    const last = this.open.end.revision;
    if (last === start.revision) return undefined;
    return { first: start.revision + 1, last, sinceMillis: startMillis };
  }

  added(): void {
    if (this.#isSealDue || this.open.buffer.bytes >= SEGMENT_BYTES) this.seal();
  }

  /**
   * Seals the open segment and begins a new one. A large revision arrives in parts and must not be
   * split between segments, so in the middle of one the sealing is put off until its last part.
   */
  seal(): void {
    const { open } = this;
    this.#isSealDue = !open.isComplete;
    if (this.#isSealDue) return;
    this.#sealed.push(open);
    this.#sealedBytes += open.buffer.bytes;
    this.open = new OpenSegment(open.end, open.untilMillis);
    this.#onSealed();
  }

  removeOldest(): void {
    this.#sealedBytes -= this.#sealed.shift()?.buffer.bytes ?? 0;
    if (!this.isFull) this.#onRoom();
  }

  /** Says that no more changes will come. */
  end(): void {
    this.#hasEnded = true;
    if (!this.open.isEmpty) this.seal();
    this.#onSealed();
  }

  /** Waits until there is a sealed segment, the queue has ended, or the time has passed. */
  async waitForSegment(millis: number, clock: PauseOptions['clock']): Promise<void> {
    if (this.oldest !== undefined || this.#hasEnded) return;
    const sealed = new AbortController();
    this.#onSealed = () => sealed.abort();
    await pause(millis, { clock, signal: sealed.signal });
    this.#onSealed = () => {};
  }

  /** Waits until the queue is not full, or the signal is aborted. */
  async waitForRoom(signal: AbortSignal): Promise<void> {
    if (!this.isFull || signal.aborted) return;
    await new Promise<void>((resolve) => {
      this.#onRoom = resolve;
      signal.addEventListener('abort', this.#onRoom);
    });
    signal.removeEventListener('abort', this.#onRoom);
  }
}
