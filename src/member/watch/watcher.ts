import type { EventList } from './event-encoding.js';
import type { WatcherOptions } from './watcher-options.js';

/**
 * State of a watcher. `synced` watchers get changes as they happen. `unsynced` ones read older
 * events from the store. `cancelled` ones needed a compacted revision, and stay registered until
 * the client cancels them. `gone` ones are no longer registered.
 */
export type WatcherState = 'synced' | 'unsynced' | 'cancelled' | 'gone';

/** The stream of responses that a watcher belongs to; see `WatchStream`. */
export interface WatcherStream {
  /**
   * Whether events of its watchers should be read from the store now. This is false until half of
   * the queue is free, so that many watchers are served by one pass over the store.
   */
  readonly canCatchUp: boolean;
  /** Whether the queue has room for one more response with events for this watcher. */
  hasRoomFor(watcher: Watcher): boolean;
  /** Queues a response with events. Call it only if {@link hasRoomFor} returns true. */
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
  /** Number of this watcher's responses with events in the stream's queue. */
  queued: number;
}
