import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { EXACT_MILLIS, isVague, type TimeSpan } from '../../base/time-span.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { decodeInternalRaftRequest } from '../../protocol/proto/hot/internal-request.js';
import { type Entry, EntryType } from '../../raft/types.js';
import type { ApplyListener } from '../member-state-machine.js';
import { requestTimeOf } from '../proposals/pending-requests.js';
import type { TimesFile } from './times-file.js';

/** The revisions that are applied within this time share a span, in ms. */
const SPAN_MILLIS = 100;
/** Maximum number of spans in a page. They fit into the answer of a peer. */
export const PAGE_SPANS = 32_768;

export interface TimeRecorderOptions {
  readonly file: Pick<TimesFile, 'times' | 'save' | 'close'>;
  readonly clock: Pick<Clock, 'wallMillis' | 'setTimer'>;
  readonly store: { readonly currentRevision: number; readonly compactRevision: number };
  /** The revisions of a following cluster were made at its source, at unknown times. */
  readonly following: { readonly isActive: boolean };
  /** If the member is alone in its cluster: the term with which it starts. */
  readonly soleTerm: number | undefined;
  /** Called with the first of some revisions whose time is not known to a second. */
  readonly onVague: (revision: number) => void;
  readonly onMembershipChange: () => void;
}

/** What the only member of a cluster knows while it applies the log of its last run. */
interface Replay {
  readonly term: number;
  /** The end of the record at the start. */
  readonly recorded: TimeSpan;
  lastRequest: Entry | undefined;
}

/**
 * Records when each revision was made: not before its request was sent, which the request's id
 * tells, and not after it was applied here. It only watches the replicated state.
 */
export class TimeRecorder implements ApplyListener {
  readonly #options: TimeRecorderOptions;
  /** The store's revision after the last batch. */
  #revision: number;
  /** The entry that has made the revision after `#revision`, or an earlier one. */
  #entry: Entry | undefined;
  #wasFollowing: boolean;
  #replay: Replay | undefined;
  /** The first revision of the span that still takes revisions, and when it was applied. */
  #open: { readonly first: number; readonly millis: number; last: number } | undefined;
  #closing: Timer | undefined;
  #upToDateMillis = 0;

  constructor(options: TimeRecorderOptions) {
    const { file, store, following, soleTerm: term } = options;
    this.#options = options;
    this.#revision = store.currentRevision;
    this.#wasFollowing = following.isActive;
    const recorded = file.times.latest;
    if (term !== undefined && recorded) this.#replay = { term, recorded, lastRequest: undefined };
  }

  /** Notes that the revisions which the store has and the record lacks are older than this run. */
  start(): void {
    // Revision 1 is the empty store.
    const first = (this.#options.file.times.latest?.last ?? 1) + 1;
    if (first <= this.#revision && !this.#wasFollowing) this.#begin(first, this.#revision, 0);
    this.#close();
  }

  stop(): Promise<void> {
    this.#close();
    return this.#options.file.close();
  }

  beforeEntry(entry: Entry): void {
    if (this.#replay !== undefined) this.#seeReplayed(this.#replay, entry);
    if (entry.type !== EntryType.Normal) this.#options.onMembershipChange();
    else if (this.#options.store.currentRevision === this.#revision) this.#entry = entry;
  }

  afterBatch(): void {
    const { store, following, clock, file } = this.#options;
    const [first, last] = [this.#revision + 1, store.currentRevision];
    const [entry, isCopied] = [this.#entry, this.#wasFollowing || following.isActive];
    this.#revision = last;
    // A large entry makes its revision some batches after it has begun.
    if (last >= first) this.#entry = undefined;
    this.#wasFollowing = following.isActive;
    if (last < first || isCopied) return;
    const now = Math.ceil(clock.wallMillis());
    const open = this.#open;
    if (open !== undefined && now >= open.millis && now - open.millis <= SPAN_MILLIS) {
      open.last = last;
      file.times.extend(last, now);
      return;
    }
    const sent = sentMillis(entry, now);
    // After a crash the log is applied again. A request that is younger than its recorded revision
    // shows that the record is of another history.
    const [known] = file.times.after(first - 1, 1);
    const isRecorded = known !== undefined && sent <= known.notAfter + EXACT_MILLIS;
    const next = isRecorded ? (file.times.latest?.last ?? 0) + 1 : first;
    if (next <= last) this.#begin(next, last, sent);
  }

  /** Notes that the member has all revisions that were made before this time. */
  wasUpToDate(millis: number): void {
    this.#upToDateMillis = Math.floor(millis);
  }

  /** Returns the first spans after a revision, without those of revisions that are not applied. */
  page(afterRevision: number): TimeSpan[] {
    const spans = this.#options.file.times.after(afterRevision, PAGE_SPANS);
    return spans
      .filter(({ first }) => first <= this.#revision)
      .map((span) => ({ ...span, last: Math.min(span.last, this.#revision) }));
  }

  /** Takes from the spans of another member, which are in order, what they know better. */
  refine(others: readonly TimeSpan[]): void {
    const { file, store } = this.#options;
    const own = file.times.after((others[0]?.first ?? Number.POSITIVE_INFINITY) - 1);
    const start = own.findIndex(isVague);
    if (start < 0) return;
    this.#close();
    let at = 0;
    for (const span of own.slice(start)) {
      let { first } = span;
      const put = (piece: TimeSpan): void => {
        file.times.put(piece, store.compactRevision);
        first = piece.last + 1;
      };
      while (isVague(span) && first <= span.last && at < others.length) {
        const other = others[at] as TimeSpan;
        if (other.first > span.last) break;
        const notBefore = Math.max(span.notBefore, other.notBefore);
        const notAfter = Math.min(span.notAfter, other.notAfter);
        // Bounds that exclude each other come from a clock that is wrong.
        if (other.last >= first && notBefore <= notAfter) {
          if (other.first > first) put({ ...span, first, last: other.first - 1 });
          put({ first, last: Math.min(span.last, other.last), notBefore, notAfter });
        }
        if (other.last > span.last) break;
        at++;
      }
      if (first <= span.last) put({ ...span, first });
    }
    file.save(own[start]?.first ?? 0);
  }

  #begin(first: number, last: number, sent: number): void {
    const { file, clock, store, onVague } = this.#options;
    this.#close();
    const now = Math.ceil(clock.wallMillis());
    const earlier = file.times.after(first - 2, 1).find((span) => span.first < first);
    const bounds = [sent, earlier?.notBefore ?? 0, this.#upToDateMillis];
    const notBefore = Math.max(0, ...bounds.filter((millis) => millis <= now));
    const span = { first, last, notBefore, notAfter: now };
    file.times.put(span, store.compactRevision);
    file.save(first);
    this.#open = { first, last, millis: now };
    this.#closing = clock.setTimer(SPAN_MILLIS, () => this.#close(last));
    if (isVague(span) && this.#replay === undefined) onVague(first);
  }

  /** @param saved the last revision of the open span that is known to be saved */
  #close(saved = 0): void {
    this.#closing?.cancel();
    if (this.#open !== undefined && this.#open.last > saved)
      this.#options.file.save(this.#open.first);
    this.#open = undefined;
  }

  /**
   * A crash loses the end of the record. The only member of a cluster commits what it writes, so
   * if its last request directly follows the record, that request dates the lost revisions.
   */
  #seeReplayed(replay: Replay, entry: Entry): void {
    if (entry.term <= replay.term) {
      if (entry.type === EntryType.Normal && entry.data.length > 0) replay.lastRequest = entry;
      return;
    }
    const { file, clock } = this.#options;
    this.afterBatch();
    this.#close();
    this.#replay = undefined;
    const { last: recorded, notBefore, notAfter } = replay.recorded;
    const sent = sentMillis(replay.lastRequest, clock.wallMillis());
    const follows = sent >= notBefore && sent <= notAfter + EXACT_MILLIS;
    if (!follows || this.#revision <= recorded || this.#wasFollowing) return;
    const end = Math.min(Math.max(sent, notAfter) + EXACT_MILLIS / 2, clock.wallMillis());
    file.times.put({
      first: recorded + 1,
      last: this.#revision,
      notBefore,
      notAfter: Math.ceil(end),
    });
    file.save(recorded + 1);
  }
}

/** Returns a time at or after which the request of an entry was sent, or 0. */
function sentMillis(entry: Entry | undefined, now: number): number {
  if (entry === undefined) return 0;
  try {
    const sent = requestTimeOf(decodeInternalRaftRequest(entry.data).id, now) ?? 0;
    // The clock of the member that has sent it may be ahead.
    return sent > now + EXACT_MILLIS ? 0 : Math.min(sent, Math.floor(now));
  } catch (error) {
    // A request to etcd's old v2 store.
    if (error instanceof DecodeError) return 0;
    throw error;
  }
}
