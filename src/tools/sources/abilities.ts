import type { RangeBounds } from '../../base/range-bounds.js';
import type { Shortfall } from '../../base/shortfall.js';
import type { ResponseHeader } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { Lineage, Restore } from './lineage.js';
import type {
  CountedChanges,
  HistoryPart,
  KeyPage,
  KeySource,
  PageRequest,
  RequestOrigin,
  RevisionSpan,
  SourceChange,
  SourceRange,
} from './source.js';

/*
 * `KeySource` (`source.ts`) has what every source can do. This file has what only some can, such as
 * reading a log or joining backups. Each ability is an interface, with a function that tests a
 * source for it.
 *
 * The functions at the end take any source. If the source lacks the ability, they do nothing or
 * return a default, such as an empty list. Most callers use these functions, and so need not know
 * which kind of source they read.
 */

/** A cluster, which counts the keys of a range while it reads a page. */
export interface CountingSource extends KeySource {
  /** Like `page`, with the number of keys in the range. */
  countedPage(request: PageRequest): Promise<KeyPage & { readonly count: number }>;
}

/** A running cluster, whose writes a long read of its past may hold up. */
export interface RunningSource extends KeySource {
  /** Whether a plain watch of some changes would hold up writes (`past/past-reader.ts`). */
  isCostly(range: SourceRange, span: RevisionSpan): Promise<boolean>;
  /** Describes the database of the member that would send a snapshot. It needs no leader. */
  databaseState(): Promise<DatabaseState>;
}

/** What is known about a database without reading it. */
export interface DatabaseState {
  /** Changes with each write, compaction and defragmentation. */
  readonly stamp: string;
  readonly bytes?: number | undefined;
  /** Only of a running member. */
  readonly header?: ResponseHeader | undefined;
}

/**
 * A database file. Its rows are sorted by revision, so even the first page of keys needs a read of
 * the whole file.
 */
export interface UnsortedSource extends KeySource {
  /**
   * Like `page`, but does not wait until the whole file has been read. It returns the keys that
   * have been found so far, without values, so that something can be shown early.
   */
  pageSoFar(request: PageRequest): Promise<KeyPage>;
}

/**
 * A source that can reach back past its compacted revision, with logs or backups that it opens on
 * demand.
 */
interface ExtensibleSource extends KeySource {
  /**
   * Makes the history from a revision on readable (default: all), as far as the logs or backups
   * have it.
   */
  extend(revision?: number): Promise<void>;
  /**
   * Returns, by revision, the requests that changed a range of keys, as far as a log shows them.
   */
  origins(range: SourceRange): Promise<ReadonlyMap<number, RequestOrigin>>;
}

/** A member's files with their write-ahead log. */
export interface LoggedSource extends ExtensibleSource {
  /**
   * Whether some keys of a state may be missing or wrong. A log that begins at revision 500 does
   * not show, for example, a key that was last written at 400.
   */
  isUncertain(range: SourceRange, revision: number): Promise<boolean>;
  /** The member's database alone, if there is one. Reading it never reads the log. */
  readonly database: KeySource | undefined;
  /**
   * Like `extend`, for a question that the database answers by itself. The log only adds to that
   * answer, so a log that cannot be read is a shortfall, and no error.
   */
  supplement(): Promise<void>;
  /**
   * Whether the log has a request that may have written some keys, but gives no readable change.
   * The first requests of a purged log often have no known revision, and the end of an older lease
   * does not name its keys.
   * @param isWanted tests the keys that a request names
   * @param countsLeases whether the end of such a lease counts
   */
  hasUnlistedWrite(
    isWanted: (keys: RangeBounds) => boolean,
    countsLeases: boolean,
  ): Promise<boolean>;
}

/** The timeline that a history follows. */
export interface CurrentTimeline extends Pick<Lineage, 'number' | 'lastSharedWith'> {
  /** Whether the cluster seems to have been restored since, and has revisions in no backup. */
  readonly mayHaveEnded: boolean;
}

/**
 * Several places, such as a cluster and its backups, joined by revision. The result may have gaps:
 * ranges of revisions whose changes no place has.
 */
export interface JoinedSource extends ExtensibleSource {
  /**
   * Divides the revisions `from` to `to` into parts that are each read from one place, or are a
   * gap.
   */
  parts(from: number, to: number): HistoryPart[];
  /**
   * Returns how often each key has changed within a span, without fetching the changes. The numbers
   * come from the indexes of stored changes. There is one result for each indexed file, in order.
   */
  counts(span: RevisionSpan): Promise<CountedChanges[]>;
  /**
   * Returns the one source among the joined ones that has the keys of a revision. A caller can then
   * use the abilities of that source, such as a cluster's {@link CountingSource.countedPage}.
   */
  at(revision: number | undefined): Promise<KeySource>;
  /**
   * Returns the value that a change has replaced, or undefined if there was none or it is not
   * known.
   * @param isNeeded whether to throw if the backup with that value cannot be read. Otherwise the
   *   value then counts as not known.
   */
  before(change: SourceChange, isNeeded?: boolean): Promise<KeyValue | undefined>;
  /** Like {@link at}, with the name that the user knows; undefined for the running cluster. */
  placeAt(revision: number | undefined): Promise<string | undefined>;
  /**
   * Returns the places and backups that have been left out. Those that a read has missed are among
   * the shortfalls too. The kind `lost-changes` is for an earlier timeline that cannot be joined,
   * which matters only to a caller that has asked for compacted revisions.
   */
  obstacles(): Shortfall[];
  /**
   * Those of its shortfalls that doubt only whether one place continues the history of another.
   * @param span if given, there are none unless these revisions are among the doubted ones
   */
  joinDoubts(span?: RevisionSpan): Shortfall[];
  /** See {@link glanceAt}. */
  glance<T>(read: () => Promise<T>): Promise<T | undefined>;
  /** Returns the restores that the reads so far have passed, oldest first. */
  restores(): readonly Restore[];
  /** Opens the backups, and returns their timeline; undefined if none of them fit the history. */
  timeline(): Promise<CurrentTimeline | undefined>;
  /** See {@link Lineage.requireNotDropped}. */
  requireNotDropped(millis: number, revision: number): Promise<void>;
}

export function isCounting(source: object): source is CountingSource {
  return 'countedPage' in source;
}

export function isRunning(source: object): source is RunningSource {
  return 'isCostly' in source;
}

export function isUnsorted(source: object): source is UnsortedSource {
  return 'pageSoFar' in source;
}

export function isExtensible(source: object): source is ExtensibleSource {
  return 'extend' in source;
}

export function hasLog(source: object): source is LoggedSource {
  return 'isUncertain' in source;
}

export function isJoined(source: object): source is JoinedSource {
  return 'parts' in source;
}

/** Makes the history from a revision on readable (default: all), if the source has more of it. */
export async function extendTo(source: KeySource, revision?: number): Promise<void> {
  if (isExtensible(source)) await source.extend(revision);
}

/**
 * Returns, by revision, the requests that changed a range of keys. Only a write-ahead log has
 * requests, so the result is empty for a source without one.
 */
export async function originsOf(
  source: KeySource,
  range: SourceRange,
): Promise<ReadonlyMap<number, RequestOrigin>> {
  return isExtensible(source) ? source.origins(range) : new Map();
}

/**
 * Whether the keys of a range at a revision may be missing or wrong, because they were rebuilt from
 * a log that does not show them all. False for a source without a log.
 */
export async function isUncertainAt(
  source: KeySource,
  range: SourceRange,
  revision: number,
): Promise<boolean> {
  return hasLog(source) && source.isUncertain(range, revision);
}

/**
 * Runs reads that only look for further evidence, and that the answer does not rest on. If they need
 * a backup or a log that cannot be used, the result is undefined, and the source has no shortfall.
 */
export function glanceAt<T>(source: KeySource, read: () => Promise<T>): Promise<T | undefined> {
  return isJoined(source) ? source.glance(read) : read();
}

/** See {@link JoinedSource.obstacles}. */
export function obstaclesOf(source: object): Shortfall[] {
  return isJoined(source) ? source.obstacles() : [];
}

/** See {@link JoinedSource.parts}. A source that is not joined has no parts. */
export function partsIn(source: object, from: number, to: number): HistoryPart[] {
  return isJoined(source) ? source.parts(from, to) : [];
}

/** See {@link JoinedSource.at}. A source that is not joined stands for itself. */
export async function sourceAt(
  source: KeySource,
  revision: number | undefined,
): Promise<KeySource> {
  return isJoined(source) ? source.at(revision) : source;
}
