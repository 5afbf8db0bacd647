import { FROM_KEY_END } from '../../base/key-range.js';
import { Pending } from '../../base/platform/time/pending.js';
import { CallError, diagnosesOf, errorFromReason, errorText } from '../../client/errors.js';
import { GrpcCode, isEtcdError, RpcError } from '../../protocol/proto/errors.js';
import type { ResponseHeader } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Event } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type SearchResult, searchChange } from './change-search.js';
import { PastWatch, type PastWatchOptions } from './past-watch.js';
import { ALL_KEYS, type SourceRange } from './source.js';
import { type EndSignal, endSignalOf, provenRevision } from './watch-end.js';

/**
 * After this much silence, reads find out whether more events are due. The times only choose when to
 * spend these reads; silence itself proves nothing.
 */
const SEARCH_AFTER_MILLIS: Readonly<Record<EndSignal, number>> = {
  progress: 1_000,
  'short-batch': 300,
  none: 300,
};

/** It is not certain that all changes that were asked for have arrived. */
export class IncompleteHistoryError extends CallError {
  constructor(message: string, cause: CallError) {
    super(cause.code, message, { contextEnded: true, diagnoses: diagnosesOf(cause) });
    this.name = 'IncompleteHistoryError';
    this.cause = cause;
  }
}

/**
 * Reads the events of a range between two revisions. The iteration ends only when a revision proves
 * that no event is missing:
 *
 * - that of an event, or of a response that shows that the watch has caught up (`watch-end.ts`);
 * - that of reads which show that the range has not changed since (`change-search.ts`). This is for
 *   old releases and proxies, which cannot say that there are no more events;
 * - if those reads would cost too much, that of an event on any key: every revision has one.
 */
export class PastEvents {
  readonly #options: PastWatchOptions;
  readonly #range: SourceRange;
  readonly #revision: number;
  /** All events up to this revision have been yielded. */
  #proven: number;
  #member: { readonly header: ResponseHeader; readonly signal: EndSignal } | undefined;

  constructor(options: PastWatchOptions, range: SourceRange, from: number, to: number) {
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
    const watch = new PastWatch(this.#options, this.#range, this.#proven + 1);
    const abort = new AbortController();
    let search: Pending<SearchResult> | undefined;
    /** The watch is known to get at least this far, so no search is needed before. */
    let owed = 0;
    let asked: ResponseHeader | undefined;
    try {
      while (this.#proven < this.#revision) {
        const update = await watch.poll();
        const signal = await this.#endSignal(watch.header);
        if (update !== undefined) {
          // A queued update may come from the member before the last reconnect.
          const isOfMember = update.header?.memberId === watch.header?.memberId;
          if (update.events.length === 0 && !(isOfMember && signal === 'progress')) {
            // The request was meant for another member. This answer may have come too early, and
            // would make the watch skip events after a reconnect.
            watch.restart(this.#proven + 1);
            continue;
          }
          yield* this.#wanted(update.events);
          const proven = provenRevision(update, isOfMember ? signal : 'none');
          this.#proven = Math.max(this.#proven, proven);
        }
        // The server ignores the request while it has old events to send, so it is repeated.
        if (signal === 'progress' && (update === undefined || asked !== watch.header)) {
          asked = watch.header;
          watch.requestProgress();
        }
        if (update !== undefined) continue;
        if (search === undefined) {
          watch.requireActivity();
          if (this.#proven < owed || watch.quietMillis < SEARCH_AFTER_MILLIS[signal]) continue;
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
      watch.close();
    }
  }

  /** Watches all keys, and yields the events of the range. */
  async *#ofAllKeys(): AsyncGenerator<Event[]> {
    if (this.#proven >= this.#revision) return;
    const watch = new PastWatch(this.#options, ALL_KEYS, this.#proven + 1);
    try {
      while (this.#proven < this.#revision) {
        const update = await watch.poll();
        watch.requireActivity();
        if (update === undefined) continue;
        yield* this.#wanted(update.events.filter(({ kv }) => kv && isIn(this.#range, kv.key)));
        this.#proven = Math.max(this.#proven, provenRevision(update, 'none'));
      }
    } catch (error) {
      if (!isEtcdError(errorFromReason(errorText(error)), 'PermissionDenied')) throw error;
      throw new CallError(
        GrpcCode.PermissionDenied,
        'this server does not say when it has sent all changes; ask for fewer keys or revisions, or as a user who may read all keys',
      );
    } finally {
      watch.close();
    }
  }

  *#wanted(events: readonly Event[]): Generator<Event[]> {
    const wanted = events.filter(({ kv }) => kv !== undefined && kv.modRevision <= this.#revision);
    if (wanted.length > 0) yield wanted;
  }

  #search(signal: AbortSignal): Promise<SearchResult> {
    const { client, callOptions } = this.#options;
    return searchChange({
      kv: client.kv,
      callOptions: () => ({ ...callOptions(), signal, expected: 'any' }),
      range: this.#range,
      after: this.#proven,
      revision: this.#revision,
    });
  }

  /** Returns the signal of the member that serves the watch. Members may run different releases. */
  async #endSignal(header: ResponseHeader | undefined): Promise<EndSignal> {
    if (header === undefined) return 'none';
    if (this.#member?.header !== header) {
      this.#member = { header, signal: await this.#askMember(header.memberId) };
    }
    return this.#member.signal;
  }

  async #askMember(memberId: bigint): Promise<EndSignal> {
    const { client, callOptions } = this.#options;
    // Calls go to the endpoints in turn.
    for (let left = client.caller.transport.endpointCount; left > 0; left--) {
      try {
        const status = await client.maintenance.status({ ...callOptions(), expected: 'any' });
        if (status.header?.memberId === memberId) return endSignalOf(status.version);
      } catch (error) {
        // The releases that reserve Status for root all report progress in order.
        if (isEtcdError(error, 'PermissionDenied')) return 'progress';
        // The other proofs need no version, and will report a server that does not answer.
        if (error instanceof RpcError) return 'none';
        throw error;
      }
    }
    return 'none';
  }
}

function isIn({ key: start, rangeEnd }: SourceRange, key: Buffer): boolean {
  if (rangeEnd.length === 0) return key.equals(start);
  return key.compare(start) >= 0 && (rangeEnd.equals(FROM_KEY_END) || key.compare(rangeEnd) < 0);
}
