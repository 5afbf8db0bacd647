import { join } from 'node:path';
import { errorMessage, isError } from '../../base/errors.js';
import { isSystemError } from '../../base/platform/errno.js';
import { boundsOf, isOneKey, overlap, type RangeBounds } from '../../base/range-bounds.js';
import type { Shortfall } from '../../base/shortfall.js';
import type { TimeEvidence } from '../../base/time-span.js';
import { ToolError } from '../../base/tool-error.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { keysOf } from '../../protocol/proto/requests/writes.js';
import { isComplete } from '../../storage/offline/log-outline.js';
import { isMemberFileError } from '../files/members/member-file-error.js';
import { MemberLog } from '../replay/outcomes/member-log.js';
import { writeHistory } from '../replay/state/replayed-file.js';
import type { LoggedSource, UnsortedSource } from './abilities.js';
import { DatabaseSource, type DatabaseSourceOptions } from './database-source.js';
import { type Uncertainty, writeLoggedRows } from './logged-rows.js';
import { loggedTimes } from './logged-times.js';
import { loggedLeases, loggedOrigins } from './logged-writes.js';
import { recordedTimes } from './recorded-times.js';
import {
  ALL_KEYS,
  type ChangesRequest,
  type KeyLookup,
  type KeyPage,
  lookUpByKey,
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

/** The compacted revisions, rebuilt from the log in a temporary database. */
interface RebuiltHistory {
  readonly source: DatabaseSource;
  readonly uncertainties: readonly Uncertainty[];
  /** The revision of the last row in that database. */
  readonly revision: number;
  /** The log's last revision. It is higher if keys outside the scope have changed last. */
  readonly lastLogged: number;
}

/**
 * Reads keys and their history from a member's database together with its write-ahead log. The log
 * adds two things. It tells who made each change, and when. And it may still have changes that the
 * database has compacted, which become readable once {@link extend} has been called. Reading a log
 * is slow, so that happens only when one of these is needed.
 *
 * If the database is at revision 450 and compacted up to 400, and the log begins at revision 100,
 * the states 100 to 399 are rebuilt from the log (`logged-rows.ts`), and the later ones are read
 * from the database.
 */
export class LogSource implements LoggedSource, UnsortedSource {
  readonly kind = 'database';
  readonly name: string;
  readonly #options: LogSourceOptions;
  readonly database: DatabaseSource | undefined;
  /** Lines for the user about what the answers so far may lack. */
  readonly #missing = new Set<string>();
  /** Like `#missing`, for deletions that the log may lack, but is not known to. */
  #caveat: string | undefined;
  /** The last result of {@link origins}, which costs a pass over the log. */
  #origins: { range: SourceRange; found: Promise<ReadonlyMap<number, RequestOrigin>> } | undefined;
  /**
   * Every history that was rebuilt, to be closed. There can be more than one, because a history has
   * only the keys of the scope, and is rebuilt for all keys after `liftScope`.
   */
  readonly #allRebuilt: Promise<RebuiltHistory>[] = [];
  #scope: SourceRange;
  #log: Promise<MemberLog> | undefined;
  #rebuilt: Promise<RebuiltHistory> | undefined;
  #leases: Promise<ReadonlyMap<bigint, number>> | undefined;
  /** The revisions that are read from the log: from `first` on, and before `end`. */
  #logRange: { readonly first: number; readonly end: number } | undefined;

  /** @param stored the member's database, which this source closes */
  constructor(options: LogSourceOptions, stored: DatabaseSource | undefined) {
    this.name = options.name ?? options.path;
    this.#options = options;
    this.database = stored;
    this.#scope = options.scope ?? ALL_KEYS;
  }

  /**
   * Makes the revisions readable that only the log has.
   * @throws ToolError if there is no database, and the log does not begin with the first entry
   */
  async extend(revision = 0): Promise<void> {
    const end = (await this.database?.revisions())?.compacted ?? Number.POSITIVE_INFINITY;
    if (end <= revision) return;
    const log = await this.#openLog();
    const { beginsEmpty, firstClearRevision } = await log.outcomes();
    const first = beginsEmpty ? 0 : firstClearRevision;
    if (first < end) this.#logRange = { first, end };
    if (this.database !== undefined || beginsEmpty) return;
    const start = 'the WAL does not begin with the first entry of its cluster';
    throw new ToolError('failed', `${this.name}: ${start}, and the database is missing`, {
      hint: 'name the data directory, and this WAL with --wal-dir; "wal grep" shows the entries without it',
    });
  }

  async supplement(): Promise<void> {
    if (this.#logRange !== undefined) return;
    try {
      await this.extend();
      if (this.#logRange !== undefined) await this.#openRebuilt();
    } catch (error) {
      // The temporary database reports a full disk as the cause of a failed commit.
      const isOfFiles = isMemberFileError(error) || (isError(error) && isSystemError(error.cause));
      if (!isOfFiles && !(error instanceof ToolError)) throw error;
      this.#logRange = undefined;
      this.#missing.add(
        `the WAL may have compacted changes, but is not read: ${errorMessage(error)}`,
      );
    }
  }

  async hasUnlistedWrite(
    isWanted: (keys: RangeBounds) => boolean,
    countsLeases: boolean,
  ): Promise<boolean> {
    const { compacted } = await this.revisions();
    const log = compacted > 0 ? await this.#openLogIfReadable() : undefined;
    const end = (await this.database?.revisions())?.compacted ?? compacted;
    let isFound = false;
    await (await log?.outcomes())?.visitWrites({
      writes: (writes, _outcome, { low }) => {
        isFound ||= writes.some((write) =>
          write.kind === 'revoke'
            ? countsLeases && !write.isComplete && low <= end
            : low <= compacted && isWanted(keysOf(write.kind === 'put' ? write.put : write)),
        );
      },
      // A gap is a fault of the log, which `origins` reports.
      gap: () => {},
    });
    return isFound;
  }

  shortfalls(): Shortfall[] {
    const found = this.database?.shortfalls() ?? [];
    for (const text of this.#missing) found.push({ kind: 'missing-in-log', text });
    if (this.#caveat !== undefined) found.push({ kind: 'unconfirmed', text: this.#caveat });
    return found;
  }

  async endAt(revision: number): Promise<void> {
    await this.database?.endAt(revision);
  }

  async checked(): Promise<void> {
    await this.database?.checked();
  }

  async revisions(): Promise<SourceRevisions> {
    const stored = await this.database?.revisions();
    const current = stored?.current ?? (await this.#openRebuilt()).lastLogged;
    // A running member may have compacted further since `extend`. The revisions from the log then
    // no longer reach those of the database, and are not offered.
    const isJoined = stored === undefined || stored.compacted === this.#logRange?.end;
    return { current, compacted: (isJoined ? this.#logRange?.first : stored?.compacted) ?? 0 };
  }

  async identity(): Promise<SourceIdentity> {
    if (this.database !== undefined) return this.database.identity();
    const { clusterId, memberId } = (await this.#openLog()).reader.outline.identity;
    return clusterId === 0n ? {} : { clusterId, members: [memberId] };
  }

  async isUncertain(range: SourceRange, revision: number): Promise<boolean> {
    if (this.#logRange === undefined || revision >= this.#logRange.end) return false;
    const keys = boundsOf(range);
    const { uncertainties } = await this.#openRebuilt();
    return uncertainties.some((uncertainty) => affectsState(uncertainty, keys, revision));
  }

  async page(request: PageRequest): Promise<KeyPage> {
    // `history` reads single keys to show the value before a change. That value is often older than
    // the log, which does not make the list of changes incomplete, so it is not reported.
    const isLookUp = request.range.rangeEnd.length === 0;
    const [source, revision] = await this.#sourceAt(
      request.revision,
      isLookUp ? undefined : request.range,
    );
    const kept = isLookUp && source !== this.database && (await this.#keptPage(request));
    if (kept) return kept;
    const page = await source.page({ ...request, revision });
    // A value that may be wrong is as unknown as one that is older than the log.
    const [found] = isLookUp && source !== this.database ? page.keyValues : [];
    const isInDoubt =
      found &&
      (await this.#mayHaveChanged(request.range, found, request.revision ?? page.revision));
    const keyValues = isInDoubt ? [] : page.keyValues;
    const latest = source === this.database ? page.revision : (await this.revisions()).current;
    return { ...page, keyValues, revision: request.revision ?? latest };
  }

  async pageSoFar(request: PageRequest): Promise<KeyPage> {
    return (await this.#sourceAt(undefined, undefined))[0].pageSoFar(request);
  }

  async count(range: SourceRange, wanted?: number): Promise<number> {
    const [source, revision] = await this.#sourceAt(wanted, range);
    return source.count(range, revision);
  }

  /** Passes on the first lookups that one of the two databases answers by itself. */
  async lookUp(lookups: readonly KeyLookup[]): Promise<(KeyValue | undefined)[]> {
    const [first] = lookups;
    if (first === undefined) return [];
    const upTo = (isOther: (lookup: KeyLookup) => boolean): readonly KeyLookup[] => {
      const end = lookups.findIndex(isOther);
      return end < 0 ? lookups : lookups.slice(0, end);
    };
    const [source, revision = first.revision] = await this.#sourceAt(first.revision, undefined);
    const logEnd = this.#logRange?.end ?? 0;
    if (source === this.database) return source.lookUp(upTo((each) => each.revision < logEnd));
    if (!first.isListed) return lookUpByKey(this, lookups, 1);
    const listed = upTo((each) => !each.isListed || each.revision !== first.revision);
    return source.lookUp(listed.map(({ key }) => ({ key, revision })));
  }

  async *changes(request: ChangesRequest): AsyncGenerator<readonly SourceChange[]> {
    const { range, from = 0, to = Number.POSITIVE_INFINITY } = request;
    const logRange = this.#logRange;
    if (logRange !== undefined && from <= logRange.end) {
      if (from > 0 && from <= logRange.first) throw etcdError('Compacted');
      const { source, uncertainties } = await this.#openRebuilt();
      const [first, last] = [Math.max(from, logRange.first + 1), Math.min(to, logRange.end)];
      const wanted = { keys: boundsOf(range), first, last };
      await this.#reportUncertainties(uncertainties.filter((each) => affectsChanges(each, wanted)));
      const deletions = uncertainties.filter((each) => isDeletionOfUnnamedKeys(each, wanted));
      this.#reportUnnamedKeys(deletions, logRange.first, request);
      yield* source.changes({ ...request, from: first, to: last });
      if (to <= logRange.end) return;
    }
    const rest =
      logRange === undefined ? request : { ...request, from: Math.max(from, logRange.end + 1) };
    yield* this.database?.changes(rest) ?? [];
  }

  async origins(range: SourceRange): Promise<ReadonlyMap<number, RequestOrigin>> {
    const log = await this.#openLogIfReadable();
    if (log === undefined) return new Map();
    const { faults } = log.limits();
    for (const line of faults) this.#missing.add(line);
    if (faults.length > 0) this.#missing.add('so some changes may lack their user and time');
    if (this.#origins?.range !== range) this.#origins = { range, found: loggedOrigins(log, range) };
    return this.#origins.found;
  }

  async *times(revisions: SourceRevisions, request: TimesRequest): AsyncGenerator<TimeEvidence> {
    const { fs, dataDirectory } = this.#options;
    if (dataDirectory !== undefined) yield await recordedTimes(fs, dataDirectory);
    const log = await this.#openLogIfReadable();
    if (log !== undefined) {
      const outcomes = await log.outcomes();
      const { decoding } = request;
      const { requests, leases } = await loggedTimes(log.reader, {
        positionOf: (entry) => outcomes.revisionOf(entry),
        datesRevisions: true,
        decoding,
      });
      yield* [requests, leases];
    }
    yield* this.database?.times(revisions, request) ?? [];
  }

  async leaseSeconds(id: bigint): Promise<number | undefined> {
    const stored = await this.database?.leaseSeconds(id);
    if (stored !== undefined || this.#logRange === undefined) return stored;
    this.#leases ??= this.#openLog().then(loggedLeases);
    return (await this.#leases).get(id);
  }

  async holdStates(): Promise<void> {
    await this.database?.holdStates();
  }

  liftScope(): void {
    this.database?.liftScope();
    if (this.#scope === ALL_KEYS) return;
    this.#scope = ALL_KEYS;
    this.#rebuilt = undefined;
  }

  async close(): Promise<void> {
    // If opening the log or rebuilding has failed, the read that needed it has thrown that error.
    for (const rebuilt of this.#allRebuilt)
      await (await rebuilt.catch(() => undefined))?.source.close();
    await (await this.#log?.catch(() => undefined))?.close();
    await this.database?.close();
  }

  /**
   * Returns the database that has a revision (the member's or the rebuilt one), and the revision to
   * ask it for.
   * @param range if given, the user is told when keys of this range may be wrong or missing
   */
  async #sourceAt(
    revision: number | undefined,
    range: SourceRange | undefined,
  ): Promise<[DatabaseSource, number | undefined]> {
    const logRange = this.#logRange;
    const wanted = revision ?? Number.MAX_SAFE_INTEGER;
    if (logRange === undefined || wanted >= logRange.end)
      return [this.database as DatabaseSource, revision];
    if (wanted < logRange.first) throw etcdError('Compacted');
    const rebuilt = await this.#openRebuilt();
    if (this.database === undefined && (revision ?? 0) > rebuilt.lastLogged)
      throw etcdError('FutureRev');
    if (range !== undefined) {
      const keys = boundsOf(range);
      await this.#reportUncertainties(
        rebuilt.uncertainties.filter((uncertainty) => affectsState(uncertainty, keys, wanted)),
      );
    }
    return [rebuilt.source, Math.min(wanted, rebuilt.revision)];
  }

  /**
   * Returns a key that has not changed between the wanted revision and the compaction. The database
   * proves that value, whatever the log leaves in doubt.
   */
  async #keptPage(request: PageRequest): Promise<KeyPage | undefined> {
    const { revision } = request;
    if (revision === undefined) return undefined;
    const page = await this.database?.page({ ...request, revision: this.#logRange?.end });
    const [kept] = page?.keyValues ?? [];
    return page && kept && kept.modRevision <= revision ? { ...page, revision } : undefined;
  }

  /** Whether an uncertain change may have replaced a rebuilt value by a revision. */
  async #mayHaveChanged(range: SourceRange, found: KeyValue, revision: number): Promise<boolean> {
    const keys = boundsOf(range);
    return (await this.#openRebuilt()).uncertainties.some(
      (each) => (each.lastChange ?? 0) >= found.modRevision && affectsState(each, keys, revision),
    );
  }

  /** Adds a line to the shortfalls for each kind of uncertainty that affects an answer. */
  async #reportUncertainties(uncertainties: readonly Uncertainty[]): Promise<void> {
    if (uncertainties.some(({ lastChange }) => lastChange === undefined)) {
      const start = `the log begins after revision ${this.#logRange?.first}`;
      this.#missing.add(`${start}: keys that were written before and changed since may be missing`);
    }
    const unsure = uncertainties.find(({ lastChange }) => lastChange !== undefined);
    if (unsure === undefined) return;
    for (const line of (await this.#openLog()).limits().faults) this.#missing.add(line);
    this.#missing.add(
      `from revision ${unsure.from} on, the log does not show every change for certain; "wal grep" shows its entries`,
    );
  }

  /** Tells the user that a list of changes may lack the deletions of keys older than the log. */
  #reportUnnamedKeys(
    deletions: readonly Uncertainty[],
    logStart: number,
    { acceptsLoss, isWhatIsLeft }: ChangesRequest,
  ): void {
    const line = `the log begins after revision ${logStart}, and does not name older keys that were deleted with a range or a lease`;
    for (const { keys } of deletions) {
      // The end of a lease may have deleted any key, but seldom one of those that are wanted.
      const mayBeAnyKey = keys.start === '';
      if (mayBeAnyKey && isWhatIsLeft) continue;
      if (acceptsLoss || mayBeAnyKey) this.#caveat = line;
      else this.#missing.add(line);
    }
  }

  /**
   * Opens the log to read the times and users of changes. An answer is still useful without them,
   * so a log that cannot be read only adds a shortfall, and the result is undefined.
   */
  async #openLogIfReadable(): Promise<MemberLog | undefined> {
    try {
      return await this.#openLog();
    } catch (error) {
      if (!isSystemError(error)) throw error;
      this.#missing.add(`no times and users, because the log cannot be read: ${error.message}`);
      return undefined;
    }
  }

  #openLog(): Promise<MemberLog> {
    const { fs, log, dataDirectory, onProgress } = this.#options;
    this.#log ??= MemberLog.open(fs, log, { dataDirectory, onProgress });
    return this.#log;
  }

  #openRebuilt(): Promise<RebuiltHistory> {
    if (this.#rebuilt === undefined) {
      this.#rebuilt = this.#rebuild(
        join(this.#options.temporary, `log-${this.#allRebuilt.length}`),
      );
      this.#allRebuilt.push(this.#rebuilt);
    }
    return this.#rebuilt;
  }

  async #rebuild(directory: string): Promise<RebuiltHistory> {
    const { fs } = this.#options;
    const scope = this.#scope;
    const log = await this.#openLog();
    const outcomes = await log.outcomes();
    const { outline } = log.reader;
    const end = this.#logRange?.end ?? 0;
    await fs.makeDirectory(directory, { mode: 0o700 });
    const reachesDatabase = this.database === undefined || outcomes.revisions.last.high >= end;
    const stored = this.database && { source: this.database, revision: end };
    let built = await writeLoggedRows({ fs, directory, outcomes, scope, stored });
    const isWhole = outcomes.beginsEmpty && isComplete(outline) && outline.gaps.length === 0;
    // A log that is whole from the first entry on can be applied with the server's own code, which
    // leaves nothing uncertain. Unlike `writeLoggedRows`, that code has no limit on the number of
    // keys, and it also applies the entries in which a standby has copied its source.
    if (built.uncertainties.length > 0 && isWhole && reachesDatabase) {
      const path = join(directory, 'replayed');
      if (await writeHistory({ fs, path }, log.reader, log.facts))
        built = { path, uncertainties: [] };
    }
    if (stored === undefined) for (const line of log.limits().faults) this.#missing.add(line);
    const { path, uncertainties } = built;
    const source = await DatabaseSource.open({ fs, path, scope, temporary: directory });
    const { current: revision } = await source.revisions();
    const lastLogged = Math.max(revision, outcomes.revisions.last.low);
    return { source, uncertainties, revision, lastLogged };
  }
}

/** The changes that a caller has asked for: those of some keys, from `first` to `last`. */
interface WantedChanges {
  readonly keys: RangeBounds;
  readonly first: number;
  readonly last: number;
}

/** Whether some of these keys may be wrong or missing in the state of a revision. */
function affectsState(uncertainty: Uncertainty, keys: RangeBounds, revision: number): boolean {
  const { from, until } = uncertainty;
  return from <= revision && revision < until && overlap(uncertainty.keys, keys);
}

/** Whether the uncertainty is about a change that may be among the wanted ones. */
function affectsChanges({ keys, from, lastChange }: Uncertainty, wanted: WantedChanges): boolean {
  if (lastChange === undefined) return false;
  return lastChange >= wanted.first && from <= wanted.last && overlap(keys, wanted.keys);
}

/**
 * Whether one of the wanted changes deleted a range or ended a lease, and may thereby have removed
 * keys that are older than the log. The log does not have the names of such keys.
 */
function isDeletionOfUnnamedKeys(uncertainty: Uncertainty, wanted: WantedChanges): boolean {
  const { keys, until: deletedAt, lastChange } = uncertainty;
  if (lastChange !== undefined || isOneKey(keys)) return false;
  return deletedAt >= wanted.first && deletedAt <= wanted.last && overlap(keys, wanted.keys);
}
