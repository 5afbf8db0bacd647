import { etcdError } from '../../protocol/proto/errors.js';
import { type EventList, NO_EVENTS } from './event-encoding.js';
import { QueueMemory, type WatchClient } from './watch-memory.js';
import type { Watcher, WatcherStream } from './watcher.js';
import type { WatcherOptions } from './watcher-options.js';

/**
 * Maximum number of event responses that a stream may queue. Even when this limit is reached, a
 * watcher that has nothing queued may still add one response.
 */
export const WATCH_STREAM_CAPACITY = 128;
/** Once the queued events reach this size in bytes, no further response is added. */
const CAPACITY_BYTES = 64 * 1024 * 1024;
/** A stream's watchers catch up from the store only if at most this many responses are queued. */
const CATCH_UP_LEVEL = WATCH_STREAM_CAPACITY / 2;
/** They also wait while this many bytes are queued, because the store keeps the events anyway. */
const CATCH_UP_BYTES = 2 * 1024 * 1024;
/** Estimated memory of a watcher without its keys, in bytes. */
const WATCHER_BYTES = 640;
/** Estimated memory of a queued response without events, in bytes. */
const CONTROL_BYTES = 128;

/**
 * Consumed slots are removed from the front of the queue's array in batches of at least this size.
 * If the queue is empty, they are removed at once.
 */
const TAKEN_TO_DROP = 64;

/** Watch id of responses that do not belong to a single watcher. */
const NO_WATCHER = -1n;

/** The parts of the hub that a stream uses; see `WatchHub`. */
export interface StreamRegistry {
  readonly currentRevision: number;
  /** Creates a watcher. From now on the hub queues its events in `stream`. */
  register(stream: WatcherStream, id: bigint, options: WatcherOptions): Watcher;
  /** Removes a watcher. */
  unregister(watcher: Watcher): void;
  /**
   * Removes the watchers of a closed stream, over several turns of the event loop if there are
   * many.
   */
  unregisterAll(watchers: Iterator<Watcher>): void;
  /**
   * Whether the watcher was sent all its events up to the current revision. False for a watcher
   * that starts at a future revision.
   */
  isCaughtUp(watcher: Watcher): boolean;
  /** Schedules a catch-up pass, if any watcher is behind. */
  scheduleCatchUp(): void;
  /**
   * Adjusts the number of events queued in all streams. `events` is negative when events leave a
   * queue.
   */
  addPending(events: number): void;
  /** Decreases the number of open streams by one. */
  removeStream(): void;
}

/** A response that is not encoded yet. */
export interface WatchMessage {
  readonly watchId: bigint;
  /** Revision in the header. It is 0 if a compaction cancelled the watcher, as in etcd. */
  readonly revision: number;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly events: EventList;
  readonly mayFragment: boolean;
  /** The watcher that the events belong to; undefined for a response without events. */
  readonly watcher: Watcher | undefined;
}

/** An operator's limits on watchers. The object with its options identifies a watcher. */
export interface WatcherQuota {
  /** Counts a watcher. Returns false to refuse it. */
  add(options: WatcherOptions): boolean;
  remove(options: WatcherOptions): void;
}

/** Returns the memory of a watcher. The index of ranges keeps a copy of the keys. */
function bytesOf({ key, range }: WatcherOptions): number {
  return WATCHER_BYTES + 2 * (key.length + (range === 'key' ? 0 : (range.end?.length ?? 0)));
}

function controlMessage(watchId: bigint, revision: number): WatchMessage {
  return {
    watchId,
    revision,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: '',
    events: NO_EVENTS,
    mayFragment: false,
    watcher: undefined,
  };
}

/**
 * A response with events. It stores only the fields that vary, because very many responses may be
 * queued.
 */
class EventMessage implements WatchMessage {
  readonly watcher: Watcher;
  readonly revision: number;
  readonly events: EventList;

  constructor(watcher: Watcher, revision: number, events: EventList) {
    this.watcher = watcher;
    this.revision = revision;
    this.events = events;
  }

  get watchId(): bigint {
    return this.watcher.id;
  }

  get mayFragment(): boolean {
    return this.watcher.options.wantsFragments;
  }

  get created(): boolean {
    return false;
  }

  get canceled(): boolean {
    return false;
  }

  get compactRevision(): number {
    return 0;
  }

  get cancelReason(): string {
    return '';
  }
}

/**
 * A client's watch stream. Assigns ids to watchers and queues their responses in order. {@link
 * WATCH_STREAM_CAPACITY} limits the responses with events: if the queue is full, the watcher reads
 * the events from the store later. Responses to the client's own requests are always queued; there
 * is at most one per request.
 */
export class WatchStream implements WatcherStream {
  readonly client: WatchClient;
  quota: WatcherQuota | undefined;
  readonly #hub: StreamRegistry;
  readonly #memory: QueueMemory;
  readonly #onReady: () => void;
  #watchers = new Map<bigint, Watcher>();
  #isClosed = false;
  #queue: (WatchMessage | undefined)[] = [];
  #head = 0;
  /** Number of queued responses with events. */
  #queuedEvents = 0;
  #watcherBytes = 0;
  #nextId = 0n;
  /** The watch ids that have a progress response in the queue. */
  readonly #withProgress = new Set<bigint>();

  /** @param onReady called when the queue becomes non-empty */
  constructor(hub: StreamRegistry, onReady: () => void, client: WatchClient) {
    this.#hub = hub;
    this.client = client;
    this.#memory = new QueueMemory(client, () => hub.scheduleCatchUp());
    this.#onReady = onReady;
  }

  get queuedBytes(): number {
    return this.#memory.bytes;
  }

  admits(watcher: Watcher, events: EventList): boolean {
    if (this.#isClosed || this.#memory.bytes >= CAPACITY_BYTES) return false;
    if (this.#queuedEvents >= WATCH_STREAM_CAPACITY && watcher.queued > 0) return false;
    return this.#memory.admits(events.encoded.length);
  }

  get canCatchUp(): boolean {
    if (this.#isClosed || this.#memory.isStarved) return false;
    return this.#queuedEvents <= CATCH_UP_LEVEL && this.#memory.bytes < CATCH_UP_BYTES;
  }

  /** Number of queued responses. */
  get queued(): number {
    return this.#queue.length - this.#head;
  }

  /** Number of queued responses, without the one progress response that each watcher may have. */
  get queuedAnswers(): number {
    return this.queued - this.#withProgress.size;
  }

  get watcherCount(): number {
    return this.#watchers.size;
  }

  /**
   * Registers a watcher and queues its `created` response, which always precedes the watcher's
   * events.
   * @param requestedId the id that the client requested; 0n assigns the next free id, starting with
   *   0
   */
  create(requestedId: bigint, options: WatcherOptions): void {
    // The stream may have ended while its client was being authenticated.
    if (this.#isClosed) return;
    if (requestedId !== 0n && this.#watchers.has(requestedId)) {
      this.reject('mvcc: duplicate watch ID provided on the WatchStream');
      return;
    }
    const { key, range } = options;
    if (range !== 'key' && range.end !== undefined && key >= range.end) {
      this.reject('mvcc: watcher range is empty');
      return;
    }
    if (this.quota?.add(options) === false || !this.client.addWatcher(bytesOf(options))) {
      this.quota?.remove(options);
      this.reject(etcdError('RequestTooManyRequests').message);
      return;
    }
    this.#watcherBytes += bytesOf(options);
    const watcher = this.#hub.register(this, requestedId || this.#freeId(), options);
    this.#watchers.set(watcher.id, watcher);
    this.#push({ ...controlMessage(watcher.id, this.#hub.currentRevision), created: true });
  }

  /** Queues a response that refuses a create request. The stream stays open. */
  reject(reason: string): void {
    this.#push({
      ...controlMessage(NO_WATCHER, this.#hub.currentRevision),
      created: true,
      canceled: true,
      cancelReason: reason,
    });
  }

  /** Cancels a watcher and queues the response. An unknown id gets no response, as in etcd. */
  cancel(id: bigint): void {
    const watcher = this.#watchers.get(id);
    if (watcher === undefined) return;
    this.#watchers.delete(id);
    this.#watcherBytes -= bytesOf(watcher.options);
    this.client.removeWatchers(1, bytesOf(watcher.options));
    this.quota?.remove(watcher.options);
    this.#hub.unregister(watcher);
    this.#push({ ...controlMessage(id, this.#hub.currentRevision), canceled: true });
  }

  /**
   * Queues a response to a progress request. Queues nothing if the stream has no watchers, if any
   * watcher has not been sent all its events or was cancelled by a compaction, or if the queue is
   * full and already has such a response.
   */
  requestProgress(): void {
    if (this.#watchers.size === 0) return;
    if (this.queued >= WATCH_STREAM_CAPACITY && this.#withProgress.has(NO_WATCHER)) return;
    for (const watcher of this.#watchers.values()) {
      if (!this.#hub.isCaughtUp(watcher)) return;
    }
    this.#pushProgress(NO_WATCHER);
  }

  /**
   * Queues a progress response for each watcher that asked for progress notifications, has been
   * sent all its events, and was sent no events since the last call. A watcher whose last progress
   * response is still queued gets no further one.
   */
  tickProgress(): void {
    for (const watcher of this.#watchers.values()) {
      if (!watcher.options.wantsProgress) continue;
      const idle = !watcher.sentSinceTick;
      watcher.sentSinceTick = false;
      if (idle && !this.#withProgress.has(watcher.id) && this.#hub.isCaughtUp(watcher)) {
        this.#pushProgress(watcher.id);
      }
    }
  }

  pushEvents(watcher: Watcher, revision: number, events: EventList): void {
    if (this.#isClosed) return;
    watcher.sentSinceTick = true;
    watcher.queued++;
    this.#queuedEvents++;
    this.#memory.add(events.encoded.length);
    this.#hub.addPending(events.length);
    this.#push(new EventMessage(watcher, revision, events));
  }

  pushCompacted(watcher: Watcher, compactRevision: number): void {
    this.#push({ ...controlMessage(watcher.id, 0), canceled: true, compactRevision });
  }

  /** Removes and returns the next response, if there is one. */
  take(): WatchMessage | undefined {
    const message = this.#queue[this.#head];
    if (message === undefined) return undefined;
    this.#queue[this.#head++] = undefined;
    // Drop consumed slots in batches. The array then shrinks even if the queue never becomes empty,
    // and the remaining responses are rarely copied.
    const { length } = this.#queue;
    if (this.#head === length || (this.#head >= TAKEN_TO_DROP && 2 * this.#head >= length)) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
    this.#forget(message);
    return message;
  }

  /**
   * If the next response has the same events and revision as `message`, removes that response and
   * returns its watcher.
   */
  takeSame(message: WatchMessage): Watcher | undefined {
    const next = this.#queue[this.#head];
    if (next?.events !== message.events || next.revision !== message.revision) return undefined;
    return this.take()?.watcher;
  }

  /** Updates the counters after a response has left the queue. */
  #forget(message: WatchMessage): void {
    const { watcher, events } = message;
    const couldCatchUp = this.canCatchUp;
    if (watcher === undefined) {
      this.#memory.add(-CONTROL_BYTES);
      if (!message.created && !message.canceled) this.#withProgress.delete(message.watchId);
    } else {
      watcher.queued--;
      this.#queuedEvents--;
      this.#memory.add(-events.encoded.length);
      this.#hub.addPending(-events.length);
    }
    if (!couldCatchUp && this.canCatchUp) this.#hub.scheduleCatchUp();
  }

  /** Cancels all watchers and discards the queued responses. */
  close(): void {
    this.#isClosed = true;
    const watchers = this.#watchers;
    this.#watchers = new Map();
    this.client.removeWatchers(watchers.size, this.#watcherBytes);
    const { quota } = this;
    if (quota !== undefined) for (const { options } of watchers.values()) quota.remove(options);
    this.#watcherBytes = 0;
    this.#memory.close();
    this.#hub.unregisterAll(watchers.values());
    for (let i = this.#head; i < this.#queue.length; i++) {
      this.#hub.addPending(-(this.#queue[i]?.events.length ?? 0));
    }
    this.#queue = [];
    this.#head = 0;
    this.#withProgress.clear();
    this.#hub.removeStream();
  }

  #pushProgress(watchId: bigint): void {
    this.#withProgress.add(watchId);
    this.#push(controlMessage(watchId, this.#hub.currentRevision));
  }

  #freeId(): bigint {
    while (this.#watchers.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #push(message: WatchMessage): void {
    if (this.#isClosed) return;
    const wasEmpty = this.queued === 0;
    if (message.watcher === undefined) this.#memory.add(CONTROL_BYTES);
    this.#queue.push(message);
    if (wasEmpty) this.#onReady();
  }
}
