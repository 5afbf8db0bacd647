import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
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
 * The functions at the end take any source, and return the neutral answer if the source lacks the
 * ability. Most callers use those, and so need not know which kind of source they read.
 */

/** A cluster, which counts the keys of a range while it reads a page. */
export interface CountingSource extends KeySource {
  /** Like `page`, with the number of keys in the range. */
  countedPage(request: PageRequest): Promise<KeyPage & { readonly count: number }>;
}

/**
 * A database file. Its rows are sorted by revision, so even the first page of keys needs a read of
 * the whole file.
 */
export interface UnsortedSource extends KeySource {
  /**
   * Returns the keys of a page that the running read has found so far, without values, so that
   * something can be shown early.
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
  /** Returns the request that made each revision of a range, as far as a log shows it. */
  origins(range: SourceRange): Promise<ReadonlyMap<number, RequestOrigin>>;
}

/** A member's files with their write-ahead log. */
export interface LoggedSource extends ExtensibleSource {
  /**
   * Whether some keys of a state may be missing or wrong. A log that begins at revision 500 does
   * not show, for example, a key that was last written at 400.
   */
  isUncertain(range: SourceRange, revision: number): Promise<boolean>;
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
  /** Returns what the indexes of stored changes count within some revisions, in order. */
  counts(span: RevisionSpan): Promise<CountedChanges[]>;
  /**
   * Returns the one source among the joined ones that has the keys of a revision. That source may
   * know a faster way to list them.
   */
  at(revision: number | undefined): Promise<KeySource>;
  /**
   * Returns the value that a change has replaced, or undefined if there was none or it is not
   * known.
   * @param isNeeded whether it is an error if the backup with that value cannot be read
   */
  before(change: SourceChange, isNeeded?: boolean): Promise<KeyValue | undefined>;
}

export function isCounting(source: object): source is CountingSource {
  return 'countedPage' in source;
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

/** Returns the request that made each revision of a range. Only a log knows them. */
export async function originsOf(
  source: KeySource,
  range: SourceRange,
): Promise<ReadonlyMap<number, RequestOrigin>> {
  return isExtensible(source) ? source.origins(range) : new Map();
}

/** Whether a log leaves it open what some keys were at a revision. */
export async function isUncertainAt(
  source: KeySource,
  range: SourceRange,
  revision: number,
): Promise<boolean> {
  return hasLog(source) && source.isUncertain(range, revision);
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
