import type { Timer } from '../base/platform/time/clock.js';
import { pause } from '../base/platform/time/pause.js';
import { GrpcCode, isEtcdError, RpcError } from '../protocol/proto/errors.js';
import type { WatchRequest, WatchResponse } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { RpcCaller, StreamCall } from './caller.js';
import { MAX_REFUSALS } from './credentials.js';
import { errorFromReason, RollbackError } from './errors.js';
import { isHaltError } from './halt.js';
import type { CallListener } from './transport/transport.js';
import { type HistoryCheck, type WatchBounds, Watcher, type WatchOptions } from './watcher.js';

type PartListener = Pick<CallListener, 'onData' | 'cutter'>;

/** Time limit of a read. The next attempt may go to another member. */
const READ_MILLIS = 15_000;
const RETRY_MILLIS = 500;

const REOPEN_MIN_MILLIS = 1;
const REOPEN_FACTOR = 1.25;
const REOPEN_MAX_MILLIS = 100;

/**
 * Watches keys with etcdserverpb.Watch. Watches that require a leader share one stream, and all
 * others share a second one.
 */
export class WatchClient {
  readonly #caller: RpcCaller;
  readonly #streams = new Map<boolean, WatchStream>();
  readonly #parts: PartListener;
  #closed = false;

  /** @param parts sees bytes when they arrive, even if they do not complete a response */
  constructor(caller: RpcCaller, parts: PartListener = {}) {
    this.#caller = caller;
    this.#parts = parts;
  }

  /** Watches a key or a range until the caller stops iterating or `bounds.signal` is aborted. */
  watch(options: WatchOptions, bounds: WatchBounds = {}): Watcher {
    this.#caller.inspector?.watch(options);
    const stream = this.#stream(options.requireLeader === true);
    return stream.add(options, bounds);
  }

  /**
   * Requests the progress of the watches on one stream. Each watch gets an update without events.
   * The server does not answer while one of the watches is behind.
   */
  requestProgress(requireLeader = false): void {
    this.#stream(requireLeader).requestProgress();
  }

  close(): void {
    this.#closed = true;
    for (const stream of this.#streams.values()) {
      stream.close();
    }
  }

  #stream(requireLeader: boolean): WatchStream {
    let stream = this.#streams.get(requireLeader);
    if (stream === undefined) {
      stream = new WatchStream(this.#caller, requireLeader, this.#parts);
      this.#streams.set(requireLeader, stream);
      if (this.#closed) {
        stream.close();
      }
    }
    return stream;
  }
}

/** A Watch stream. It is reopened after every temporary failure. */
class WatchStream {
  readonly #caller: RpcCaller;
  readonly #requireLeader: boolean;
  readonly #parts: PartListener;
  readonly #active = new Map<bigint, Watcher>();
  /**
   * Watches that the server has not created yet. If the stream is open, the create request for the
   * first watch in this list has already been sent.
   */
  #pending: Watcher[] = [];
  #createUnderWay = false;
  #call: StreamCall<WatchRequest> | undefined;
  #opening = false;
  #progressWanted = false;
  #fullWatchers = 0;
  #reopenMillis = REOPEN_MIN_MILLIS;
  #reopenTimer: Timer | undefined;
  /** Number of times in a row that the server has rejected our identity. */
  #refusals = 0;
  #closed = false;

  constructor(caller: RpcCaller, requireLeader: boolean, parts: PartListener) {
    this.#caller = caller;
    this.#parts = parts;
    this.#requireLeader = requireLeader;
  }

  add(options: WatchOptions, bounds: WatchBounds): Watcher {
    const hooks = {
      onFull: () => this.#onFull(),
      onDrained: () => this.#onDrained(),
      onAbandoned: (abandoned: Watcher) => this.#remove(abandoned),
      checkHistory: (check: HistoryCheck) => checkHistory(this.#caller, check),
    };
    const watcher = new Watcher(options, hooks, bounds);
    if (this.#closed) watcher.finish();
    if (watcher.isOver) return watcher;
    this.#pending.push(watcher);
    this.#open();
    this.#createNext();
    return watcher;
  }

  requestProgress(): void {
    this.#progressWanted = true;
    this.#sendProgressRequest();
  }

  /**
   * Sends the progress request once all watchers are created: etcd may report progress before it
   * reports that a watcher was created, and that watcher would miss the progress report.
   */
  #sendProgressRequest(): void {
    if (this.#call === undefined || !this.#progressWanted || this.#pending.length > 0) return;
    this.#progressWanted = false;
    this.#call.send({ requestUnion: { $case: 'progressRequest', value: {} } });
  }

  close(): void {
    this.#closed = true;
    this.#endAll((watcher) => watcher.finish());
    this.#release();
  }

  #open(): void {
    if (this.#call !== undefined || this.#opening || this.#reopenTimer !== undefined) return;
    this.#opening = true;
    const listener = {
      ...this.#parts,
      onMessage: (response: WatchResponse) => this.#onMessage(response),
      onClose: (error: RpcError | undefined) => this.#onBroken(error),
    };
    const options = { requireLeader: this.#requireLeader };
    this.#caller.bidiStream(SERVICES.watch.watch, options, listener).then(
      (call) => this.#onOpened(call),
      (error: unknown) =>
        this.#onBroken(
          error instanceof RpcError ? error : new RpcError(GrpcCode.Unknown, String(error)),
        ),
    );
  }

  #onOpened(call: StreamCall<WatchRequest>): void {
    this.#opening = false;
    this.#call = call;
    if (this.#closed || this.#isIdle()) {
      this.#release();
      return;
    }
    if (this.#fullWatchers > 0) {
      call.pause();
    }
    this.#createNext();
    this.#sendProgressRequest();
  }

  /** Sends one request at a time, because a rejection does not say which watch it concerns. */
  #createNext(): void {
    const [watcher] = this.#pending;
    if (this.#call === undefined || this.#createUnderWay || watcher === undefined) return;
    this.#createUnderWay = true;
    this.#call.send({ requestUnion: { $case: 'createRequest', value: watcher.createRequest() } });
  }

  #onMessage(response: WatchResponse): void {
    this.#reopenMillis = REOPEN_MIN_MILLIS;
    if (response.created) {
      this.#onCreated(response);
    } else if (response.watchId === PROGRESS_FOR_ALL) {
      for (const watcher of this.#active.values()) {
        watcher.take(response);
      }
    } else {
      this.#onUpdate(response);
    }
  }

  #onCreated(response: WatchResponse): void {
    if (response.canceled && this.#mayPassAgain(errorFromReason(response.cancelReason))) {
      this.#call?.cancel();
      this.#resume();
      return;
    }
    const watcher = this.#pending.shift();
    this.#createUnderWay = false;
    if (watcher === undefined) return;
    if (response.canceled) {
      watcher.reject(response);
    } else if (watcher.isOver) {
      this.#cancelOnServer(response.watchId);
    } else {
      this.#refusals = 0;
      this.#active.set(response.watchId, watcher);
      watcher.accept(response);
    }
    this.#createNext();
    this.#releaseIfIdle();
    this.#sendProgressRequest();
  }

  #onUpdate(response: WatchResponse): void {
    const watcher = this.#active.get(response.watchId);
    if (watcher === undefined) return;
    watcher.take(response);
    if (response.canceled) {
      this.#active.delete(response.watchId);
      if (response.compactRevision !== 0) {
        // The server keeps the watch id registered until the client also cancels the watch. Until
        // then, the server reports no progress on this stream.
        this.#cancelOnServer(response.watchId);
      }
      this.#releaseIfIdle();
    }
  }

  #remove(watcher: Watcher): void {
    const { id } = watcher;
    if (id !== undefined && this.#active.get(id) === watcher) {
      this.#active.delete(id);
      this.#cancelOnServer(id);
    }
    // Keep a watch whose creation was already requested, so that the server's answer can be matched
    // to the watch.
    this.#pending = this.#pending.filter(
      (candidate, index) => candidate !== watcher || (index === 0 && this.#createUnderWay),
    );
    this.#releaseIfIdle();
  }

  #cancelOnServer(watchId: bigint): void {
    this.#call?.send({ requestUnion: { $case: 'cancelRequest', value: { watchId } } });
  }

  #onBroken(error: RpcError | undefined): void {
    const halts =
      error !== undefined &&
      (isHaltError(error) || isEtcdError(error, 'NoLeader')) &&
      !this.#mayPassAgain(error);
    if (halts && !this.#closed) {
      this.#leaveStream();
      this.#endAll((watcher) => watcher.fail(error));
    } else {
      for (const { owner } of this.#active.values()) owner?.onInterrupted(error, true);
      for (const { owner } of this.#pending) owner?.onInterrupted(error, false);
      this.#resume();
    }
  }

  /**
   * Returns whether to reopen the stream after an error. A stream keeps the token that it was
   * opened with, even after the token expires, whereas a new stream logs in again.
   */
  #mayPassAgain(error: RpcError): boolean {
    const passesAgain = this.#caller.mayPassAgain(error, this.#call?.token);
    return passesAgain && ++this.#refusals < MAX_REFUSALS;
  }

  /** Creates the watches again on a new stream, after a pause. */
  #resume(): void {
    for (const watcher of this.#active.values()) watcher.interrupt();
    this.#pending = [...this.#active.values(), ...this.#pending];
    this.#active.clear();
    this.#leaveStream();
    if (this.#closed || this.#isIdle()) return;
    this.#reopenLater();
  }

  #leaveStream(): void {
    this.#opening = false;
    this.#call = undefined;
    this.#createUnderWay = false;
    this.#pending = this.#pending.filter((watcher) => !watcher.isOver);
  }

  #reopenLater(): void {
    const pause = this.#reopenMillis;
    this.#reopenMillis = Math.min(pause * REOPEN_FACTOR, REOPEN_MAX_MILLIS);
    this.#reopenTimer = this.#caller.clock.setTimer(pause, () => {
      this.#reopenTimer = undefined;
      this.#open();
    });
  }

  #endAll(end: (watcher: Watcher) => void): void {
    const watchers = [...this.#active.values(), ...this.#pending];
    this.#active.clear();
    this.#pending = [];
    for (const watcher of watchers) {
      if (!watcher.isOver) {
        end(watcher);
      }
    }
  }

  #isIdle(): boolean {
    return this.#active.size === 0 && this.#pending.length === 0;
  }

  #releaseIfIdle(): void {
    if (this.#isIdle()) {
      this.#release();
    }
  }

  #release(): void {
    this.#reopenTimer?.cancel();
    this.#reopenTimer = undefined;
    this.#call?.cancel();
    this.#call = undefined;
    this.#createUnderWay = false;
  }

  #onFull(): void {
    this.#fullWatchers++;
    this.#call?.pause();
  }

  #onDrained(): void {
    this.#fullWatchers--;
    if (this.#fullWatchers === 0) {
      this.#call?.resume();
    }
  }
}

/** Watch id of a progress response that concerns all watches of the stream. */
const PROGRESS_FOR_ALL = -1n;

/**
 * Checks that a cluster continues the history that a watch has seen. Like the watch itself, the
 * check waits for an unavailable cluster until it is aborted.
 * @throws RollbackError; RpcError if there is a doubt and the cluster refuses to resolve it
 */
async function checkHistory(
  caller: RpcCaller,
  { seen, header, isReconnect, signal }: HistoryCheck,
): Promise<void> {
  const options = { signal, timeoutMillis: READ_MILLIS, expected: 'any' } as const;
  while (!signal.aborted) {
    try {
      return await seen.check(header, isReconnect, caller, options);
    } catch (error) {
      if (error instanceof RollbackError || !(error instanceof RpcError)) throw error;
      if (isHaltError(error) && error.code !== GrpcCode.DeadlineExceeded) {
        // A server that refuses these reads may still serve the watch.
        if (seen.isDoubtful(header)) throw error;
        return;
      }
    }
    await pause(RETRY_MILLIS, { clock: caller.clock, signal });
  }
}
