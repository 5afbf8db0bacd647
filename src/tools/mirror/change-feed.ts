import { pause } from '../../base/platform/time/pause.js';
import { errorFromReason, errorText, RollbackError } from '../../client/errors.js';
import type { Watcher, WatchUpdate } from '../../client/watcher.js';
import { RpcError } from '../../protocol/proto/errors.js';
import type { SourceRange } from '../sources/source.js';
import { SideError } from './errors.js';
import { type Position, rangeReadOf } from './position.js';
import type { Side } from './side.js';

/** Reading from the source pauses while this many bytes wait to be written. */
const MAX_WAITING_BYTES = 8 * 1024 * 1024;
/** Estimated memory of an event or an update, without key and value. */
const ITEM_BYTES = 300;
/** Responses with old events are large, so the watcher itself queues few. */
const MAX_QUEUED = 4;

/** Collects the changes of the source while earlier ones are written to the destination. */
export class ChangeFeed {
  readonly #source: Side;
  readonly #watcher: Watcher;
  #waiting: WatchUpdate[] = [];
  #bytes = 0;
  #failure: unknown;
  #onUpdate: (() => void) | undefined;
  #onTaken: (() => void) | undefined;

  constructor(source: Side, range: SourceRange, position: Position) {
    this.#source = source;
    this.#watcher = source.client.watch.watch({
      ...range,
      after: rangeReadOf(position),
      // A member that is cut off from the others would be silent for ever.
      requireLeader: true,
      // Keeps the position of a quiet prefix ahead of compactions.
      progressNotify: true,
      maxQueued: MAX_QUEUED,
    });
    void this.#collect();
  }

  /** Undefined until the watch is created. It is replaced whenever the watch is created again. */
  get connection(): object | undefined {
    return this.#watcher.header;
  }

  /**
   * Returns all updates that have arrived. If there are none, waits this long for one.
   * @throws SideError, RollbackError once the updates before the failure are taken
   */
  async take(millis: number): Promise<WatchUpdate[]> {
    const { clock, signal } = this.#source.options;
    if (this.#waiting.length === 0 && this.#failure === undefined) {
      const arrival = new AbortController();
      this.#onUpdate = () => arrival.abort();
      await pause(millis, { clock, signal: arrival.signal });
    }
    signal.throwIfAborted();
    const taken = this.#waiting;
    if (taken.length === 0 && this.#failure !== undefined) throw this.#failure;
    this.#waiting = [];
    this.#bytes = 0;
    this.#onTaken?.();
    return taken;
  }

  close(): void {
    this.#watcher.cancel();
  }

  async #collect(): Promise<void> {
    for await (const update of this.#watcher) {
      if (update.error !== undefined) {
        this.#failure = failureOf(update.error);
        break;
      }
      this.#waiting.push(update);
      this.#bytes += ITEM_BYTES;
      for (const { kv } of update.events) {
        this.#bytes += ITEM_BYTES + (kv === undefined ? 0 : kv.key.length + kv.value.length);
      }
      this.#onUpdate?.();
      if (this.#bytes < MAX_WAITING_BYTES) continue;
      await new Promise<void>((resolve) => {
        this.#onTaken = resolve;
      });
    }
    this.#failure ??= new SideError('source', new Error('the watch has ended'));
    this.#onUpdate?.();
  }
}

function failureOf(error: Error): Error {
  if (error instanceof RollbackError) return error;
  // A watch that is refused has the reason only as text.
  return new SideError(
    'source',
    error instanceof RpcError ? error : errorFromReason(errorText(error)),
  );
}
