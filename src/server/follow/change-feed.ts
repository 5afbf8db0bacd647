import { FROM_KEY_END } from '../../base/key-range.js';
import type { Timer } from '../../base/platform/time/clock.js';
import type { StreamCall } from '../../client/caller.js';
import { etcdError } from '../../protocol/proto/errors.js';
import {
  WatchCreateRequest,
  type WatchRequest,
  type WatchResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Event } from '../../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { unavailable } from './follow-errors.js';
import type { Source } from './source.js';

/** The stream is paused while whole revisions of this many bytes wait. */
const MAX_WAITING_BYTES = 8 * 1024 * 1024;
/** Estimated size of an event without its key and value. */
const EVENT_BYTES = 64;
/** A stream that is silent for this long although the source has moved on is given up. */
const STALL_MILLIS = 5000;
const LOOK_MILLIS = 500;

/** All events of one revision of the source. */
export interface SourceRevision {
  readonly revision: number;
  readonly events: Event[];
  bytes: number;
}

export interface FeedOptions {
  /** The feed has the revisions after this one. */
  readonly after: number;
  readonly wantsPreviousValues?: boolean;
  readonly signal: AbortSignal;
}

/**
 * Every revision of the source, from one watch of all its keys. Only such a watch shows how far it
 * has come: before 3.4.31 and 3.5.13, progress notifications may overtake events. The feed does
 * not reconnect, because the caller must first check that the source has the same history.
 */
export class ChangeFeed {
  readonly #source: Source;
  readonly #signal: AbortSignal;
  readonly #onAbort = (): void => this.#fail(etcdError('Canceled'));
  #call: StreamCall<WatchRequest> | undefined;
  #timer: Timer | undefined;
  #waiting: SourceRevision[] = [];
  #waitingBytes = 0;
  /** The revision that the next fragment may continue. */
  #open: SourceRevision | undefined;
  /** The last whole revision. */
  #received: number;
  #silentMillis = 0;
  #isEnded = false;
  #error: Error | undefined;
  #wake: () => void = () => {};

  private constructor(source: Source, { after, signal }: FeedOptions) {
    this.#source = source;
    this.#received = after;
    this.#signal = signal;
  }

  /** The caller must end the feed. */
  static async open(source: Source, options: FeedOptions): Promise<ChangeFeed> {
    const { after, wantsPreviousValues = false, signal } = options;
    const feed = new ChangeFeed(source, options);
    const opening = source.caller.bidiStream(
      SERVICES.watch.watch,
      { requireLeader: true, signal },
      {
        onData: () => {
          feed.#silentMillis = 0;
        },
        onMessage: (response) => feed.#receive(response),
        onClose: (error) => feed.#fail(source.explain(error ?? new Error('the watch has ended'))),
      },
    );
    feed.#call = await source.explained(opening);
    // Begin with a revision that is known already. Before 3.4.34 and 3.5.16, a watch that begins
    // exactly at the compacted revision misses its deletions.
    const value = WatchCreateRequest.create({
      key: FROM_KEY_END,
      rangeEnd: FROM_KEY_END,
      startRevision: after,
      prevKv: wantsPreviousValues,
      fragment: true,
    });
    feed.#call.send({ requestUnion: { $case: 'createRequest', value } });
    feed.#timer = source.caller.clock.setPeriodic(LOOK_MILLIS, () => feed.#look());
    signal.addEventListener('abort', feed.#onAbort);
    if (signal.aborted) feed.#onAbort();
    return feed;
  }

  /**
   * Returns the next revisions: at least one, and more up to about `bytes`. Returns none after
   * {@link end}.
   * @throws EtcdError Compacted if the source no longer has them; Canceled; RpcError
   */
  async take(bytes: number): Promise<SourceRevision[]> {
    while (this.#waiting.length === 0) {
      if (this.#error !== undefined) throw this.#error;
      if (this.#isEnded) return [];
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    let count = 0;
    let taken = 0;
    for (const revision of this.#waiting) {
      if (count > 0 && taken + revision.bytes > bytes) break;
      count++;
      taken += revision.bytes;
    }
    this.#waitingBytes -= taken;
    if (this.#waitingBytes < MAX_WAITING_BYTES) this.#call?.resume();
    return this.#waiting.splice(0, count);
  }

  end(): void {
    this.#isEnded = true;
    this.#wake();
    this.#timer?.cancel();
    this.#signal.removeEventListener('abort', this.#onAbort);
    this.#call?.cancel();
  }

  #receive({ events, fragment, canceled, compactRevision, cancelReason }: WatchResponse): void {
    this.#silentMillis = 0;
    if (canceled) {
      const refused = unavailable(`the source refuses a watch of all keys: ${cancelReason}`);
      this.#fail(compactRevision === 0 ? refused : etcdError('Compacted'));
      return;
    }
    for (const event of events) this.#add(event);
    if (!fragment) this.#complete();
    if (this.#waitingBytes >= MAX_WAITING_BYTES) this.#call?.pause();
  }

  #add(event: Event): void {
    const { kv, prevKv } = event;
    if (kv === undefined || kv.modRevision <= this.#received) return;
    if (kv.modRevision !== this.#open?.revision) this.#complete();
    this.#open ??= { revision: kv.modRevision, events: [], bytes: 0 };
    this.#open.events.push(event);
    this.#open.bytes += EVENT_BYTES + kv.key.length + kv.value.length + (prevKv?.value.length ?? 0);
  }

  #complete(): void {
    const open = this.#open;
    this.#open = undefined;
    if (open === undefined || this.#error !== undefined) return;
    // Every revision has an event, so a gap means that a compaction has removed some.
    if (open.revision !== this.#received + 1) {
      this.#fail(etcdError('Compacted'));
      return;
    }
    this.#received = open.revision;
    this.#waiting.push(open);
    this.#waitingBytes += open.bytes;
    this.#wake();
  }

  #look(): void {
    const isCurrent = (this.#source.lastPosition?.revision ?? 0) === this.#received;
    this.#silentMillis =
      isCurrent || this.#waiting.length > 0 ? 0 : this.#silentMillis + LOOK_MILLIS;
    if (this.#silentMillis >= STALL_MILLIS) this.#fail(unavailable('the source sends no changes'));
  }

  #fail(error: Error): void {
    this.#error ??= error;
    this.end();
  }
}
