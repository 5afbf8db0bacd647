import { FROM_KEY_END } from '../../base/key-range.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { GrpcCode, isEtcdError, RpcError } from '../../protocol/proto/errors.js';
import type { ResponseHeader } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Event } from '../../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { CallOptions, RpcCaller } from '../caller.js';
import { CallError, CompactedError, RollbackError } from '../errors.js';
import type { RangeRead } from '../seen-history.js';
import { WatchClient } from '../watch-client.js';
import { BATCH_REVISIONS, isRecent, type PastSpan } from '../watch-cost.js';
import type { OwnedWatchOptions, Watcher, WatchUpdate } from '../watcher.js';
import { cutResponse } from './cut-response.js';
import { type EndSignal, endSignalOf, keepsCompactedDeletions } from './releases.js';

/** The stream is paused while revisions of this many bytes wait to be taken. */
const MAX_WAITING_BYTES = 8 * 1024 * 1024;
/** Estimated size of an event without its key and value. */
const EVENT_BYTES = 100;
/** Responses with old events are large, so the watch itself queues few. */
const MAX_QUEUED = 2;
/** Time limit of the question for a member's release. */
const STATUS_MILLIS = 5000;
/** The releases that reserve Status for root have all fixes that matter here. */
const GUARDED_STATUS_VERSION = '3.6.0';

/**
 * The callers for which a response was too large for one gRPC message. Only their exact copies ask
 * the server for fragments, since etcd needs minutes to cut a mass deletion (`cut-response.ts`).
 */
const needFragments = new WeakSet<RpcCaller>();

export interface FeedRange {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

export const EVERY_KEY: FeedRange = { key: FROM_KEY_END, rangeEnd: FROM_KEY_END };

/** The events of one revision. Without events, it says that nothing has changed up to there. */
export interface Revision {
  readonly revision: number;
  readonly events: Event[];
  /** Estimated size of the events. */
  bytes: number;
  /** False only with `inParts`: the next item may continue this revision. */
  isComplete: boolean;
}

/**
 * Yields old events of a range in batches of whole revisions, by a route that costs etcd less than a
 * watch. Returns whether it has yielded all of them.
 * @param earlier the last events that the feed has got, whose history these must continue
 */
export type Backlog = (
  request: PastSpan & { readonly range: FeedRange },
  earlier: readonly Event[],
  signal: AbortSignal,
) => AsyncGenerator<Event[], boolean>;

export interface FeedOptions {
  /**
   * With a range, the feed resumes after an interruption if the cluster has the same history.
   * `every-revision` is for an exact copy of all keys: a revision without events counts as lost,
   * and an interruption ends the feed, because the caller has better means to check the history.
   */
  readonly range: FeedRange | 'every-revision';
  /** The feed has the revisions after this one. */
  readonly after: number;
  /** The read of the range at that revision. With it, a rollback since the read is noticed. */
  readonly read?: RangeRead | undefined;
  /** If given, a response from another cluster ends the feed. Proxies may leave the id out. */
  readonly clusterId?: bigint | undefined;
  /** How the feed moves on while the range does not change. Default: it does not. */
  readonly progress?: 'periodic' | 'requested' | undefined;
  readonly wantsPreviousValues?: boolean | undefined;
  /** Whether to fail, instead of being silent, on a member that is cut off from the others. */
  readonly requireLeader?: boolean | undefined;
  /** For `every-revision`: whether to begin with what is left of the revision `after`. */
  readonly repeatsStart?: boolean | undefined;
  /** For `every-revision`: whether a large revision is passed on in parts, to save memory. */
  readonly inParts?: boolean | undefined;
  /** The feed fails if it is interrupted this often before the next event. Default: never. */
  readonly maxInterruptions?: number | undefined;
  /** Takes the place of the watch while that is far behind. It has no previous values. */
  readonly backlog?: Backlog | undefined;
  readonly callOptions?: (() => CallOptions) | undefined;
  /** Ends the feed. */
  readonly signal?: AbortSignal | undefined;
}

/** The stream of a feed has broken, and is not resumed. */
export class InterruptedError extends CallError {
  constructor(count: number, cause: RpcError | undefined) {
    const often = `the connection broke ${count} times before the next change arrived`;
    super(GrpcCode.Unavailable, count > 1 ? often : (cause?.message ?? 'the watch has ended'));
    this.name = 'InterruptedError';
  }
}

/**
 * The changes of a cluster, as whole revisions in order, each once. If history was lost, it fails
 * with CompactedError or RollbackError, after the revisions before the loss have been taken.
 *
 * The watch always begins with a revision that is known already. A compaction at the next revision
 * then ends it, whereas older releases would silently leave out the deletions of that revision.
 */
export class RevisionFeed {
  readonly #options: FeedOptions;
  /** Undefined if the feed shares the stream of other watches. */
  readonly #caller: RpcCaller | undefined;
  readonly #watches: Pick<WatchClient, 'watch' | 'requestProgress'>;
  readonly #asksForFragments: boolean;
  #watcher: Watcher;
  #waiting: Revision[] = [];
  #waitingBytes = 0;
  /** The revision that the next fragment may continue. */
  #open: Revision | undefined;
  /** All events up to this revision have arrived. */
  #received: number;
  /** The revision at which the watch was created last. */
  #start = 0;
  /** A revision that the member can send whole although it has compacted the one before. */
  #wholeStart = 0;
  #release: { readonly header: ResponseHeader; readonly version: Promise<string> } | undefined;
  /** Number of revisions in the earlier fragments of a response. Too high a number proves less. */
  #fragmentRevisions = 0;
  #interruptions = 0;
  /** Set while the backlog is read. */
  #backlogRead: AbortController | undefined;
  /** If the backlog has left the work to the watch: how many revisions that was behind. */
  #toleratedLag = 0;
  #hasNews = false;
  #quietMillis = 0;
  #isEnded = false;
  #failure: unknown;
  #onArrival = (): void => {};
  #onTaken = (): void => {};

  /**
   * The caller must end the feed.
   * @param via with a caller, the feed has a stream of its own, which it needs for progress
   */
  constructor(via: RpcCaller | WatchClient, options: FeedOptions) {
    const onData = (): void => {
      this.#hasNews = true;
    };
    this.#options = options;
    this.#caller = 'watch' in via ? undefined : via;
    this.#asksForFragments =
      options.range === 'every-revision' && ('watch' in via || needFragments.has(via));
    this.#watches =
      'watch' in via
        ? via
        : new WatchClient(via, {
            onData,
            cutter: this.#asksForFragments ? undefined : cutResponse,
          });
    this.#received = options.after - (options.repeatsStart ? 1 : 0);
    this.#watcher = this.#watch(undefined);
    void this.#collect();
  }

  /** Resolves when the server has created the watch, or the feed has ended. */
  get established(): Promise<void> {
    return this.#watcher.established;
  }

  /** How long {@link take} has waited since the server last sent anything new. */
  get quietMillis(): number {
    return this.#quietMillis;
  }

  /** Whether the backlog is being read. It may be silent for long, and has its own time limits. */
  get isReadingBacklog(): boolean {
    return this.#backlogRead !== undefined;
  }

  /**
   * Returns the revisions that have arrived: at least one, and more up to about `bytes`. Returns
   * none if the wait has run out, and undefined after the end.
   * @throws CompactedError, RollbackError, InterruptedError, RpcError; Error if the server refuses
   *   the watch, for which it gives the reason only as text
   */
  async take(
    wait?: { readonly millis: number; readonly clock: Pick<Clock, 'setTimer'> },
    bytes = Number.POSITIVE_INFINITY,
  ): Promise<Revision[] | undefined> {
    if (this.#waiting.length === 0 && !this.#isEnded) {
      await new Promise<void>((resolve) => {
        const timer = wait?.clock.setTimer(wait.millis, resolve);
        this.#onArrival = () => {
          timer?.cancel();
          resolve();
        };
      });
    }
    let [count, taken] = [0, 0];
    for (const revision of this.#waiting) {
      if (count > 0 && taken + revision.bytes > bytes) break;
      count++;
      taken += revision.bytes;
    }
    const isActive = count > 0 || this.#hasNews || this.isReadingBacklog;
    this.#quietMillis = isActive ? 0 : this.#quietMillis + (wait?.millis ?? 0);
    this.#hasNews = false;
    if (count === 0 && this.#failure !== undefined) throw this.#failure;
    if (count === 0 && this.#isEnded) return undefined;
    this.#waitingBytes -= taken;
    this.#onTaken();
    return this.#waiting.splice(0, count);
  }

  /** Yields the results of {@link take}. Leaving the loop ends the feed. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Revision[], void> {
    try {
      for (let taken = await this.take(); taken; taken = await this.take()) yield taken;
    } finally {
      this.end();
    }
  }

  /**
   * Asks the member for progress, if its answer can be trusted. It ignores the request while it has
   * old events to send. Returns how the member shows that it has caught up.
   */
  async requestProgress(): Promise<EndSignal> {
    const signal = endSignalOf(await this.#version());
    if (signal === 'progress') this.#watches.requestProgress(this.#options.requireLeader);
    return signal;
  }

  /** The revisions that have arrived can still be taken. */
  end(): void {
    this.#isEnded = true;
    this.#watcher.cancel();
    this.#backlogRead?.abort();
    this.#onArrival();
    this.#onTaken();
  }

  #watch(earlier: Watcher | undefined): Watcher {
    const { range, after, read, progress, wantsPreviousValues, requireLeader } = this.#options;
    const isExact = range === 'every-revision';
    const start = (): number => {
      this.#start = Math.max(1, after, this.#received, this.#wholeStart);
      return this.#start;
    };
    const onInterrupted = (error: RpcError | undefined, wasCreated: boolean): void => {
      const { maxInterruptions = isExact ? 1 : Number.POSITIVE_INFINITY } = this.#options;
      // The next member may run another release.
      this.#wholeStart = 0;
      if (!wasCreated && !isExact) return;
      if (++this.#interruptions < maxInterruptions) return;
      this.#watcher.fail(new InterruptedError(maxInterruptions, error));
    };
    const options: OwnedWatchOptions = {
      ...(isExact ? EVERY_KEY : range),
      startRevision: start(),
      after: read,
      prevKv: wantsPreviousValues ?? false,
      progressNotify: progress === 'periodic',
      requireLeader: requireLeader ?? isExact,
      fragment: this.#asksForFragments,
      // A new stream would send the fragments of an incomplete revision again.
      separateFragments: isExact,
      maxQueued: MAX_QUEUED,
      owner: { resumeRevision: start, onInterrupted, earlier },
    };
    return this.#watches.watch(options, { signal: this.#options.signal });
  }

  async #collect(): Promise<void> {
    try {
      for (let watcher: Watcher | undefined; watcher !== this.#watcher;) {
        watcher = this.#watcher;
        for await (const update of watcher) {
          if (this.#isEnded) return;
          if (update.error !== undefined) await this.#recoverFrom(update.error);
          else if (await this.#add(update)) {
            await this.#catchUp(update);
            break;
          }
          await this.#waitForRoom();
        }
      }
    } catch (error) {
      this.#failure = error;
    } finally {
      this.end();
    }
  }

  async #waitForRoom(): Promise<void> {
    while (this.#waitingBytes >= MAX_WAITING_BYTES && !this.#isEnded) {
      await new Promise<void>((resolve) => {
        this.#onTaken = resolve;
      });
    }
  }

  /**
   * Ends the watch, reads the backlog up to the revision of an update, and watches again. That update
   * has shown that the cluster continues what came before. The new watch checks, as after a
   * reconnect, that the cluster continues the backlog.
   */
  async #catchUp({ header, events }: WatchUpdate): Promise<void> {
    const { range, backlog, signal } = this.#options;
    if (backlog === undefined || header === undefined) return;
    this.#watcher.cancel();
    const span = { from: this.#received + 1, to: header.revision, current: header.revision };
    const end = (): void => this.end();
    this.#backlogRead = new AbortController();
    const request = { ...span, range: range === 'every-revision' ? EVERY_KEY : range };
    const batches = backlog(request, events, this.#backlogRead.signal);
    signal?.addEventListener('abort', end);
    try {
      let next = await batches.next();
      for (; !next.done && !this.#isEnded && !signal?.aborted; next = await batches.next()) {
        this.#watcher.noteSeen(header, next.value);
        this.#addEvents(next.value);
        this.#passOn(true);
        await this.#waitForRoom();
      }
      const isComplete = next.done && next.value;
      this.#toleratedLag = isComplete ? 0 : span.to - this.#received;
      // For an exact copy, only events move the feed on, so that it notices any that are missing.
      if (isComplete && range !== 'every-revision') this.#received = span.to;
    } finally {
      this.#backlogRead = undefined;
      signal?.removeEventListener('abort', end);
      await batches.return(false);
    }
    if (!this.#isEnded) this.#watcher = this.#watch(this.#watcher);
  }

  /**
   * Watches again if a compaction has removed only what is known. An oversized response counts as an
   * interruption if the next feed can avoid it.
   */
  async #recoverFrom(error: Error): Promise<void> {
    const mayAskForFragments = this.#options.range === 'every-revision' && !this.#asksForFragments;
    if (mayAskForFragments && this.#caller !== undefined && isOversized(error)) {
      needFragments.add(this.#caller);
      throw new InterruptedError(1, error);
    }
    const compacted = error instanceof CompactedError ? error.compactRevision : 0;
    const isKnown = compacted > this.#start && compacted <= this.#received + 1;
    if (!isKnown || this.#options.range === 'every-revision') throw error;
    if (compacted > this.#received) {
      if (!keepsCompactedDeletions(await this.#version())) throw error;
      this.#wholeStart = compacted;
    }
    if (!this.#isEnded) this.#watcher = this.#watch(this.#watcher);
  }

  /** Returns whether the rest should come from the backlog. */
  async #add(update: WatchUpdate): Promise<boolean> {
    const { events } = update;
    // The fragments of a range have whole revisions.
    const isFragment = update.isFragment === true && this.#options.range === 'every-revision';
    const [expected, found] = [this.#options.clusterId, update.header?.clusterId];
    if (expected && found && found !== expected) throw RollbackError.otherCluster(expected, found);
    const isFull = this.#endsFullBatch(update);
    const proven = this.#options.progress === undefined ? 0 : await this.#provenBy(update, isFull);
    this.#addEvents(events);
    if (!isFragment || this.#options.inParts) this.#passOn(!isFragment);
    if (proven > this.#received) {
      this.#open = { revision: proven, events: [], bytes: EVENT_BYTES, isComplete: true };
      this.#passOn(true);
    } else if (events.length === 0) {
      // A member that is cut off from the others reports the same progress for ever.
      this.#hasNews = false;
    }
    return isFull && this.#isFarBehind(update.header?.revision ?? 0);
  }

  #addEvents(events: readonly Event[]): void {
    for (const event of events) {
      const { kv, prevKv } = event;
      if (kv === undefined || kv.modRevision <= this.#received) continue;
      if (kv.modRevision !== this.#open?.revision) this.#passOn(true);
      this.#open ??= this.#begin(kv.modRevision);
      this.#open.events.push(event);
      this.#open.bytes +=
        EVENT_BYTES + kv.key.length + kv.value.length + (prevKv?.value.length ?? 0);
      this.#interruptions = 0;
    }
  }

  /** Whether an update ends a response with as many revisions as etcd sends at a time. */
  #endsFullBatch({ events, isFragment }: WatchUpdate): boolean {
    const revisions =
      this.#fragmentRevisions + new Set(events.map(({ kv }) => kv?.modRevision)).size;
    this.#fragmentRevisions = isFragment ? revisions : 0;
    return !isFragment && revisions >= BATCH_REVISIONS;
  }

  /** A backlog that has left the work to the watch is asked again when the lag has doubled. */
  #isFarBehind(current: number): boolean {
    // The last updates of a watch that has ended are followed by the reason, which must not be lost.
    if (this.#options.backlog === undefined || this.#watcher.isOver) return false;
    const from = this.#received + 1;
    return !isRecent({ from, current }) && current - from > 2 * this.#toleratedLag;
  }

  #begin(revision: number): Revision {
    const { range, after } = this.#options;
    // Every revision has an event, so a gap means that a compaction has removed some.
    if (range === 'every-revision' && revision > Math.max(after, this.#received) + 1) {
      throw new CompactedError(revision);
    }
    return { revision, events: [], bytes: 0, isComplete: false };
  }

  #passOn(isComplete: boolean): void {
    const open = this.#open;
    if (open === undefined) return;
    this.#open = isComplete ? undefined : { ...open, events: [], bytes: 0 };
    if (isComplete) this.#received = open.revision;
    open.isComplete = isComplete;
    this.#waiting.push(open);
    this.#waitingBytes += open.bytes;
    this.#onArrival();
  }

  /** Returns the revision up to which an update proves that the range has no further events. */
  async #provenBy({ events, header, isFragment }: WatchUpdate, isFull: boolean): Promise<number> {
    if (header === undefined || isFragment) return 0;
    if (this.#options.progress === 'periodic') return events.length === 0 ? header.revision : 0;
    // A queued update may come from the member before the last interruption.
    if (header.memberId !== this.#watcher.header?.memberId) return 0;
    const signal = endSignalOf(await this.#version());
    if (events.length === 0) return signal === 'progress' ? header.revision : 0;
    if (signal !== 'short-batch') return 0;
    return isFull ? 0 : header.revision;
  }

  /** Returns the release of the member that serves the watch, or nothing if it is not known. */
  async #version(): Promise<string> {
    const { header } = this.#watcher;
    if (header === undefined || this.#caller === undefined) return '';
    if (this.#release?.header !== header) {
      this.#release = { header, version: this.#askMember(this.#caller, header.memberId) };
    }
    return this.#release.version;
  }

  async #askMember(caller: RpcCaller, memberId: bigint): Promise<string> {
    // Calls go to the endpoints in turn, and members may run different releases.
    for (let left = caller.transport.endpointCount; left > 0; left--) {
      const limit = this.#options.callOptions?.() ?? { timeoutMillis: STATUS_MILLIS };
      try {
        const options = { ...limit, expected: 'any' } as const;
        const { header, version } = await caller.call(SERVICES.maintenance.status, {}, options);
        if (header?.memberId === memberId) return version;
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        // Without a release nothing is trusted, and the watch shows whether the server answers.
        return isEtcdError(error, 'PermissionDenied') ? GUARDED_STATUS_VERSION : '';
      }
    }
    return '';
  }
}

/** Whether the sender or the receiver has refused a message for its size. */
function isOversized(error: Error): error is RpcError {
  return (
    error instanceof RpcError &&
    error.code === GrpcCode.ResourceExhausted &&
    /larger than max|too large/.test(error.message)
  );
}
