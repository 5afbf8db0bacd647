import type { Clock } from '../../../../base/platform/time/clock.js';

/** Minimum time between two rounds of progress requests to the cluster. */
const ROUND_MILLIS = 50;
/** Number of rounds after which a request is dropped, as a member drops one that it cannot answer. */
const MAX_ROUNDS = 100;

/** A stream to the cluster on which progress can be requested. */
export interface ProgressSource {
  requestProgress(): void;
}

interface Request {
  /** Whether the cluster was asked after the client had asked. */
  isSent: boolean;
  /** Whether the client has asked again since then. */
  isRepeated: boolean;
  rounds: number;
}

/**
 * The watchers whose clients wait for progress. The cluster is asked in rounds, once for all of
 * them, and again until it answers: it stays silent while any watch of the stream is behind, and
 * that watch may be another client's.
 */
export class ProgressRequests<Watcher> {
  readonly #clock: Pick<Clock, 'setTimer' | 'defer'>;
  readonly #sourceOf: (watcher: Watcher) => ProgressSource | undefined;
  readonly #requests = new Map<Watcher, Request>();
  #isRunning = false;

  /** @param sourceOf returns undefined while the cluster has not created the watch */
  constructor(
    clock: Pick<Clock, 'setTimer' | 'defer'>,
    sourceOf: (watcher: Watcher) => ProgressSource | undefined,
  ) {
    this.#clock = clock;
    this.#sourceOf = sourceOf;
  }

  add(watcher: Watcher): void {
    const known = this.#requests.get(watcher);
    const isSent = known?.isSent ?? false;
    this.#requests.set(watcher, { isSent, isRepeated: isSent, rounds: 0 });
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#clock.defer(() => this.#round());
  }

  remove(watcher: Watcher): void {
    this.#requests.delete(watcher);
  }

  /** Handles a progress report for a watcher. Returns whether it answers a request. */
  settle(watcher: Watcher): boolean {
    const request = this.#requests.get(watcher);
    if (request?.isSent !== true) return false;
    this.#requests.delete(watcher);
    if (request.isRepeated) this.add(watcher);
    return true;
  }

  #round(): void {
    this.#isRunning = this.#requests.size > 0;
    if (!this.#isRunning) return;
    const sources = new Set<ProgressSource>();
    for (const [watcher, request] of this.#requests) {
      if (++request.rounds > MAX_ROUNDS) this.#requests.delete(watcher);
      const source = this.#sourceOf(watcher);
      if (source === undefined) continue;
      request.isSent = true;
      sources.add(source);
    }
    for (const source of sources) source.requestProgress();
    this.#clock.setTimer(ROUND_MILLIS, () => this.#round());
  }
}
