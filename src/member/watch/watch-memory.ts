/** Waits until a client may have more memory. */
interface RoomWaiter {
  hasRoom(): boolean;
  resume(): void;
}

/**
 * The client of a watch stream, which is charged for its watchers and queued events; see
 * `ClientAccount`. The streams of one client share one such object.
 */
export interface WatchClient {
  /** Counts a watcher of `bytes` bytes. Returns false if the client may have no more. */
  addWatcher(bytes: number): boolean;
  removeWatchers(count: number, bytes: number): void;
  /** Whether another `bytes` bytes of events are within the client's share of the memory. */
  hasRoomFor(bytes: number): boolean;
  /** Counts queued events, or their removal if `bytes` is negative. */
  holdUnread(bytes: number): void;
  /** Calls `resume` once when `hasRoom` has become true. */
  waitForMemory(waiter: RoomWaiter): void;
  stopWaiting(waiter: RoomWaiter): void;
}

/** A client without limits. */
export const UNLIMITED_CLIENT: WatchClient = {
  addWatcher: () => true,
  removeWatchers: () => {},
  hasRoomFor: () => true,
  holdUnread: () => {},
  waitForMemory: () => {},
  stopWaiting: () => {},
};

/**
 * A stream may always queue this many bytes, so small events never wait for memory. The client is
 * charged in steps of this size, which costs nothing for most events.
 */
const STEP_BYTES = 32 * 1024;

/** The size of the responses in the queue of one stream. */
export class QueueMemory implements RoomWaiter {
  readonly #client: WatchClient;
  readonly #onRoom: () => void;
  #bytes = 0;
  #chargedBytes = 0;
  /** Size of the events that were refused for lack of memory; 0 if none were. */
  #wantedBytes = 0;

  /** @param onRoom called when events that were refused would fit */
  constructor(client: WatchClient, onRoom: () => void) {
    this.#client = client;
    this.#onRoom = onRoom;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether events were refused, and there is still no room for them. */
  get isStarved(): boolean {
    return this.#wantedBytes > 0;
  }

  /** Whether `bytes` bytes may be added. If not, waits for room. */
  admits(bytes: number): boolean {
    // The queue counts twice, so that it leaves room for the client's other streams.
    if (this.#bytes + bytes <= STEP_BYTES || this.#client.hasRoomFor(this.#bytes + bytes)) {
      return true;
    }
    this.#wantedBytes = bytes;
    this.#client.waitForMemory(this);
    return false;
  }

  /** @param bytes negative when events leave the queue */
  add(bytes: number): void {
    this.#bytes += bytes;
    const change = this.#bytes - this.#chargedBytes;
    if (Math.abs(change) >= STEP_BYTES || (this.#bytes === 0 && change !== 0)) {
      this.#chargedBytes = this.#bytes;
      this.#client.holdUnread(change);
    }
    if (this.#bytes === 0 && this.isStarved && this.hasRoom()) this.resume();
  }

  hasRoom(): boolean {
    const bytes = this.#bytes + this.#wantedBytes;
    return bytes <= STEP_BYTES || this.#client.hasRoomFor(bytes);
  }

  resume(): void {
    this.#stopWaiting();
    this.#onRoom();
  }

  close(): void {
    this.#stopWaiting();
    this.add(-this.#bytes);
  }

  #stopWaiting(): void {
    this.#wantedBytes = 0;
    this.#client.stopWaiting(this);
  }
}
