import type { WatchClient } from '../client/watch-client.js';
import type { WatchUpdate } from '../client/watcher.js';
import type { Clock, Timer } from '../platform/clock.js';

/**
 * Interval at which progress is requested. A server does not answer such a request as long as it
 * has old events to send.
 */
const PROGRESS_MILLIS = 100;
/**
 * Some servers report progress before they have sent all old events. With such a server, the watch
 * counts as caught up once no event has arrived for this long. These servers look for old events
 * every 100 ms.
 */
const QUIET_MILLIS = 500;
/** `onSilent` is called after this long without any update. Some proxies report no progress. */
const SILENT_MILLIS = 5_000;

/**
 * For each minor version of etcd 3, the first patch release that does not report progress too
 * early.
 */
const FIXED_IN: ReadonlyMap<number, number> = new Map([
  [4, 25],
  [5, 8],
]);

/**
 * Returns whether a server reports the progress of a watch only after it has sent all old events.
 * Releases before 3.4.25 and 3.5.8 report progress immediately.
 */
export function reportsProgressInOrder(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split(/[.-]/).map(Number);
  if (major !== 3) return major > 3;
  return minor > 5 || patch >= (FIXED_IN.get(minor) ?? Number.POSITIVE_INFINITY);
}

export interface WatchEndOptions {
  readonly watches: Pick<WatchClient, 'requestProgress'>;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setPeriodic'>;
  /** The last revision wanted. */
  readonly revision: number;
  /** See {@link reportsProgressInOrder}. */
  readonly isOrdered: boolean;
  /** Called when the server has sent nothing for a while, although events may still be missing. */
  readonly onSilent: () => void;
}

/** Detects when a watch that started in the past has delivered all events up to a revision. */
export class WatchEnd {
  readonly #options: WatchEndOptions;
  readonly #timer: Timer;
  #lastUpdate: number;
  #lastEvent: number;

  constructor(options: WatchEndOptions) {
    const { clock } = options;
    this.#options = options;
    this.#lastUpdate = clock.monotonicMillis();
    this.#lastEvent = this.#lastUpdate;
    this.#timer = clock.setPeriodic(PROGRESS_MILLIS, () => this.#ask());
    options.watches.requestProgress();
  }

  /** Returns whether all events up to the revision have arrived, counting this update. */
  isReached({ events, header }: Pick<WatchUpdate, 'events' | 'header'>): boolean {
    const { clock, revision, isOrdered } = this.#options;
    const now = clock.monotonicMillis();
    this.#lastUpdate = now;
    const last = events.at(-1)?.kv;
    if (last !== undefined) {
      this.#lastEvent = now;
      // All events of a revision arrive in one update.
      return last.modRevision >= revision;
    }
    const isCurrent = (header?.revision ?? 0) >= revision;
    return isCurrent && (isOrdered || now - this.#lastEvent >= QUIET_MILLIS);
  }

  close(): void {
    this.#timer.cancel();
  }

  #ask(): void {
    const { clock, watches, onSilent } = this.#options;
    if (clock.monotonicMillis() - this.#lastUpdate >= SILENT_MILLIS) onSilent();
    else watches.requestProgress();
  }
}
