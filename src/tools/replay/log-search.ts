import { counted } from '../../base/counted.js';
import { ToolError } from '../../base/tool-error.js';
import type { LogOutcomes } from '../../member/replay/outcomes/log-outcomes.js';
import { loggedRequestOf } from '../../member/replay/outcomes/logged-request.js';
import type { Bounds, Outcome } from '../../member/replay/outcomes/outcome.js';
import type { LogEntry } from '../../storage/offline/log-reader.js';
import type { OutcomeKind } from '../../storage/offline/outcome-kinds.js';
import { decodeEntryContent, type EntryContent, type EntryFilter } from '../wal/decode-entry.js';
import { type EntrySearch, entryKindOf, keysFilter, searchFilter } from '../wal/entry-search.js';
import { type LogLimits, limitsOfHistory } from '../wal/log-limits.js';
import { deletedKey, type WrittenKeys } from '../wal/written-keys.js';
import type { LeaseEnds } from './outcomes/lease-ends.js';
import { type MatchSpan, mayMatch } from './outcomes/may-match.js';
import type { MemberLog } from './outcomes/member-log.js';

/*
 * The search behind `wal grep`. A log has only requests, so matching their content is not enough:
 * the user also asks what became of a request, such as which revision it made. And the entry that
 * ends a lease deletes the lease's keys without naming them, so a search for a key must track
 * which lease the key has.
 */

/** Revisions that the user asks for; both ends are included. */
export interface RevisionRange {
  /** Undefined means the oldest revision in the log. */
  readonly from: number | undefined;
  readonly to: number;
}

export interface LogQuery {
  /** The indexes of the entries to search; both ends are included. */
  readonly range: { readonly from: number; readonly to: number };
  readonly search: EntrySearch;
  /** The entries that can match, which were noted while the log was opened. */
  readonly span: MatchSpan;
  /** If set, only the entries that made one of these revisions are wanted. */
  readonly revisions: RevisionRange | undefined;
  /** The outcomes that are wanted; empty for all. */
  readonly outcomeKinds: readonly OutcomeKind[];
}

export interface LogSearchOptions {
  /** Works out what became of the log's requests. It is called at most once, and only if needed. */
  readonly findOutcomes: () => Promise<LogOutcomes>;
  /** Called for each entry that is found. If it returns a promise, the search waits for it. */
  readonly onMatch: (
    entry: LogEntry & { readonly outcome: Outcome },
    content: EntryContent,
  ) => Promise<void> | undefined;
}

export interface LogSearchResult {
  /** The number of entries that were found. */
  readonly count: number;
  /** Why further entries may be missing. */
  readonly limits: LogLimits;
}

/**
 * Finds the entries of a log that match a query, in the order of their indexes.
 * @throws ToolError if the log cannot have the wanted revisions; WalError, ErrnoException
 */
export function searchLog(
  log: MemberLog,
  query: LogQuery,
  options: LogSearchOptions,
): Promise<LogSearchResult> {
  return new LogSearch(log, query, options).run();
}

class LogSearch {
  readonly #log: MemberLog;
  readonly #query: LogQuery;
  readonly #options: LogSearchOptions;
  /** Set if the search asks for keys, whatever their values, and so for the ends of their leases. */
  readonly #isWantedKey: ((write: WrittenKeys) => boolean) | undefined;
  readonly #writesWantedKey: EntryFilter;
  readonly #isMatch: EntryFilter;
  /** For an entry that ends the lease of a wanted key, only its kind and its user must match. */
  readonly #isWantedLeaseEnd: EntryFilter;
  #outcomes: LogOutcomes | undefined;
  #leases: LeaseEnds | undefined;
  #count = 0;
  /** The number of matching entries that may or may not have made one of the wanted revisions. */
  #undecided = 0;
  /** The number of matching entries that may or may not have had one of the wanted outcomes. */
  #ofUnknownOutcome = 0;

  constructor(log: MemberLog, query: LogQuery, options: LogSearchOptions) {
    const { search } = query;
    this.#log = log;
    this.#query = query;
    this.#options = options;
    this.#isWantedKey = search.value === undefined ? keysFilter(search) : undefined;
    this.#writesWantedKey = searchFilter({ keys: search.keys, objects: search.objects, kinds: [] });
    this.#isMatch = searchFilter(search);
    this.#isWantedLeaseEnd = searchFilter({ kinds: search.kinds, user: search.user });
  }

  async run(): Promise<LogSearchResult> {
    const { range, span, revisions, outcomeKinds } = this.#query;
    // A key may have been attached to its lease before the wanted range.
    const from = this.#isWantedKey ? 0 : range.from;
    try {
      if (revisions !== undefined) requireInLog(revisions, await this.#findOutcomes());
      await this.#log.reader.entries((entry) => this.#visit(entry), {
        from: Math.max(from, span.from),
        to: Math.min(range.to, span.to),
        withReplaced: outcomeKinds.includes('not-committed'),
        isWantedIndex: (index) => span.has(index) && this.#mayMatter(index),
      });
    } finally {
      await this.#leases?.close();
    }
    return { count: this.#count, limits: this.#limits() };
  }

  /** An entry of other revisions matters only if it may give a wanted key its lease. */
  #mayMatter(index: number): boolean {
    const { revisions } = this.#query;
    if (revisions === undefined || this.#isWantedKey !== undefined) return true;
    return madeRevision(this.#outcomes?.revisionsAt(index), revisions) !== 'no';
  }

  #visit(entry: LogEntry): Promise<void> | undefined {
    const { search, range } = this.#query;
    if (!mayMatch(search, entry)) return undefined;
    if (this.#outcomes !== undefined) return this.#take(entry, this.#outcomes);
    // Working out the outcomes takes further passes over the log. It is put off until an entry
    // needs one, so that a search without any match stays quick.
    const content = decodeEntryContent(entry);
    const isNeeded = this.#isWantedKey
      ? entryKindOf(content) === 'lease_revoke' || this.#writesWantedKey(content)
      : entry.index >= range.from && this.#isMatch(content);
    if (!isNeeded) return undefined;
    return this.#findOutcomes().then((outcomes) => this.#take(entry, outcomes));
  }

  async #findOutcomes(): Promise<LogOutcomes> {
    this.#outcomes = await this.#options.findOutcomes();
    if (this.#isWantedKey) this.#leases = await this.#log.leaseEnds();
    return this.#outcomes;
  }

  #take(entry: LogEntry, outcomes: LogOutcomes): Promise<void> | undefined {
    const leases = this.#leases;
    if (leases === undefined) return this.#report(entry, outcomes, false);
    const logged = loggedRequestOf(entry);
    const report = (endsLease: boolean) => {
      leases.take(entry, logged);
      return this.#report(entry, outcomes, endsLease);
    };
    if (logged.kind !== 'leaseRevoke') return report(false);
    return leases
      .of(entry, logged.request.ID)
      .then(({ keys }) => report(keys.some(({ key }) => this.#isWantedKey?.(deletedKey(key)))));
  }

  /** @param endsLease whether the entry ends a lease that a wanted key has, or may have */
  #report(entry: LogEntry, outcomes: LogOutcomes, endsLease: boolean): Promise<void> | undefined {
    const { range, revisions, outcomeKinds } = this.#query;
    const outcome = outcomes.of(entry);
    if (entry.index < range.from) return undefined;
    const hasOtherOutcome = outcomeKinds.length > 0 && !outcomeKinds.includes(outcome.kind);
    // The log itself shows which entries were not committed.
    const mayHaveOutcome =
      outcome.kind === 'unknown' && outcomeKinds.some((kind) => kind !== 'not-committed');
    if (hasOtherOutcome && !mayHaveOutcome) return undefined;
    const madeWanted =
      revisions === undefined ? 'yes' : madeRevision(outcomes.revisionsOf(entry), revisions);
    if (madeWanted === 'no') return undefined;
    const content = decodeEntryContent(entry);
    const isWanted = endsLease ? this.#isWantedLeaseEnd(content) : this.#isMatch(content);
    if (!isWanted) return undefined;
    if (hasOtherOutcome) {
      this.#ofUnknownOutcome += 1;
      return undefined;
    }
    if (madeWanted === 'maybe') {
      this.#undecided += 1;
      return undefined;
    }
    this.#count += 1;
    return this.#options.onMatch({ ...entry, outcome }, content);
  }

  #limits(): LogLimits {
    const { range, revisions } = this.#query;
    const { outline } = this.#log.reader;
    const { faults: ofLog, notes } = limitsOfHistory(this.#log.limits(range), outline, range);
    const faults = [...ofLog, ...(this.#leases?.notes ?? [])];
    const more = (count: number) => counted(count, 'more entry', 'more entries');
    if (this.#undecided > 0)
      faults.push(
        `${more(this.#undecided)} may have made these revisions; leave out --rev to see them`,
      );
    if (this.#ofUnknownOutcome > 0)
      faults.push(
        `${more(this.#ofUnknownOutcome)} may have had this outcome; add --outcome unknown to see them`,
      );
    // Revision 1 has no entry, so a start there is how users ask for all that is left.
    const [from, before] = [revisions?.from ?? 0, this.#outcomes?.revisions.first.low ?? 0];
    if (from > 1 && from <= before) faults.push(`the log begins after revision ${before}`);
    // If nothing was found, the reason may be that the member has purged the older files.
    const mayBePurged = this.#count === 0 && outline.firstIndex > 1 && range.from <= 1;
    return {
      faults,
      notes: mayBePurged ? [`the log begins with entry ${outline.firstIndex}`, ...notes] : notes,
    };
  }
}

/** @throws ToolError if a log cannot have any revision of a range */
function requireInLog({ from = 0, to }: RevisionRange, outcomes: LogOutcomes): void {
  const { first, last } = outcomes.revisions;
  if (from > last.high) {
    const message = `revision ${from} does not exist yet; the current one is ${last.high}`;
    throw new ToolError('failed', message);
  }
  if (to <= first.low) {
    const message = `revision ${to} is older than the log, which begins after revision ${first.low}`;
    throw new ToolError('failed', message);
  }
}

/**
 * Whether an entry made a revision of a range. The answer is `maybe` if the entry's revision is
 * only known to lie within bounds, and these reach beyond the range.
 */
function madeRevision(
  revisions: Bounds | undefined,
  { from = 0, to }: RevisionRange,
): 'yes' | 'no' | 'maybe' {
  if (revisions === undefined || revisions.high < from || revisions.low > to) return 'no';
  return revisions.low >= from && revisions.high <= to ? 'yes' : 'maybe';
}
