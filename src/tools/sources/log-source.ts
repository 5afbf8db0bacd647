import { join } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import { boundsOf, isOneKey, overlap } from '../../base/range-bounds.js';
import type { TimeEvidence } from '../../base/time-span.js';
import { ToolError } from '../../base/tool-error.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { LiveEntry } from '../files/keys/live-entries.js';
import { isComplete } from '../logs/log-outline.js';
import type { MemberLog } from '../replay/outcomes/member-log.js';
import type { LoggedSource, UnsortedSource } from './abilities.js';
import type { Shortfall } from './completeness.js';
import { DatabaseSource, type DatabaseSourceOptions } from './database-source.js';
import type { Doubt } from './logged-rows.js';
import {
  ALL_KEYS,
  type ChangesRequest,
  type KeyPage,
  type PageRequest,
  type RequestOrigin,
  type SourceChange,
  type SourceIdentity,
  type SourceRange,
  type SourceRevisions,
  type TimesRequest,
} from './source.js';

export interface LogSourceOptions extends DatabaseSourceOptions {
  /** A WAL directory or a file of a log. */
  readonly log: string;
  readonly dataDirectory: string | undefined;
}

/** The keys at revisions that only the log has. */
interface Past {
  readonly source: DatabaseSource;
  readonly doubts: readonly Doubt[];
  /** Revision of its last row. */
  readonly revision: number;
}

/**
 * A member's database together with its log. The log tells who made each change and, once
 * {@link extend} was called, has changes that the database has compacted away. It is read only when
 * one of these is needed.
 */
export class LogSource implements LoggedSource, UnsortedSource {
  readonly kind = 'database';
  readonly name: string;
  readonly #options: LogSourceOptions;
  readonly #stored: DatabaseSource | undefined;
  readonly #missing = new Set<string>();
  #caveat: string | undefined;
  readonly #built: Promise<Past>[] = [];
  #scope: SourceRange;
  #log: Promise<MemberLog> | undefined;
  #past: Promise<Past> | undefined;
  #leases: Promise<ReadonlyMap<bigint, number>> | undefined;
  /** The revisions that are read from the log: from `first` on, and before `end`. */
  #span: { readonly first: number; readonly end: number } | undefined;

  /** @param stored the member's database, which this source closes */
  constructor(options: LogSourceOptions, stored: DatabaseSource | undefined) {
    this.name = options.name ?? options.path;
    this.#options = options;
    this.#stored = stored;
    this.#scope = options.scope ?? ALL_KEYS;
  }

  /**
   * Makes the revisions readable that only the log has.
   * @throws ToolError if there is no database, and the log does not begin with the first entry
   */
  async extend(revision = 0): Promise<void> {
    const end = (await this.#stored?.revisions())?.compacted ?? Number.POSITIVE_INFINITY;
    if (end <= revision) return;
    const log = await this.#openLog();
    const { beginsEmpty, firstClearRevision } = await log.outcomes();
    const first = beginsEmpty ? 0 : firstClearRevision;
    if (first < end) this.#span = { first, end };
    if (this.#stored !== undefined || beginsEmpty) return;
    const start = `the log does not begin with the first entry of its cluster`;
    throw new ToolError('failed', `${this.name}: ${start}, and the database is missing`, {
      hint: 'name the data directory, and this log with --wal-dir; "wal grep" shows the entries without it',
    });
  }

  shortfalls(): Shortfall[] {
    const found = this.#stored?.shortfalls() ?? [];
    for (const text of this.#missing) found.push({ kind: 'missing-in-log', text });
    if (this.#caveat !== undefined) found.push({ kind: 'caveat', text: this.#caveat });
    return found;
  }

  async checked(): Promise<void> {
    await this.#stored?.checked();
  }

  async revisions(): Promise<SourceRevisions> {
    const stored = await this.#stored?.revisions();
    const current = stored?.current ?? (await this.#openPast()).revision;
    // A running member may have compacted more since, which leaves a hole.
    const isJoined = stored === undefined || stored.compacted === this.#span?.end;
    return { current, compacted: (isJoined ? this.#span?.first : stored?.compacted) ?? 0 };
  }

  async identity(): Promise<SourceIdentity> {
    if (this.#stored !== undefined) return this.#stored.identity();
    const { clusterId, memberId } = (await this.#openLog()).reader.outline.identity;
    return clusterId === 0n ? {} : { clusterId, members: [memberId] };
  }

  async doubts(range: SourceRange, revision: number): Promise<boolean> {
    if (this.#span === undefined || revision >= this.#span.end) return false;
    const keys = boundsOf(range);
    return (await this.#openPast()).doubts.some(
      (doubt) => doubt.from <= revision && revision < doubt.until && overlap(doubt.keys, keys),
    );
  }

  async page(request: PageRequest): Promise<KeyPage> {
    // `history` reads single keys for the value before a change, which may well precede the log.
    const isLookUp = request.range.rangeEnd.length === 0;
    const [source, revision] = await this.#at(
      request.revision,
      isLookUp ? undefined : request.range,
    );
    const page = await source.page({ ...request, revision });
    return { ...page, revision: request.revision ?? page.revision };
  }

  async pageSoFar(request: PageRequest): Promise<KeyPage> {
    return (await this.#at(undefined, undefined))[0].pageSoFar(request);
  }

  async count(range: SourceRange, wanted?: number): Promise<number> {
    const [source, revision] = await this.#at(wanted, range);
    return source.count(range, revision);
  }

  async *summaries(range: SourceRange, wanted?: number): AsyncGenerator<LiveEntry> {
    const [source, revision] = await this.#at(wanted, range);
    yield* source.summaries(range, revision);
  }

  async fetch(entries: readonly LiveEntry[], wanted: number): Promise<KeyValue[]> {
    const [source, revision = wanted] = await this.#at(wanted, undefined);
    return source.fetch(entries, revision);
  }

  async *changes(request: ChangesRequest): AsyncGenerator<readonly SourceChange[]> {
    const { range, from = 0, to = Number.POSITIVE_INFINITY } = request;
    const span = this.#span;
    if (span !== undefined && from <= span.end) {
      if (from > 0 && from <= span.first) throw etcdError('Compacted');
      const { source, doubts } = await this.#openPast();
      const [first, last] = [Math.max(from, span.first + 1), Math.min(to, span.end)];
      const keys = boundsOf(range);
      const isUnsure = ({ lastChange = -1, ...doubt }: Doubt): boolean =>
        lastChange >= first && doubt.from <= last && overlap(doubt.keys, keys);
      await this.#tell(doubts.filter(isUnsure));
      for (const doubt of doubts) {
        const isDeletion = doubt.lastChange === undefined && !isOneKey(doubt.keys);
        if (!isDeletion || doubt.until < first || doubt.until > last || !overlap(doubt.keys, keys))
          continue;
        const line = `the log begins after revision ${span.first}, and does not name older keys that were deleted with a range or a lease`;
        // A lease may have had any key, and the leases of Kubernetes' events end all the time.
        if (request.acceptsLoss || doubt.keys.start === '') this.#caveat = line;
        else this.#missing.add(line);
      }
      yield* source.changes({ range, from: first, to: last });
      if (to <= span.end) return;
    }
    const rest = span === undefined ? request : { ...request, from: Math.max(from, span.end + 1) };
    yield* this.#stored?.changes(rest) ?? [];
  }

  async origins(range: SourceRange): Promise<ReadonlyMap<number, RequestOrigin>> {
    const { loggedOrigins } = await import('./logged-writes.js');
    const log = await this.#openLog().catch((error: unknown) => {
      if (!isSystemError(error)) throw error;
      this.#missing.add(`no times and users, because the log cannot be read: ${error.message}`);
    });
    if (log === undefined) return new Map();
    const { faults } = log.limits();
    for (const line of faults) this.#missing.add(line);
    if (faults.length > 0) this.#missing.add('so some changes may lack their user and time');
    return loggedOrigins(log, range);
  }

  async *times(revisions: SourceRevisions, request: TimesRequest): AsyncGenerator<TimeEvidence> {
    const { loggedTimes, recordedTimes } = await import('./logged-times.js');
    const { fs, dataDirectory } = this.#options;
    if (dataDirectory !== undefined) yield await recordedTimes(fs, dataDirectory);
    const log = await this.#openLog().catch((error: unknown) => {
      if (!isSystemError(error)) throw error;
      this.#missing.add(`no times and users, because the log cannot be read: ${error.message}`);
    });
    if (log !== undefined) {
      const outcomes = await log.outcomes();
      const { decoding } = request;
      yield* await loggedTimes(log.reader, {
        positionOf: (entry) => outcomes.of(entry).revision,
        datesRevisions: true,
        decoding,
      });
    }
    yield* this.#stored?.times(revisions, request) ?? [];
  }

  async leaseSeconds(id: bigint): Promise<number | undefined> {
    const stored = await this.#stored?.leaseSeconds(id);
    if (stored !== undefined || this.#span === undefined) return stored;
    const { loggedLeases } = await import('./logged-writes.js');
    this.#leases ??= this.#openLog().then(loggedLeases);
    return (await this.#leases).get(id);
  }

  liftScope(): void {
    this.#stored?.liftScope();
    if (this.#scope === ALL_KEYS) return;
    this.#scope = ALL_KEYS;
    this.#past = undefined;
  }

  async close(): Promise<void> {
    // The callers of the reads that failed have had their errors.
    for (const past of this.#built) await (await past.catch(() => undefined))?.source.close();
    await (await this.#log?.catch(() => undefined))?.close();
    await this.#stored?.close();
  }

  /**
   * Returns where to read a revision, and which one to ask for.
   * @param range the keys of which the user is told if some may be missing
   */
  async #at(
    revision: number | undefined,
    range: SourceRange | undefined,
  ): Promise<[DatabaseSource, number | undefined]> {
    const span = this.#span;
    const wanted = revision ?? Number.MAX_SAFE_INTEGER;
    if (span === undefined || wanted >= span.end) return [this.#stored as DatabaseSource, revision];
    if (wanted < span.first) throw etcdError('Compacted');
    const past = await this.#openPast();
    if (this.#stored === undefined && (revision ?? 0) > past.revision) throw etcdError('FutureRev');
    if (range !== undefined) {
      const keys = boundsOf(range);
      const isUnsure = (doubt: Doubt): boolean =>
        doubt.from <= wanted && wanted < doubt.until && overlap(doubt.keys, keys);
      await this.#tell(past.doubts.filter(isUnsure));
    }
    return [past.source, Math.min(wanted, past.revision)];
  }

  async #tell(doubts: readonly Doubt[]): Promise<void> {
    if (doubts.some(({ lastChange }) => lastChange === undefined)) {
      const start = `the log begins after revision ${this.#span?.first}`;
      this.#missing.add(`${start}: keys that were written before and changed since may be missing`);
    }
    const unsure = doubts.find(({ lastChange }) => lastChange !== undefined);
    if (unsure === undefined) return;
    for (const line of (await this.#openLog()).limits().faults) this.#missing.add(line);
    this.#missing.add(
      `from revision ${unsure.from} on, the log does not show every change for certain; "wal grep" shows its entries`,
    );
  }

  #openLog(): Promise<MemberLog> {
    const { fs, log, dataDirectory, onProgress } = this.#options;
    this.#log ??= import('../replay/outcomes/member-log.js').then(({ MemberLog }) =>
      MemberLog.open(fs, log, { dataDirectory, onProgress }),
    );
    return this.#log;
  }

  #openPast(): Promise<Past> {
    if (this.#past === undefined) {
      this.#past = this.#buildPast(join(this.#options.temporary, `log-${this.#built.length}`));
      this.#built.push(this.#past);
    }
    return this.#past;
  }

  async #buildPast(directory: string): Promise<Past> {
    const { fs } = this.#options;
    const scope = this.#scope;
    const log = await this.#openLog();
    const outcomes = await log.outcomes();
    const { outline } = log.reader;
    const end = this.#span?.end ?? 0;
    await fs.makeDirectory(directory, { mode: 0o700 });
    const reachesDatabase = this.#stored === undefined || outcomes.revisions.last.high >= end;
    const { writeLoggedRows } = await import('./logged-rows.js');
    const stored = this.#stored && { source: this.#stored, revision: end };
    let built = await writeLoggedRows({ fs, directory, outcomes, scope, stored });
    const isWhole = outcomes.beginsEmpty && isComplete(outline) && outline.gaps.length === 0;
    // The state machine itself has no limit on keys, and applies what a follower has copied.
    if (built.doubts.length > 0 && isWhole && reachesDatabase) {
      const { writeHistory } = await import('../replay/state/replayed-file.js');
      const path = join(directory, 'replayed');
      if (await writeHistory({ fs, path }, log.reader, log.facts)) built = { path, doubts: [] };
    }
    if (stored === undefined) for (const line of log.limits().faults) this.#missing.add(line);
    const { path, doubts } = built;
    const source = await DatabaseSource.open({ fs, path, scope, temporary: directory });
    return { source, doubts, revision: (await source.revisions()).current };
  }
}
