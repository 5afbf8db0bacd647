import { keyText } from '../../../../base/bytes.js';
import { errorMessage } from '../../../../base/errors.js';
import type { Clock } from '../../../../base/platform/time/clock.js';
import { CallContext } from '../../../../client/call-context.js';
import { errorFromReason, RollbackError } from '../../../../client/errors.js';
import type { Watcher, WatchUpdate } from '../../../../client/watcher.js';
import { grpcErrorText, isEtcdError, RpcError } from '../../../../protocol/proto/errors.js';
import type { ResponseHeader } from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { ServerMetrics } from '../../../metrics/server-metrics.js';
import type { Namespace, WireRange } from '../../cluster/namespace.js';
import type { Identity } from '../../cluster/upstream.js';
import { ProgressRequests, type ProgressSource } from './progress-requests.js';
import { SharedUpdate } from './shared-update.js';

/** Why a watch has ended. */
export interface WatchEnd {
  readonly reason: string;
  /** Set if the watch needs a revision that was compacted. */
  readonly compactRevision: number;
  readonly header: ResponseHeader | undefined;
  /**
   * `no leader`: the member has lost its leader. `identity`: the cluster does not accept the token.
   * `rollback`: the cluster no longer has the history that the watch has delivered.
   */
  readonly cause: 'no leader' | 'identity' | 'rollback' | 'other';
}

/** A watcher that a client has created on the proxy. */
export interface Subscriber {
  readonly range: WireRange;
  readonly identity: Identity;
  readonly requireLeader: boolean;
  /** The first revision that the watcher has not received yet; 0: the watcher starts now. */
  readonly nextRevision: number;
  /** Whether {@link created} was called. */
  readonly isCreated: boolean;
  /**
   * Called when the cluster has created the watch for this watcher, and again whenever that watch
   * is recreated.
   */
  created(header: ResponseHeader | undefined): void;
  take(update: SharedUpdate): void;
  /**
   * Called when the watcher has received all events up to the revision of the update.
   * @param isAnswer whether the update answers {@link SharedWatches.requestProgress}
   */
  progressed(update: SharedUpdate, isAnswer: boolean): void;
  /** Called when the cluster has refused or ended the watch of this watcher. */
  ended(end: WatchEnd): void;
}

/**
 * The watches that the proxy has open on the cluster. Every client's watcher first gets a watch of
 * its own, so that the cluster checks the permission and the start revision. The watcher then moves
 * to another watch of the same range, as soon as such a watch will deliver all events that the
 * watcher still needs.
 */
export class SharedWatches {
  readonly namespace: Namespace;
  readonly metrics: ServerMetrics['grpcProxy'];
  readonly progress: ProgressRequests<Subscriber>;
  /** The watches, grouped by their range and by whether they require a leader. */
  readonly #ranges = new Map<string, Set<SharedWatch>>();
  readonly #watches = new Map<Subscriber, SharedWatch>();

  constructor(namespace: Namespace, metrics: ServerMetrics['grpcProxy'], clock: Clock) {
    this.namespace = namespace;
    this.metrics = metrics;
    this.progress = new ProgressRequests(clock, (subscriber) =>
      subscriber.isCreated ? this.#watches.get(subscriber)?.progressSource : undefined,
    );
  }

  requestProgress(subscriber: Subscriber): void {
    this.progress.add(subscriber);
  }

  add(subscriber: Subscriber): void {
    const { range, requireLeader } = subscriber;
    const id = [
      String(requireLeader),
      range.key.length,
      keyText(range.key),
      keyText(range.rangeEnd),
    ];
    const name = id.join(' ');
    const siblings = this.#ranges.get(name) ?? new Set();
    this.#ranges.set(name, siblings);
    const watch = new SharedWatch(this, subscriber, siblings, () => {
      siblings.delete(watch);
      if (siblings.size === 0 && this.#ranges.get(name) === siblings) this.#ranges.delete(name);
    });
    siblings.add(watch);
    this.#watches.set(subscriber, watch);
    void watch.run();
  }

  remove(subscriber: Subscriber): void {
    const watch = this.#watches.get(subscriber);
    this.#watches.delete(subscriber);
    this.progress.remove(subscriber);
    watch?.remove(subscriber);
  }

  moved(subscriber: Subscriber, watch: SharedWatch): void {
    this.#watches.set(subscriber, watch);
  }
}

/** One watch on the cluster and the client watchers that use it. */
class SharedWatch {
  readonly #all: SharedWatches;
  /** The watcher for which the watch was created. */
  readonly #founder: Subscriber;
  readonly #siblings: ReadonlySet<SharedWatch>;
  readonly #onOver: () => void;
  readonly #subscribers = new Set<Subscriber>();
  #watcher: Watcher | undefined;
  #isOver = false;
  /** All events before this revision were delivered. */
  #position = 0;
  /** Whether the watch has caught up with the history and now delivers only new events. */
  #isCurrent = false;

  constructor(
    all: SharedWatches,
    founder: Subscriber,
    siblings: ReadonlySet<SharedWatch>,
    onOver: () => void,
  ) {
    this.#all = all;
    this.#founder = founder;
    this.#siblings = siblings;
    this.#onOver = onOver;
    this.#subscribers.add(founder);
  }

  get progressSource(): ProgressSource {
    const { identity, requireLeader } = this.#founder;
    return requireLeader ? identity.progress.withLeader : identity.progress.plain;
  }

  /** Creates the watch and delivers its updates until it ends. Never rejects. */
  async run(): Promise<void> {
    const { identity, isCreated, nextRevision } = this.#founder;
    try {
      if (!isCreated) await connected(identity);
      if (this.#isOver) return;
      let watcher = await this.#open(nextRevision);
      const startsLater = (): boolean => nextRevision > (watcher.header?.revision ?? nextRevision);
      if (startsLater() && !watcher.isOver) {
        // A watch that starts in the future keeps the cluster from reporting progress to all watches
        // of its stream. So start now; the watchers skip the events that they do not want.
        watcher = await this.#open(0);
        if (!startsLater() && !watcher.isOver) watcher = await this.#open(nextRevision);
      }
      if (watcher.header !== undefined) this.#created(watcher.header);
      for await (const update of watcher) {
        if (this.#isOver) return;
        if (update.canceled) {
          this.#end(endOf(update));
          return;
        }
        this.#deliver(update);
      }
      this.#end({ ...NO_END, reason: 'the connection to the cluster was closed' });
    } catch (error) {
      this.#end({ ...NO_END, reason: reasonOf(error) });
    }
  }

  remove(subscriber: Subscriber): void {
    if (!this.#subscribers.delete(subscriber)) return;
    if (this.#subscribers.size === 0) this.#stop();
    else this.#all.metrics.watchersCoalescing.dec();
  }

  /** Creates the watch on the cluster, in place of the previous one. */
  async #open(startRevision: number): Promise<Watcher> {
    const { identity, range, requireLeader } = this.#founder;
    const previous = this.#watcher;
    const watcher = identity.watch.watch({
      ...this.#all.namespace.addToRange(range),
      startRevision,
      requireLeader,
      prevKv: true,
      progressNotify: true,
      fragment: true,
    });
    this.#watcher = watcher;
    previous?.cancel();
    await watcher.established;
    return watcher;
  }

  #created(header: ResponseHeader): void {
    if (this.#isOver) return;
    const { nextRevision } = this.#founder;
    this.#founder.created(header);
    this.#isCurrent = nextRevision === 0 || nextRevision > header.revision;
    this.#position = this.#isCurrent ? header.revision + 1 : nextRevision;
    this.#joinSibling();
  }

  #deliver(received: WatchUpdate): void {
    const update = new SharedUpdate(received, this.#all.namespace);
    if (update.isProgress) {
      this.#position = Math.max(this.#position, update.revision + 1);
      this.#isCurrent = true;
    } else {
      this.#position = update.lastRevision + 1;
      // Even for past events, the header contains the newest revision. So the watch has caught up
      // when its last event has that revision.
      this.#isCurrent ||= update.lastRevision === update.revision;
    }
    for (const subscriber of this.#subscribers) {
      if (!update.isProgress) subscriber.take(update);
      else if (update.revision >= subscriber.nextRevision - 1) {
        subscriber.progressed(update, this.#all.progress.settle(subscriber));
      }
    }
    if (!update.isProgress && this.#subscribers.size > 1) {
      this.#all.metrics.eventsCoalescing.inc(this.#subscribers.size - 1);
    }
    this.#joinSibling();
  }

  /**
   * Moves the watchers to another watch of the same range, if such a watch will deliver all events
   * that they need. The watchers skip events that they have already received.
   */
  #joinSibling(): void {
    if (this.#isOver) return;
    for (const other of this.#siblings) {
      const fits = other !== this && other.#isCurrent && other.#position <= this.#position;
      if (!fits || other.#subscribers.size < this.#subscribers.size) continue;
      for (const subscriber of this.#subscribers) {
        other.#subscribers.add(subscriber);
        this.#all.moved(subscriber, other);
      }
      this.#subscribers.clear();
      this.#all.metrics.watchersCoalescing.inc();
      this.#stop();
      return;
    }
  }

  /**
   * Reports the end to the watchers. If its reason, such as a compaction, may concern only the
   * watcher that created the watch, each of the others gets a new watch of its own. Not so after a
   * refused token: the cluster may have been restored meanwhile, and a new watch would hide that.
   */
  #end(end: WatchEnd): void {
    if (this.#isOver) return;
    const subscribers = [...this.#subscribers];
    this.#all.metrics.watchersCoalescing.dec(subscribers.length - 1);
    this.#subscribers.clear();
    this.#stop();
    const ended = subscribers.filter((one) => end.cause !== 'other' || one === this.#founder);
    for (const subscriber of subscribers) {
      if (end.cause === 'other' && subscriber !== this.#founder) this.#all.add(subscriber);
    }
    for (const subscriber of ended) {
      this.#all.remove(subscriber);
      subscriber.ended(end);
    }
  }

  #stop(): void {
    this.#isOver = true;
    this.#watcher?.cancel();
    this.#onOver();
  }
}

/** Before 3.5, etcd answers `PermissionDenied` to a watch whose token it does not know. */
const IDENTITY_ERRORS = [
  'InvalidAuthToken',
  'AuthOldRevision',
  'UserEmpty',
  'PermissionDenied',
] as const;

const NO_END: Omit<WatchEnd, 'reason'> = {
  compactRevision: 0,
  header: undefined,
  cause: 'other',
};

/**
 * Resolves when the cluster can be reached. Without this check, a watch would wait forever for an
 * unreachable cluster.
 * @throws RpcError
 */
async function connected({ caller }: Identity): Promise<void> {
  const context = new CallContext(caller.clock, {});
  try {
    await caller.transport.ready(context);
  } finally {
    context.dispose();
  }
}

function endOf({ error, cancelReason, compactRevision, header }: WatchUpdate): WatchEnd {
  return {
    reason: cancelReason !== '' ? cancelReason : reasonOf(error),
    compactRevision,
    header,
    cause: causeOf(error),
  };
}

function causeOf(error: Error | undefined): WatchEnd['cause'] {
  if (isEtcdError(error, 'NoLeader')) return 'no leader';
  if (error instanceof RollbackError) return 'rollback';
  // A refusal to create a watch has only a text.
  const refusal = errorFromReason(error?.message ?? '');
  return IDENTITY_ERRORS.some((name) => isEtcdError(refusal, name)) ? 'identity' : 'other';
}

function reasonOf(error: unknown): string {
  if (error instanceof RollbackError) return error.message;
  return error instanceof RpcError ? grpcErrorText(error) : errorMessage(error);
}
