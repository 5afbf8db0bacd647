import { asBuffer, type KeyText, keyText } from '../../base/bytes.js';
import type { Histogram } from '../../base/metrics.js';
import type { Random } from '../../base/platform/random/random.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { Authorizer } from '../../member/auth/authorizer.js';
import type { Caller } from '../../member/auth/caller.js';
import { splitEvents } from '../../member/watch/fragments.js';
import type { WatchHub } from '../../member/watch/watch-hub.js';
import type { WatcherQuota, WatchMessage, WatchStream } from '../../member/watch/watch-stream.js';
import type { Watcher } from '../../member/watch/watcher.js';
import type { WatcherOptions } from '../../member/watch/watcher-options.js';
import { accountOf, type ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type { CallContext, RpcMethod, ServerStream } from '../../protocol/grpc/transport.js';
import {
  EtcdError,
  type EtcdErrorName,
  etcdError,
  grpcErrorText,
} from '../../protocol/proto/errors.js';
import {
  WatchCreateRequest_FilterType as FilterType,
  type WatchCreateRequest,
  WatchRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  encodeWatchResponse,
  type WatchResponseFields,
  watchResponseSize,
} from '../../protocol/proto/hot/watch.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { Callers } from './callers.js';
import { decodeRequest } from './methods.js';
import { type Sender, SendTurns } from './send-turns.js';
import { SHARED_RESPONSE_EVENT_BYTES, SharedResponses } from './shared-responses.js';

export interface WatchServiceOptions {
  readonly hub: WatchHub;
  readonly callers: Callers;
  readonly authorizer: Authorizer;
  readonly clock: Pick<Clock, 'setPeriodic' | 'defer' | 'monotonicMillis'>;
  readonly random: Pick<Random, 'float'>;
  /** Encodes a response header with this revision and the current term. */
  readonly encodeHeader: (revision: number) => Uint8Array;
  /** Interval in ms between progress responses, for watchers that request them. */
  readonly progressIntervalMillis: number;
  /** Responses larger than this many bytes are split if the watcher allows fragments. */
  readonly fragmentLimitBytes: number;
  readonly metrics?: WatchSendMetrics | undefined;
  /** Returns the limits on the watchers of a stream; undefined without `--limits-file`. */
  readonly watcherQuota?: ((context: CallContext) => WatcherQuota) | undefined;
}

/** Time spent sending responses, in seconds: etcd_debugging_server_watch_send_loop_*. */
export interface WatchSendMetrics {
  /** Time to send a response with events. */
  readonly sendEventsSeconds: Histogram;
  /** Time to send a response with events, divided by the number of events. */
  readonly sendPerEventSeconds: Histogram;
  /** Time to send a response without events. */
  readonly sendControlSeconds: Histogram;
  /** Time to find the watchers that need a progress response. */
  readonly sendProgressSeconds: Histogram;
}

/** The service etcdserverpb.Watch. */
export function watchService(options: WatchServiceOptions): RpcMethod[] {
  const { path } = SERVICES.watch.watch;
  const turns = new SendTurns(options.clock);
  const shared = new SharedResponses();
  return [
    {
      path,
      kind: 'bidiStream',
      handle: (stream) => new WatchSession(options, turns, shared, stream).start(),
    },
  ];
}

/**
 * Maximum number of responses queued for a client. A client that sends more requests without
 * reading the responses is flooding the server.
 */
const MAX_QUEUED_ANSWERS = 100_000;

/** Event lists of at least this size are sent by reference instead of being copied. */
const SHARED_LIST_BYTES = 16 * 1024;
/** Bytes per unit of work. One unit is the cost of encoding and sending one small response. */
const BYTES_PER_UNIT = 4096;

/** As a range end, a single zero byte selects all keys >= the start key. */
const FROM_KEY_END: KeyText = '\0';

/** The smallest possible key. */
const FIRST_KEY = Buffer.of(0);

/** One client stream: handles its requests, and sends the events of its watchers. */
class WatchSession implements Sender {
  readonly account: ClientAccount;
  isScheduled = false;
  readonly #options: WatchServiceOptions;
  readonly #turns: SendTurns;
  readonly #shared: SharedResponses;
  readonly #stream: ServerStream;
  readonly #watches: WatchStream;
  readonly #progress: Timer;
  #writable = true;
  /** Counts for the current turn: responses without events, responses with events, events. */
  #sentControls = 0;
  #sentLists = 0;
  #sentEvents = 0;
  /** Remaining parts of a response that is being sent in fragments. */
  #fragments: Generator<Buffer, void> | undefined;
  /**
   * Requests that are held back while an earlier request is being authenticated. Undefined if no
   * authentication is pending.
   */
  #held: Buffer[] | undefined;

  constructor(
    options: WatchServiceOptions,
    turns: SendTurns,
    shared: SharedResponses,
    stream: ServerStream,
  ) {
    this.#options = options;
    this.#turns = turns;
    this.#shared = shared;
    this.#stream = stream;
    this.account = accountOf(stream.context);
    this.#watches = options.hub.newStream(() => turns.add(this), this.account);
    this.#watches.quota = options.watcherQuota?.(stream.context);
    // Lengthen each interval by up to a tenth at random, so that streams do not all send at once.
    const interval = options.progressIntervalMillis * (1 + options.random.float() / 10);
    this.#progress = options.clock.setPeriodic(interval, () => this.#tickProgress());
  }

  start(): void {
    // Like etcd, ignore the client's half-close: events continue until the client resets the
    // stream.
    this.#stream.onMessage((message) => this.#receive(message));
    this.#stream.onDrain(() => {
      this.#writable = true;
      this.#turns.add(this);
    });
    this.#stream.onClose(() => {
      this.#progress.cancel();
      this.#fragments = undefined;
      this.#takeHeld();
      this.#watches.close();
    });
    this.#stream.context.signal.addEventListener('abort', () => {
      this.#stream.end(etcdError('WatchCanceled'));
    });
  }

  #tickProgress(): void {
    const { clock, metrics } = this.#options;
    const started = clock.monotonicMillis();
    this.#watches.tickProgress();
    metrics?.sendProgressSeconds.observe((clock.monotonicMillis() - started) / 1000);
  }

  #receive(message: Buffer): void {
    if (this.#held !== undefined && this.#held.length < MAX_QUEUED_ANSWERS) {
      this.#held.push(message);
      this.account.holdBuffered(message.length);
      return;
    }
    try {
      this.#handle(message);
    } catch (error) {
      this.#stream.end(error);
    }
  }

  #handle(message: Buffer): void {
    if (this.#held !== undefined || this.#watches.queuedAnswers >= MAX_QUEUED_ANSWERS) {
      this.#stream.end(new Error('etcdkit: too many watch requests are queued'));
      return;
    }
    const { requestUnion: request } = decodeRequest(WatchRequest.decode, message);
    switch (request?.$case) {
      case 'createRequest':
        this.#create(request.value);
        return;
      case 'cancelRequest':
        this.#watches.cancel(request.value.watchId);
        return;
      case 'progressRequest':
        this.#watches.requestProgress();
        return;
      default:
      // Like etcd, ignore an empty request.
    }
  }

  #create(request: WatchCreateRequest): void {
    if (request.startRevision < 0) {
      this.#watches.reject(etcdError('Compacted').message);
      return;
    }
    const { callers } = this.#options;
    if (callers.enabled) this.#createIfAllowed(request);
    else this.#watches.create(request.watchId, watcherOptions(request));
  }

  #createIfAllowed(request: WatchCreateRequest): void {
    const { callers } = this.#options;
    let caller: Caller | Promise<Caller>;
    try {
      caller = callers.of(this.#stream.context);
    } catch (error) {
      this.#watches.reject(refusalOf(error));
      return;
    }
    if (!(caller instanceof Promise)) {
      this.#createFor(caller, request);
      return;
    }
    this.#held = [];
    caller
      .then(
        (known) => this.#createFor(known, request),
        (error: unknown) => this.#watches.reject(refusalOf(error)),
      )
      .then(() => {
        for (const message of this.#takeHeld()) this.#receive(message);
      })
      .catch((error: unknown) => this.#stream.end(error));
  }

  #takeHeld(): Buffer[] {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const { length } of held) this.account.holdBuffered(-length);
    return held;
  }

  /**
   * The permission is checked with the range end that the client sent. `watcherOptions` turns `\0`
   * into an undefined end, which the check would mistake for a single key; the client would then
   * receive the events of all later keys, too.
   */
  #createFor(caller: Caller, request: WatchCreateRequest): void {
    const key = request.key.length === 0 ? FIRST_KEY : request.key;
    try {
      this.#options.authorizer.requireRead(caller, key, request.rangeEnd);
    } catch (error) {
      this.#watches.reject(refusalOf(error));
      return;
    }
    this.#watches.create(request.watchId, watcherOptions(request));
  }

  /**
   * Sends queued responses until the client reads too slowly or `units` units of work are done. The
   * time is measured once and divided among the responses, because most take only microseconds.
   */
  send(units: number): number {
    const { clock, metrics } = this.#options;
    if (metrics === undefined) return this.#send(units);
    const started = clock.monotonicMillis();
    this.#sentControls = 0;
    this.#sentLists = 0;
    this.#sentEvents = 0;
    const used = this.#send(units);
    const millis = clock.monotonicMillis() - started;
    this.account.busyMillis += millis;
    const seconds = millis / 1000;
    const each = seconds / (this.#sentControls + this.#sentLists);
    if (this.#sentControls > 0) metrics.sendControlSeconds.observe(each, this.#sentControls);
    if (this.#sentLists > 0) {
      metrics.sendEventsSeconds.observe(each, this.#sentLists);
      const perEvent = (each * this.#sentLists) / this.#sentEvents;
      metrics.sendPerEventSeconds.observe(perEvent, this.#sentLists);
    }
    return used;
  }

  #send(units: number): number {
    let left = units;
    while (this.#writable && left > 0) {
      const fragment = this.#fragments?.next();
      if (fragment !== undefined && fragment.done !== true) {
        left -= this.#write(fragment.value);
        continue;
      }
      this.#fragments = undefined;
      const message = this.#watches.take();
      if (message === undefined) return units - left;
      left -= this.#respond(message);
    }
    if (this.#writable) this.#turns.add(this);
    return units - left;
  }

  #respond(message: WatchMessage): number {
    const header = this.#options.encodeHeader(message.revision);
    const { events, mayFragment, watcher } = message;
    if (watcher !== undefined && this.#canShare(message)) {
      return this.#respondToAll(message, watcher, header);
    }
    const fields = responseFields(message);
    if (events.length > 0) {
      this.#sentLists++;
      this.#sentEvents += events.length;
    } else {
      this.#sentControls++;
    }
    if (mayFragment && events.length > 1) {
      const overhead = watchResponseSize(header, fields, 0);
      const limit = this.#options.fragmentLimitBytes;
      if (overhead + events.encoded.length >= limit) {
        this.#fragments = fragmentsOf(header, fields, splitEvents(events.encoded, limit, overhead));
        return 1;
      }
    }
    if (events.length === 0) return this.#write(encodeWatchResponse(header, fields));
    const list = events.encoded;
    return list.length < SHARED_LIST_BYTES
      ? this.#write(encodeWatchResponse(header, fields, list))
      : this.#write(encodeWatchResponse(header, fields), list);
  }

  /** Whether a response is so small that it should be sent together with the next ones. */
  #canShare({ events }: WatchMessage): boolean {
    const bytes = events.encoded.length;
    return (
      this.#stream.sendFramed !== undefined &&
      bytes > 0 &&
      bytes <= SHARED_RESPONSE_EVENT_BYTES &&
      2 * bytes < this.#options.fragmentLimitBytes
    );
  }

  /** Sends a response together with the next queued responses that have the same events. */
  #respondToAll(message: WatchMessage, first: Watcher, header: Uint8Array): number {
    const { events } = message;
    const watchers = [first];
    const most = SharedResponses.most(events);
    while (watchers.length < most) {
      const next = this.#watches.takeSame(message);
      if (next === undefined) break;
      watchers.push(next);
    }
    this.#sentLists += watchers.length;
    this.#sentEvents += watchers.length * events.length;
    const messages = this.#shared.encode(header, watchers, events);
    if (this.#stream.sendFramed?.(messages) !== true) this.#writable = false;
    return 1 + messages.bytes.length / BYTES_PER_UNIT;
  }

  /** @param rest second part of the response, which may be shared with other watchers */
  #write(response: Buffer, rest?: Buffer): number {
    if (!this.#stream.send(response, rest)) this.#writable = false;
    return 1 + (response.length + (rest?.length ?? 0)) / BYTES_PER_UNIT;
  }
}

function* fragmentsOf(
  header: Uint8Array,
  fields: WatchResponseFields,
  parts: ReturnType<typeof splitEvents>,
): Generator<Buffer, void> {
  for (const { events, isLast } of parts) {
    yield encodeWatchResponse(header, { ...fields, fragment: !isLast }, events);
  }
}

/**
 * Reasons that are reported to a refused watcher. All others are reported as "permission denied".
 */
const TOLD_REASONS: ReadonlySet<EtcdErrorName> = new Set([
  'InvalidAuthToken',
  'AuthOldRevision',
  'UserEmpty',
] as const);

/** Returns why a watcher was refused, formatted the way Go prints a status. */
function refusalOf(error: unknown): string {
  const isTold = error instanceof EtcdError && TOLD_REASONS.has(error.reason);
  return grpcErrorText(isTold ? error : etcdError('PermissionDenied'));
}

function responseFields(message: WatchMessage): WatchResponseFields {
  const { watchId, created, canceled, compactRevision, cancelReason } = message;
  return { watchId, created, canceled, compactRevision, cancelReason };
}

function watcherOptions(request: WatchCreateRequest): WatcherOptions {
  const key = request.key.length === 0 ? FROM_KEY_END : keyText(request.key);
  const end = keyText(asBuffer(request.rangeEnd));
  return {
    key,
    range: end === '' ? 'key' : { end: end === FROM_KEY_END ? undefined : end },
    startRevision: request.startRevision,
    excludesPuts: request.filters.includes(FilterType.NOPUT),
    excludesDeletes: request.filters.includes(FilterType.NODELETE),
    wantsPreviousValues: request.prevKv,
    wantsFragments: request.fragment,
    wantsProgress: request.progressNotify,
  };
}
