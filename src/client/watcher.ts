import { setMaxListeners } from 'node:events';
import { etcdError, GrpcCode, type RpcError } from '../protocol/proto/errors.js';
import {
  type ResponseHeader,
  type WatchCreateRequest,
  WatchCreateRequest as WatchCreateRequestCodec,
  type WatchResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Event } from '../protocol/proto/gen/mvccpb/kv.js';
import { AsyncQueue, type QueueHooks } from './async-queue.js';
import { CompactedError, errorFromStatus, toRpcError } from './errors.js';
import { type BytesInput, bytesOf } from './request-fields.js';
import { type RangeRead, SeenHistory } from './seen-history.js';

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
  /**
   * The response to a read of the range's current keys and values that this watch continues. The
   * watch starts after its revision, and also notices a rollback between the read and its start.
   */
  readonly after?: RangeRead | undefined;
}

/** Only for `RevisionFeed`; not part of the package's interface. */
export interface OwnedWatchOptions extends WatchOptions {
  readonly owner?: WatchOwner | undefined;
}

/** A reader that keeps the position of a watch itself, and drops the events that it gets twice. */
interface WatchOwner {
  /** Returns the revision at which the watch is created again. */
  resumeRevision(): number;
  /** Called when the stream breaks. The watch is resumed unless this ends it. */
  onInterrupted(error: RpcError | undefined, wasCreated: boolean): void;
  /** A watch whose history this one must continue. */
  readonly earlier: Watcher | undefined;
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
  /** See {@link SeenHistory.check}. Rejects if the watch must not continue. */
  checkHistory(check: HistoryCheck): Promise<void>;
}

/** A request to check that the member that has created a watch continues its history. */
export interface HistoryCheck {
  readonly seen: SeenHistory;
  readonly header: ResponseHeader | undefined;
  readonly isReconnect: boolean;
  /** Aborted when the result is no longer needed. */
  readonly signal: AbortSignal;
}

/** The responses that wait for the result of a {@link HistoryCheck}. */
interface Held {
  readonly responses: WatchResponse[];
  readonly abort: AbortController;
}

/**
 * A watch. Iterate over it to get its updates. The iteration ends after an update with `canceled`,
 * or when the watch is cancelled by the caller. Stopping the iteration earlier cancels the watch.
 * After a reconnect the watch continues without losing or repeating events, except that with
 * `separateFragments` the fragments of an incomplete response are delivered again. If the cluster
 * was restored or replaced in the meantime, the watch ends with a RollbackError.
 */
export class Watcher implements AsyncIterable<WatchUpdate> {
  /** Resolves when the server has created the watch, or when the watch has ended. */
  readonly established: Promise<void>;
  readonly owner: WatchOwner | undefined;
  readonly #request: WatchCreateRequest;
  readonly #queue: AsyncQueue<WatchUpdate>;
  readonly #hooks: WatcherHooks;
  readonly #separatesFragments: boolean;
  readonly #signal: AbortSignal | undefined;
  readonly #seen: SeenHistory;
  readonly #maxQueued: number;
  #held: Held | undefined;
  #fragments: Event[] = [];
  #establish: () => void = () => undefined;
  #over = false;
  #id: bigint | undefined;
  #header: ResponseHeader | undefined;
  /** The first revision that was not received yet. 0 means from now on. */
  #nextRevision: number;

  constructor(options: OwnedWatchOptions, hooks: WatcherHooks, { signal }: WatchBounds = {}) {
    const {
      requireLeader: _ofTheStream,
      maxQueued,
      separateFragments,
      after,
      owner,
      ...fields
    } = options;
    this.owner = owner;
    // Invalid input must fail here, because an error on the shared stream would stop the other
    // watches.
    this.#request = WatchCreateRequestCodec.create({
      ...fields,
      key: bytesOf(options.key),
      rangeEnd: bytesOf(options.rangeEnd ?? ''),
      startRevision: options.startRevision ?? (after?.header ? after.header.revision + 1 : 0),
      filters: options.filters ?? [],
    });
    this.#nextRevision = this.#request.startRevision;
    const { key, rangeEnd } = this.#request;
    this.#seen = owner?.earlier ? owner.earlier.#seen : new SeenHistory({ key, rangeEnd }, after);
    this.#maxQueued = maxQueued ?? UPDATE_BOUND;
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
    this.#queue = new AsyncQueue(this.#maxQueued, queueHooks);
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
    if (this.owner && this.#id !== undefined) this.#nextRevision = this.owner.resumeRevision();
    return { ...this.#request, startRevision: this.#nextRevision };
  }

  /**
   * Handles the response that confirms the creation of the watch. Events up to the revision in the
   * header may still follow, so a watch that starts "now" must continue at that revision, not at
   * the next revision.
   */
  accept(response: WatchResponse): void {
    const isReconnect = this.#id !== undefined || this.owner?.earlier !== undefined;
    this.interrupt();
    this.#fragments = [];
    this.#id = response.watchId;
    this.#header = response.header;
    // etcd's gRPC proxy confirms a watch with its start revision, which may not exist yet.
    const isEcho =
      response.header?.clusterId === 0n && response.header.revision === this.#nextRevision;
    if (this.#nextRevision === 0) {
      this.#nextRevision = response.header?.revision ?? 0;
    }
    if (!this.#seen.isEmpty) void this.#check(response.header, isReconnect);
    else if (!isEcho) this.#seen.add(response.header, []);
    this.#establish();
  }

  /** Handles the loss of the stream. Held responses are dropped: a new stream sends them again. */
  interrupt(): void {
    const held = this.#held;
    if (held === undefined) return;
    this.#held = undefined;
    held.abort.abort();
    if (held.responses.length >= this.#maxQueued) this.#hooks.onDrained();
  }

  /** Holds back all responses until it is known that they continue the earlier ones. */
  async #check(header: ResponseHeader | undefined, isReconnect: boolean): Promise<void> {
    const held: Held = { responses: [], abort: new AbortController() };
    this.#held = held;
    const { signal } = held.abort;
    try {
      await this.#hooks.checkHistory({ seen: this.#seen, header, isReconnect, signal });
    } catch (error) {
      if (signal.aborted) return;
      this.fail(toRpcError(error));
      this.#hooks.onAbandoned(this);
    }
    if (signal.aborted) return;
    this.#held = undefined;
    for (const response of held.responses) this.take(response);
    if (held.responses.length >= this.#maxQueued) this.#hooks.onDrained();
  }

  /** Handles any other response. */
  take(response: WatchResponse): void {
    if (this.#held !== undefined && !response.canceled) {
      if (this.#held.responses.push(response) === this.#maxQueued) this.#hooks.onFull();
      return;
    }
    if (response.fragment && this.#separatesFragments) {
      // Do not advance the position, so that a new stream begins with the first fragment again.
      this.#queue.push({ ...toUpdate(response, response.events), isFragment: true });
      return;
    }
    if (response.fragment) {
      for (const event of response.events) this.#fragments.push(event);
      if (this.owner !== undefined) this.#passWholeRevisions(response);
      return;
    }
    const events =
      this.#fragments.length === 0 ? response.events : [...this.#fragments, ...response.events];
    this.#fragments = [];
    this.#advance(events, response);
    if (!response.canceled) this.#seen.add(response.header, events);
    this.#queue.push(toUpdate(response, events));
    if (response.canceled) {
      this.finish();
    }
  }

  /** An owner resumes by revisions, and so need not wait for the end of a response. */
  #passWholeRevisions(response: WatchResponse): void {
    const last = this.#fragments.at(-1)?.kv?.modRevision;
    const count = this.#fragments.findIndex(({ kv }) => kv?.modRevision === last);
    if (count <= 0) return;
    const events = this.#fragments.splice(0, count);
    this.#seen.add(response.header, events);
    this.#queue.push({ ...toUpdate(response, events), isFragment: true });
  }

  /** Takes note of events that the owner has got elsewhere, for the watch that follows this one. */
  noteSeen(header: ResponseHeader, events: readonly Event[]): void {
    this.#seen.add(header, events);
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
    this.interrupt();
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
