import type { EventList } from './event-encoding.js';
import type { WatchClient } from './watch-memory.js';
import type { WatcherOptions } from './watcher-options.js';

/**
 * State of a watcher. `synced` watchers get changes as they happen. `unsynced` watchers read older
 * events from the store. `cancelled` watchers needed a compacted revision, and stay registered
 * until the client cancels them. `gone` watchers are no longer registered.
 */
type WatcherState = 'synced' | 'unsynced' | 'cancelled' | 'gone';

/** The stream of responses that a watcher belongs to; see `WatchStream`. */
export interface WatcherStream {
  readonly client: WatchClient;
  /** Total size of the queued responses. */
  readonly queuedBytes: number;
  /**
   * Whether the stream's watchers should catch up from the store now. This is false until half of
   * the queue is free, so that one pass over the store serves many watchers.
   */
  readonly canCatchUp: boolean;
  /**
   * Whether the queue has room for a response with these events. If not, {@link canCatchUp} is
   * false until it has.
   */
  admits(watcher: Watcher, events: EventList): boolean;
  /** Queues a response with events. Call it only if {@link admits} returns true. */
  pushEvents(watcher: Watcher, revision: number, events: EventList): void;
  /** Queues the cancellation of a watcher whose next revision was compacted. */
  pushCompacted(watcher: Watcher, compactRevision: number): void;
}

/** A watcher of a stream. */
export interface Watcher {
  readonly id: bigint;
  /** The id as a number if it is a safe integer, because numbers are faster. */
  readonly fastId: number | bigint;
  readonly stream: WatcherStream;
  readonly options: WatcherOptions;
  /** The watcher gets no events below this revision: they were already sent or not requested. */
  minimumRevision: number;
  state: WatcherState;
  /** Whether events were sent in the current progress interval. */
  sentSinceTick: boolean;
  /** Number of event responses that this watcher has in the stream's queue. */
  queued: number;
}
