import { EMPTY_BYTES } from '../../../../base/bytes.js';
import type { RpcMethod, ServerStream } from '../../../../protocol/grpc/transport.js';
import { etcdError, GrpcCode, RpcError } from '../../../../protocol/proto/errors.js';
import {
  WatchCreateRequest_FilterType as FilterType,
  type ResponseHeader,
  type WatchCreateRequest,
  WatchRequest,
} from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  encodeWatchResponse,
  type WatchResponseFields,
} from '../../../../protocol/proto/hot/watch.js';
import { SERVICES } from '../../../../protocol/proto/services.js';
import { requiresLeader } from '../../../services/checks.js';
import { decodeRequest } from '../../../services/methods.js';
import type { WireRange } from '../../cluster/namespace.js';
import type { Identity, Upstream } from '../../cluster/upstream.js';
import { encodeHeader, type SharedUpdate } from './shared-update.js';
import type { SharedWatches, Subscriber, WatchEnd } from './shared-watches.js';

/** Maximum number of responses queued for a client, as in etcd. */
const MAX_QUEUED_RESPONSES = 1024;
/** Maximum total size of the responses queued for a client. */
const MAX_QUEUED_BYTES = 64 * 1024 * 1024;

/** Maximum number of watchers per stream that are waiting for the cluster to create them. */
const MAX_PENDING_WATCHERS = 100_000;

/** The id in the response to a request that creates no watcher, and in progress for all watchers. */
const NO_WATCHER = -1n;
/** The smallest possible key. */
const FIRST_KEY = Buffer.of(0);

/** The proxy's etcdserverpb.Watch service. Watchers of the same range share a watch. */
export function watchService(upstream: Upstream, watches: SharedWatches): RpcMethod[] {
  return [
    {
      path: SERVICES.watch.watch.path,
      kind: 'bidiStream',
      handle: (stream) => new WatchSession(upstream, watches, stream).start(),
    },
  ];
}

/** One client stream with its watchers. */
class WatchSession {
  readonly identity: Identity;
  readonly requireLeader: boolean;
  readonly #watches: SharedWatches;
  readonly #stream: ServerStream;
  readonly #watchers = new Map<bigint, ClientWatcher>();
  /** Responses that wait until the client has read earlier ones. */
  #queue: Buffer[] = [];
  #queuedBytes = 0;
  /** Answers to a progress request, held for one turn so that they can be sent as one. */
  readonly #answers = new Map<bigint, SharedUpdate>();
  #isWritable = true;
  #nextId = 0n;
  #pending = 0;
  #hasEnded = false;

  constructor(upstream: Upstream, watches: SharedWatches, stream: ServerStream) {
    this.identity = upstream.identityOf(stream);
    this.requireLeader = requiresLeader(stream.context);
    this.#watches = watches;
    this.#stream = stream;
  }

  start(): void {
    this.#stream.onMessage((message) => {
      try {
        this.#handle(message);
      } catch (error) {
        this.end(error);
      }
    });
    this.#stream.onDrain(() => this.#flush());
    this.#stream.onClose(() => this.#stop());
  }

  send(header: Uint8Array, fields: WatchResponseFields, events: Buffer = EMPTY_BYTES): void {
    if (this.#answers.size > 0) this.#sendAnswers();
    const response = encodeWatchResponse(header, fields, events);
    if (this.#isWritable) {
      this.#isWritable = this.#stream.send(response);
      return;
    }
    this.#queue.push(response);
    this.#queuedBytes += response.length;
    if (this.#queue.length <= MAX_QUEUED_RESPONSES && this.#queuedBytes <= MAX_QUEUED_BYTES) return;
    // With this code, clients open a new stream and resume where they left off.
    this.end(new RpcError(GrpcCode.Unavailable, 'etcdkit: the client reads its events too slowly'));
  }

  /** Answers a progress request for one watcher. */
  answer(id: bigint, update: SharedUpdate): void {
    if (this.#answers.size === 0) this.identity.caller.clock.defer(() => this.#sendAnswers());
    this.#answers.set(id, update);
  }

  /**
   * Sends one response for the whole stream, as a member does, if all watchers are at the same
   * revision. They need not be, because their watches may be on different streams to the cluster.
   * Each watcher then gets a response of its own.
   */
  #sendAnswers(): void {
    const answers = [...this.#answers];
    this.#answers.clear();
    const first = answers[0]?.[1];
    if (first === undefined) return;
    const isCommon =
      answers.length === this.#watchers.size &&
      answers.every(([id, { revision }]) => revision === first.revision && this.#watchers.has(id));
    if (isCommon) this.send(first.header, { watchId: NO_WATCHER });
    else for (const [watchId, { header }] of answers) this.send(header, { watchId });
  }

  /**
   * Called once for each watcher, as soon as the cluster creates or refuses it or the client
   * cancels it.
   */
  settled(): void {
    this.#pending--;
  }

  forget(id: bigint): void {
    this.#watchers.delete(id);
  }

  /**
   * Stops the watchers at once, although the stream closes only when the client has read
   * everything.
   */
  end(error: unknown): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#stop();
    this.#stream.end(error);
  }

  #stop(): void {
    for (const watcher of this.#watchers.values()) this.#watches.remove(watcher);
    this.#watchers.clear();
    this.#answers.clear();
    this.#queue = [];
    this.#queuedBytes = 0;
  }

  #flush(): void {
    const queue = this.#queue;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#isWritable = true;
    for (const [position, response] of queue.entries()) {
      if (this.#stream.send(response)) continue;
      this.#isWritable = false;
      this.#queue = queue.slice(position + 1);
      this.#queuedBytes = this.#queue.reduce((sum, { length }) => sum + length, 0);
      return;
    }
  }

  #handle(message: Buffer): void {
    const { requestUnion: request } = decodeRequest((bytes) => WatchRequest.decode(bytes), message);
    if (request?.$case === 'createRequest') this.#create(request.value);
    else if (request?.$case === 'cancelRequest') this.#cancel(request.value.watchId);
    else if (request?.$case === 'progressRequest') {
      for (const watcher of this.#watchers.values()) this.#watches.requestProgress(watcher);
    }
  }

  #create(request: WatchCreateRequest): void {
    if (request.startRevision < 0) {
      const cancelReason = etcdError('Compacted').message;
      const fields = { watchId: NO_WATCHER, created: true, canceled: true, cancelReason };
      this.send(EMPTY_BYTES, fields);
      return;
    }
    if (this.#pending >= MAX_PENDING_WATCHERS) {
      throw new Error('etcdkit: too many watch requests are queued');
    }
    this.#pending++;
    const watcher = new ClientWatcher(this, this.#nextId++, request);
    this.#watchers.set(watcher.id, watcher);
    this.#watches.add(watcher);
  }

  #cancel(id: bigint): void {
    const watcher = this.#watchers.get(id);
    if (watcher === undefined) return;
    this.#watchers.delete(id);
    this.#watches.remove(watcher);
    if (!watcher.isCreated) this.settled();
    this.send(watcher.lastHeader, { watchId: id, canceled: true });
  }
}

/** A watcher of a client stream. */
class ClientWatcher implements Subscriber {
  readonly id: bigint;
  readonly range: WireRange;
  readonly #session: WatchSession;
  readonly #wantsProgress: boolean;
  readonly excludesPuts: boolean;
  readonly excludesDeletes: boolean;
  readonly wantsPreviousValues: boolean;
  nextRevision: number;
  lastHeader: Uint8Array = EMPTY_BYTES;
  #isCreated = false;

  constructor(session: WatchSession, id: bigint, request: WatchCreateRequest) {
    const { key, rangeEnd, filters } = request;
    this.#session = session;
    this.id = id;
    this.range = {
      key: Buffer.from(key.length === 0 ? FIRST_KEY : key),
      rangeEnd: Buffer.from(rangeEnd),
    };
    this.nextRevision = request.startRevision;
    this.#wantsProgress = request.progressNotify;
    this.excludesPuts = filters.includes(FilterType.NOPUT);
    this.excludesDeletes = filters.includes(FilterType.NODELETE);
    this.wantsPreviousValues = request.prevKv;
  }

  get identity(): Identity {
    return this.#session.identity;
  }

  get requireLeader(): boolean {
    return this.#session.requireLeader;
  }

  get isCreated(): boolean {
    return this.#isCreated;
  }

  created(header: ResponseHeader | undefined): void {
    if (this.nextRevision === 0) this.nextRevision = (header?.revision ?? 0) + 1;
    if (this.#isCreated) return;
    this.#isCreated = true;
    this.#session.settled();
    this.lastHeader = encodeHeader(header);
    this.#session.send(this.lastHeader, { watchId: this.id, created: true });
  }

  take(update: SharedUpdate): void {
    const { header, lastRevision } = update;
    const events = update.select(this);
    this.nextRevision = Math.max(this.nextRevision, lastRevision + 1);
    if (events.length === 0) return;
    this.lastHeader = header;
    this.#session.send(header, { watchId: this.id }, events);
  }

  progressed(update: SharedUpdate, isAnswer: boolean): void {
    // If this watcher needs a new watch, it starts here, and older revisions may be compacted.
    this.nextRevision = update.revision + 1;
    if (!isAnswer && !this.#wantsProgress) return;
    this.lastHeader = update.header;
    if (isAnswer) this.#session.answer(this.id, update);
    else this.#session.send(update.header, { watchId: this.id });
  }

  ended({ reason: cancelReason, compactRevision, header, cause }: WatchEnd): void {
    this.#session.forget(this.id);
    if (cause === 'no leader') {
      this.#session.end(etcdError('NoLeader'));
      return;
    }
    if (cause === 'identity' && this.#isCreated) {
      // Only the client can log in again, and it does so for a new stream. With this code it opens
      // one and resumes, as it does when its own connection to a member breaks.
      const text = `etcdkit: the proxy cannot resume the watch: ${cancelReason}`;
      this.#session.end(new RpcError(GrpcCode.Unavailable, text));
      return;
    }
    const end = { canceled: true, cancelReason, compactRevision };
    if (this.#isCreated) {
      this.#session.send(encodeHeader(header), { ...end, watchId: this.id });
      return;
    }
    this.#session.settled();
    this.#session.send(EMPTY_BYTES, { ...end, watchId: NO_WATCHER, created: true });
  }
}
