import type { Clock } from '../../base/platform/time/clock.js';
import { Pending } from '../../base/platform/time/pending.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { CallError, canceledError } from '../../client/errors.js';
import { WatchClient } from '../../client/watch-client.js';
import type { Watcher, WatchUpdate } from '../../client/watcher.js';
import { GrpcCode } from '../../protocol/proto/errors.js';
import type { SourceRange } from './source.js';

/** Responses with old events are large, so few are queued. */
const MAX_QUEUED = 2;
/** The watch fails if it is interrupted this often without an update in between. */
const MAX_INTERRUPTIONS = 5;
/** The server looks for old events at this interval. */
const POLL_MILLIS = 100;

export interface PastWatchOptions {
  readonly client: Client;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  /** Returns the options of a call that starts now. */
  readonly callOptions: () => CallOptions;
  /** How long the server may send nothing while an update is due. */
  readonly silenceMillis: number;
}

/**
 * A watch that starts in the past, for a reader that cannot wait for ever. It has a stream of its
 * own, because progress requests and their answers concern all watches of a stream.
 */
export class PastWatch {
  readonly #options: PastWatchOptions;
  readonly #watches: WatchClient;
  readonly #range: SourceRange;
  #watcher: Watcher;
  readonly #closed = new AbortController();
  #next: Pending<IteratorResult<WatchUpdate>> | undefined;
  #header: Watcher['header'];
  #interruptions = 0;
  #hasReceived = false;
  #quietMillis = 0;
  /** The revision of the last update without events. */
  #progress = -1;

  constructor(options: PastWatchOptions, range: SourceRange, startRevision: number) {
    this.#options = options;
    this.#watches = new WatchClient(options.client.caller, () => {
      this.#hasReceived = true;
    });
    this.#range = range;
    this.#watcher = this.#watch(startRevision);
  }

  /** Drops the updates that were not read yet, and continues at a revision. */
  restart(startRevision: number): void {
    this.#watcher.cancel();
    this.#next = undefined;
    this.#watcher = this.#watch(startRevision);
  }

  /** The header of the member's confirmation. It is replaced after a reconnect. */
  get header(): Watcher['header'] {
    return this.#watcher.header;
  }

  /** How long {@link poll} has waited since the last byte arrived. */
  get quietMillis(): number {
    return this.#quietMillis;
  }

  /**
   * Waits a moment for the next update. Returns undefined if there is none yet.
   * @throws RpcError if the watch has ended or is interrupted again and again
   */
  async poll(): Promise<WatchUpdate | undefined> {
    const { clock, client } = this.#options;
    this.#next ??= new Pending(this.#watcher[Symbol.asyncIterator]().next());
    const start = clock.monotonicMillis();
    const result = await this.#next.within(POLL_MILLIS, { clock, signal: this.#closed.signal });
    const waited = clock.monotonicMillis() - start;
    // A member that is cut off from the others reports the same progress for ever.
    const update: WatchUpdate | undefined = result?.value.value;
    const progress = update?.events.length === 0 ? update.header?.revision : undefined;
    const isActive = this.#hasReceived && progress !== this.#progress;
    this.#progress = progress ?? this.#progress;
    this.#quietMillis = isActive ? 0 : this.#quietMillis + waited;
    this.#hasReceived = false;
    if (result === undefined) {
      if (client.caller.transport.closed) throw canceledError();
      this.#countInterruption();
      return undefined;
    }
    this.#next = undefined;
    const { done, value } = result.value;
    if (done === true) throw canceledError();
    if (value.error !== undefined) throw value.error;
    if (value.events.length > 0) this.#interruptions = 0;
    return value;
  }

  requestProgress(): void {
    this.#watches.requestProgress();
  }

  /** @throws CallError if the server has been silent for too long */
  requireActivity(): void {
    const { silenceMillis, client } = this.#options;
    if (this.#quietMillis < silenceMillis) return;
    const message = `the server has sent nothing new for ${Math.round(silenceMillis / 1000)} s`;
    throw new CallError(GrpcCode.DeadlineExceeded, message, {
      contextEnded: true,
      diagnoses: client.diagnoses(),
    });
  }

  close(): void {
    this.#closed.abort();
    this.#watches.close();
  }

  #watch(startRevision: number): Watcher {
    return this.#watches.watch({ ...this.#range, startRevision, maxQueued: MAX_QUEUED });
  }

  #countInterruption(): void {
    if (this.header === undefined || this.#header === this.header) return;
    if (this.#header !== undefined && ++this.#interruptions >= MAX_INTERRUPTIONS) {
      const message = `the connection broke ${MAX_INTERRUPTIONS} times before the next change arrived`;
      throw new CallError(GrpcCode.Unavailable, message);
    }
    this.#header = this.header;
  }
}
