import { EMPTY_BYTES } from '../../base/bytes.js';
import { FROM_KEY_END } from '../../base/key-range.js';
import { durationText } from '../../base/period.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { Pending } from '../../base/platform/time/pending.js';
import { GrpcCode, isEtcdError } from '../../protocol/proto/errors.js';
import type { Event } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { CallOptions } from '../caller.js';
import type { Client } from '../client.js';
import {
  CallError,
  CompactedError,
  canceledError,
  diagnosesOf,
  errorFromReason,
  errorText,
} from '../errors.js';
import { type SearchResult, searchChange } from './change-search.js';
import type { EndSignal } from './releases.js';
import {
  EVERY_KEY,
  type FeedOptions,
  type FeedRange,
  type Revision,
  RevisionFeed,
} from './revision-feed.js';

/** The read fails if it is interrupted this often without an event in between. */
const MAX_INTERRUPTIONS = 5;
/** The server looks for old events at this interval. */
const POLL_MILLIS = 100;
/**
 * After this much silence, reads find out whether more events are due. The times only choose when to
 * spend these reads; silence itself proves nothing.
 */
const SEARCH_AFTER_MILLIS: Readonly<Record<EndSignal, number>> = {
  progress: 1_000,
  'short-batch': 300,
  none: 300,
};

export interface PastEventsOptions {
  readonly client: Pick<Client, 'caller'>;
  readonly clock: Pick<Clock, 'setTimer'>;
  /** Returns the options of a call that starts now. */
  readonly callOptions: () => CallOptions;
  /** How long the server may send nothing while an event is due. */
  readonly silenceMillis: number;
}

/** It is not certain that all changes that were asked for have arrived. */
class IncompleteHistoryError extends CallError {
  constructor(message: string, cause: CallError) {
    super(cause.code, message, { contextEnded: true, diagnoses: diagnosesOf(cause) });
    this.name = 'IncompleteHistoryError';
    this.cause = cause;
  }
}

/**
 * Reads a feed up to a revision. The iteration ends only when a revision proves that no event is
 * missing:
 *
 * - that of an event, or of a response that shows that the watch has caught up (`releases.ts`);
 * - that of a search which shows that the range has not changed since (`change-search.ts`). This is
 *   for old releases and proxies, which cannot say that there are no more events;
 * - if that search would cost too much, that of an event on any key: every revision has one.
 */
export class PastEvents {
  readonly #options: PastEventsOptions;
  readonly #range: FeedRange;
  readonly #revision: number;
  /** All events up to this revision have been yielded. */
  #proven: number;

  constructor(options: PastEventsOptions, range: FeedRange, from: number, to: number) {
    this.#options = options;
    this.#range = range;
    this.#revision = to;
    // Revision 1 is the empty store.
    this.#proven = Math.max(1, from - 1);
  }

  /** @throws IncompleteHistoryError; RpcError if the server refuses or the history is gone */
  async *[Symbol.asyncIterator](): AsyncGenerator<Event[]> {
    try {
      yield* this.#ofRange();
      yield* this.#ofAllKeys();
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      const known = `the changes after revision ${this.#proven} may be incomplete`;
      throw new IncompleteHistoryError(`${known}: ${error.message}`, error);
    }
  }

  /** Watches the range. Returns early if the end cannot be proved in this way. */
  async *#ofRange(): AsyncGenerator<Event[]> {
    if (this.#proven >= this.#revision) return;
    const feed = feedOf(this.#options, {
      range: this.#range,
      after: this.#proven,
      progress: 'requested',
    });
    const abort = new AbortController();
    let search: Pending<SearchResult> | undefined;
    /** The watch is known to get at least this far, so no search is needed before. */
    let owed = 0;
    try {
      while (this.#proven < this.#revision) {
        const signal = await feed.requestProgress();
        const revisions = await poll(feed, this.#options);
        yield* this.#wanted(revisions);
        if (revisions.length > 0) continue;
        if (search === undefined) {
          requireActivity(feed, this.#options);
          if (this.#proven < owed || feed.quietMillis < SEARCH_AFTER_MILLIS[signal]) continue;
          search = new Pending(this.#search(abort.signal));
        }
        try {
          const found = await search.within(0, { ...this.#options, signal: abort.signal });
          if (found === undefined) continue;
          if (found.value === 'unchanged') this.#proven = this.#revision;
          else if (found.value !== 'too costly') owed = found.value;
          else if (signal === 'progress') owed = this.#revision;
          else return;
        } catch (error) {
          // A search without an answer is repeated until the watch has been silent for too long. A
          // server that refuses the search may still prove the end itself.
          if (!(error instanceof CallError)) {
            if (signal !== 'progress') throw error;
            owed = this.#revision;
          }
        }
        search = undefined;
      }
    } finally {
      abort.abort();
      feed.end();
    }
  }

  /** Watches all keys, and yields the events of the range. */
  async *#ofAllKeys(): AsyncGenerator<Event[]> {
    if (this.#proven >= this.#revision) return;
    const feed = feedOf(this.#options, { range: EVERY_KEY, after: this.#proven });
    try {
      while (this.#proven < this.#revision) {
        yield* this.#wanted(await poll(feed, this.#options));
        requireActivity(feed, this.#options);
      }
    } catch (error) {
      if (!isEtcdError(errorFromReason(errorText(error)), 'PermissionDenied')) throw error;
      throw new CallError(
        GrpcCode.PermissionDenied,
        'this server does not say when it has sent all changes; ask for fewer keys or revisions, or as a user who may read all keys',
      );
    } finally {
      feed.end();
    }
  }

  *#wanted(revisions: readonly Revision[]): Generator<Event[]> {
    const wanted = revisions
      .flatMap(({ revision, events }) => (revision <= this.#revision ? events : []))
      .filter(({ kv }) => kv !== undefined && isIn(this.#range, kv.key));
    if (wanted.length > 0) yield wanted;
    this.#proven = Math.max(this.#proven, revisions.at(-1)?.revision ?? 0);
  }

  #search(signal: AbortSignal): Promise<SearchResult> {
    const { client, callOptions } = this.#options;
    return searchChange({
      caller: client.caller,
      callOptions: () => ({ ...callOptions(), signal, expected: 'any' }),
      range: this.#range,
      after: this.#proven,
      revision: this.#revision,
    });
  }
}

/**
 * Returns the revision of the last compaction, for a cluster that has had one. The server reports
 * it only to a watch that starts earlier.
 * @param key any key that the user may read
 */
export async function compactedRevision(options: PastEventsOptions, key: Buffer): Promise<number> {
  const feed = feedOf(options, { range: { key, rangeEnd: EMPTY_BYTES }, after: 0 });
  try {
    for (;;) {
      await poll(feed, options);
      requireActivity(feed, options);
    }
  } catch (error) {
    if (error instanceof CompactedError) return error.compactRevision;
    throw error;
  } finally {
    feed.end();
  }
}

function feedOf({ client, callOptions }: PastEventsOptions, options: FeedOptions): RevisionFeed {
  const limits = { callOptions, maxInterruptions: MAX_INTERRUPTIONS };
  return new RevisionFeed(client.caller, { ...options, ...limits });
}

async function poll(feed: RevisionFeed, { client, clock }: PastEventsOptions): Promise<Revision[]> {
  const revisions = await feed.take({ millis: POLL_MILLIS, clock });
  if (revisions === undefined || client.caller.transport.closed) throw canceledError();
  return revisions;
}

/** @throws CallError if the server has been silent for too long */
function requireActivity(feed: RevisionFeed, { client, silenceMillis }: PastEventsOptions): void {
  if (feed.quietMillis < silenceMillis) return;
  const message = `the server has sent nothing new for ${durationText(silenceMillis)}`;
  throw new CallError(GrpcCode.DeadlineExceeded, message, {
    contextEnded: true,
    diagnoses: client.caller.transport.diagnoses(),
  });
}

function isIn({ key: start, rangeEnd }: FeedRange, key: Buffer): boolean {
  if (rangeEnd.length === 0) return key.equals(start);
  return key.compare(start) >= 0 && (rangeEnd.equals(FROM_KEY_END) || key.compare(rangeEnd) < 0);
}
