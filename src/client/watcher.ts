import { setMaxListeners } from 'node:events';
import { etcdError, GrpcCode, type RpcError } from '../proto/errors.js';
import {
  type ResponseHeader,
  type WatchCreateRequest,
  WatchCreateRequest as WatchCreateRequestCodec,
  type WatchResponse,
} from '../proto/gen/etcdserverpb/rpc.js';
import type { Event } from '../proto/gen/mvccpb/kv.js';
import { AsyncQueue, type QueueHooks } from './async-queue.js';
import { CompactedError, errorFromStatus } from './errors.js';
import { type BytesInput, bytesOf } from './request-fields.js';

/** The stream is paused when this many updates are queued for a reader. */
const UPDATE_BOUND = 1024;

/** What to watch. */
export interface WatchOptions
  extends Partial<Omit<WatchCreateRequest, 'watchId' | 'key' | 'rangeEnd'>> {
  readonly key: BytesInput;
  readonly rangeEnd?: BytesInput;
  /** Whether to end the watch if the member has had no leader for three election timeouts. */
  readonly requireLeader?: boolean;
  /** The stream is paused when this many updates are queued for a slow reader. Default: 1024. */
  readonly maxQueued?: number;
  /**
   * Whether to pass on the fragments of a large response as they arrive, to limit memory use. Set
   * `fragment` too. By default, fragments are joined.
   */
  readonly separateFragments?: boolean;
}

/** How the caller can end a watch from outside. */
export interface WatchBounds {
  /** Ends the watch when aborted. */
  readonly signal?: AbortSignal | undefined;
}

/** An update of a watch: events, progress (without events), or the end. */
export interface WatchUpdate {
  readonly header: ResponseHeader | undefined;
  readonly events: readonly Event[];
  readonly compactRevision: number;
  readonly canceled: boolean;
  readonly created: boolean;
  readonly cancelReason: string;
  /** Why the watch ended; undefined unless `canceled`. */
  readonly error: Error | undefined;
  /**
   * Whether this update is a fragment that the next update continues, so the events of its last
   * revision may be incomplete. Set only with `separateFragments`.
   */
  readonly isFragment?: boolean;
}

/** Returns true if an update only reports progress. */
export function isProgress(update: WatchUpdate): boolean {
  return (
    update.events.length === 0 &&
    !update.canceled &&
    !update.created &&
    update.compactRevision === 0 &&
    (update.header?.revision ?? 0) !== 0
  );
}

/** Callbacks by which a watcher controls its stream. */
export interface WatcherHooks {
  onFull(): void;
  onDrained(): void;
  onAbandoned(watcher: Watcher): void;
}

/**
 * A watch. Iterate over it to get its updates. The iteration ends after an update with `canceled`,
 * or when the watch is cancelled by the caller. Stopping the iteration earlier cancels the watch.
 * After a reconnect the watch continues without losing or repeating events, except that with
 * `separateFragments` the fragments of an incomplete response are delivered again.
 */
export class Watcher implements AsyncIterable<WatchUpdate> {
  /** Resolves when the server has created the watch, or when the watch has ended. */
  readonly established: Promise<void>;
  readonly #request: WatchCreateRequest;
  readonly #queue: AsyncQueue<WatchUpdate>;
  readonly #hooks: WatcherHooks;
  readonly #separatesFragments: boolean;
  readonly #signal: AbortSignal | undefined;
  #fragments: Event[] = [];
  #establish: () => void = () => undefined;
  #over = false;
  #id: bigint | undefined;
  #header: ResponseHeader | undefined;
  /** The first revision that was not received yet. 0 means from now on. */
  #nextRevision: number;

  constructor(options: WatchOptions, hooks: WatcherHooks, { signal }: WatchBounds = {}) {
    const { requireLeader: _ofTheStream, maxQueued, separateFragments, ...fields } = options;
    // Invalid input must fail here, because an error on the shared stream would stop the other
    // watches.
    this.#request = WatchCreateRequestCodec.create({
      ...fields,
      key: bytesOf(options.key),
      rangeEnd: bytesOf(options.rangeEnd ?? ''),
      startRevision: options.startRevision ?? 0,
      filters: options.filters ?? [],
    });
    this.#nextRevision = this.#request.startRevision;
    this.#hooks = hooks;
    this.#separatesFragments = separateFragments === true;
    this.established = new Promise((resolve) => {
      this.#establish = resolve;
    });
    const queueHooks: QueueHooks = {
      onFull: () => hooks.onFull(),
      onDrained: () => hooks.onDrained(),
      onAbandoned: () => this.cancel(),
    };
    this.#queue = new AsyncQueue(maxQueued ?? UPDATE_BOUND, queueHooks);
    this.#signal = signal;
    if (signal === undefined) return;
    // Many watches may share a signal, so disable Node's leak warning for more than ten listeners.
    setMaxListeners(0, signal);
    signal.addEventListener('abort', this.#onAbort);
    if (signal.aborted) this.finish();
  }

  /**
   * The header of the response that confirmed the watch; undefined until then. The header is
   * replaced after a reconnect.
   */
  get header(): ResponseHeader | undefined {
    return this.#header;
  }

  /**
   * The id that the server gave the watch on its latest stream; undefined until the watch is
   * created.
   */
  get id(): bigint | undefined {
    return this.#id;
  }

  get isOver(): boolean {
    return this.#over;
  }

  /** Ends the watch. Updates that were already received can still be read. */
  cancel(): void {
    if (!this.#over) {
      this.finish();
      this.#hooks.onAbandoned(this);
    }
  }

  readonly #onAbort = (): void => this.cancel();

  [Symbol.asyncIterator](): AsyncIterableIterator<WatchUpdate> {
    return this.#queue;
  }

  /** Returns the request that creates the watch, or creates it again at its current position. */
  createRequest(): WatchCreateRequest {
    return { ...this.#request, startRevision: this.#nextRevision };
  }

  /**
   * Handles the response that confirms the creation of the watch. Events up to the revision in the
   * header may still follow, so a watch that starts "now" must continue at that revision, not at
   * the next revision.
   */
  accept(response: WatchResponse): void {
    this.#fragments = [];
    this.#id = response.watchId;
    this.#header = response.header;
    if (this.#nextRevision === 0) {
      this.#nextRevision = response.header?.revision ?? 0;
    }
    this.#establish();
  }

  /** Handles any other response. */
  take(response: WatchResponse): void {
    if (response.fragment && this.#separatesFragments) {
      // Do not advance the position, so that a new stream begins with the first fragment again.
      this.#queue.push({ ...toUpdate(response, response.events), isFragment: true });
      return;
    }
    if (response.fragment) {
      this.#fragments.push(...response.events);
      return;
    }
    const events =
      this.#fragments.length === 0 ? response.events : [...this.#fragments, ...response.events];
    this.#fragments = [];
    this.#advance(events, response);
    this.#queue.push(toUpdate(response, events));
    if (response.canceled) {
      this.finish();
    }
  }

  /** Handles the server's refusal to create the watch. */
  reject(response: WatchResponse): void {
    const error = new Error(response.cancelReason);
    this.#queue.push({ ...ENDED, canceled: true, error });
    this.finish();
  }

  /** Ends the watch because its stream has failed permanently. */
  fail(error: RpcError): void {
    this.#queue.push({ ...ENDED, canceled: true, error });
    this.finish();
  }

  finish(): void {
    this.#over = true;
    this.#signal?.removeEventListener('abort', this.#onAbort);
    this.#queue.end();
    this.#establish();
  }

  /**
   * Advances the position of the watch. While the server sends old events, the revision in the
   * header may be higher than the revision of the last event, and the events in between are sent
   * later. Only a response without events confirms that all events up to that revision were sent.
   */
  #advance(events: readonly Event[], response: WatchResponse): void {
    const last = events.at(-1)?.kv;
    if (last !== undefined) {
      this.#nextRevision = last.modRevision + 1;
    } else if (!response.canceled && (response.header?.revision ?? 0) >= this.#nextRevision) {
      this.#nextRevision = (response.header?.revision ?? 0) + 1;
    }
  }
}

const ENDED: WatchUpdate = {
  header: undefined,
  events: [],
  compactRevision: 0,
  canceled: false,
  created: false,
  cancelReason: '',
  error: undefined,
};

function toUpdate(response: WatchResponse, events: readonly Event[]): WatchUpdate {
  return {
    header: response.header,
    events,
    compactRevision: response.compactRevision,
    canceled: response.canceled,
    created: response.created,
    cancelReason: response.cancelReason,
    error: response.canceled ? cancelError(response) : undefined,
  };
}

/** Returns the error for a watch that the server cancelled. */
function cancelError(response: WatchResponse): RpcError {
  if (response.compactRevision !== 0) return new CompactedError(response.compactRevision);
  if (response.cancelReason !== '') {
    return errorFromStatus(GrpcCode.FailedPrecondition, response.cancelReason);
  }
  return etcdError('FutureRev');
}
