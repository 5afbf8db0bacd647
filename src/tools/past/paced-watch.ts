import { pause } from '../../base/platform/time/pause.js';
import { PastEvents } from '../../client/feed/past-events.js';
import type { FeedRange } from '../../client/feed/revision-feed.js';
import { BATCH_REVISIONS } from '../../client/watch-cost.js';
import type { Event } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { PastAccess } from './past-access.js';
import { type Sample, sampleOf } from './read-cost.js';
import { unsharedRange } from './unshared-range.js';

/** A watch begins with a revision that is known already, which may take one place in the batch. */
const NEW_REVISIONS = BATCH_REVISIONS - 1;
/** Limits of one round, which is kept in memory. */
const MAX_WATCHES = 16;
const MAX_ROUND_BYTES = 64 * 1024 * 1024;
/** If a window's changes are an estimate, it is this much narrower, so that one batch has them. */
const WINDOW_FILL = 0.9;
/** etcd looks for watches with old events at this interval. */
const SYNC_MILLIS = 100;
/** After a scan, etcd is left alone for this many times its duration, but not beyond the limit. */
const REST_FACTOR = 9;
const MAX_REST_MILLIS = 30_000;

/** All events of a range in some revisions. */
export interface Round extends Sample {
  readonly batches: readonly Event[][];
  /** The last of these revisions. */
  readonly to: number;
}

/** What one watch has read, and how long it waited for the first events. */
interface Window {
  readonly batches: Event[][];
  readonly to: number;
  readonly waitedMillis: number;
}

/**
 * Reads old events so that writes go on. Each watch is ended after one batch, because etcd would scan
 * for the next one at once. One scan serves all watches that wait for it, so a *round* has several,
 * for consecutive windows of revisions. Between two rounds etcd has time for writes.
 */
export class PacedWatch {
  readonly #access: PastAccess;
  /** The monotonic time before which no round begins. */
  #restsUntil = 0;

  constructor(access: PastAccess) {
    this.#access = access;
  }

  /**
   * Reads the next events from `from` on, at most up to `to`.
   * @param last the round before, by which the windows are chosen. Without it there is only one.
   */
  async round(range: FeedRange, from: number, to: number, last: Round | undefined): Promise<Round> {
    const { clock, signal = new AbortController().signal } = this.#access;
    const restMillis = this.#restsUntil - clock.monotonicMillis();
    if (restMillis > 0) await pause(restMillis, { clock, signal });
    signal.throwIfAborted();
    // Behind a proxy, several watches of a range that they share would lose events.
    const planned = windowsOf(from, to, unsharedRange(range) && last);
    const results = await Promise.allSettled(
      planned.map((each) => this.#read(unsharedRange(range) ?? range, each)),
    );
    const windows: Window[] = [];
    for (const [at, result] of results.entries()) {
      if (result.status === 'rejected' && at === 0) throw result.reason;
      // The next round reads again what follows a window that has failed or had too many changes.
      if (result.status === 'rejected') break;
      windows.push(result.value);
      if (result.value.to !== planned[at]?.to) break;
    }
    const scanMillis = Math.max(...windows.map(({ waitedMillis }) => waitedMillis)) - SYNC_MILLIS;
    this.#restsUntil =
      clock.monotonicMillis() + Math.min(MAX_REST_MILLIS, REST_FACTOR * scanMillis);
    const batches = windows.flatMap((window) => window.batches);
    const end = (windows.at(-1) as Window).to;
    return { ...sampleOf(batches.flat(), end - from + 1), batches, to: end };
  }

  async #read(range: FeedRange, { from, to }: { from: number; to: number }): Promise<Window> {
    const { clock } = this.#access;
    const started = clock.monotonicMillis();
    const batches: Event[][] = [];
    let [revisions, waitedMillis] = [0, 0];
    for await (const events of new PastEvents(this.#access, range, from, to)) {
      if (batches.push(events) === 1) waitedMillis = clock.monotonicMillis() - started;
      revisions += new Set(events.map(({ kv }) => kv?.modRevision)).size;
      if (revisions >= NEW_REVISIONS)
        return { batches, waitedMillis, to: events.at(-1)?.kv?.modRevision ?? to };
    }
    return { batches, to, waitedMillis: waitedMillis || clock.monotonicMillis() - started };
  }
}

/** Divides the next revisions into windows that should each fill one batch. */
function windowsOf(from: number, to: number, last: Sample | undefined) {
  if (last === undefined || last.changedRevisions === 0) return [{ from, to }];
  const share = last.changedRevisions / last.revisions;
  const width = share === 1 ? NEW_REVISIONS : Math.floor((WINDOW_FILL * NEW_REVISIONS) / share);
  const batchBytes = (BATCH_REVISIONS * last.bytes) / last.changedRevisions;
  const fitting = Math.max(1, Math.floor(MAX_ROUND_BYTES / batchBytes));
  const length = Math.min(MAX_WATCHES, fitting, Math.ceil((to - from + 1) / width));
  return Array.from({ length }, (_, at) => ({
    from: from + at * width,
    to: Math.min(to, from + (at + 1) * width - 1),
  }));
}
