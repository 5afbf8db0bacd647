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
 * What only some sources can do. Each ability is an interface with a test. The functions at the end
 * take any source, and say what the answer is without the ability.
 */

/** A cluster, which counts the keys of a range while it reads a page. */
export interface CountingSource extends KeySource {
  /** Like `page`, with the number of keys in the range. */
  countedPage(request: PageRequest): Promise<KeyPage & { readonly count: number }>;
}

/** A file that is sorted by revision, so that its first page needs a read of the whole. */
export interface UnsortedSource extends KeySource {
  /** Returns the keys of a page that are known so far, without values. */
  pageSoFar(request: PageRequest): Promise<KeyPage>;
}

/** Has logs or backups behind its compacted revision, which are opened on demand. */
interface ExtensibleSource extends KeySource {
  /** Makes the history from a revision on readable (default: all), as far as they have it. */
  extend(revision?: number): Promise<void>;
  /** Returns the request that made each revision of a range, as far as a log shows it. */
  origins(range: SourceRange): Promise<ReadonlyMap<number, RequestOrigin>>;
}

/** A member's files with their write-ahead log. */
export interface LoggedSource extends ExtensibleSource {
  /** Whether some keys of a state may be missing or wrong. */
  isUncertain(range: SourceRange, revision: number): Promise<boolean>;
}

/** Several places, joined by revision. It may have gaps. */
export interface JoinedSource extends ExtensibleSource {
  /** Divides revisions by their places. */
  parts(from: number, to: number): HistoryPart[];
  /** Returns what the indexes of stored changes count within some revisions, in order. */
  counts(span: RevisionSpan): Promise<CountedChanges[]>;
  /** Returns the single source that has a state, which may know a faster way to list it. */
  at(revision: number | undefined): Promise<KeySource>;
  /**
   * Returns what a change has replaced, if that is known.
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

/** Divides revisions by their places. A single source has no parts. */
export function partsIn(source: object, from: number, to: number): HistoryPart[] {
  return isJoined(source) ? source.parts(from, to) : [];
}

/** Returns the single source that has a state. */
export async function sourceAt(
  source: KeySource,
  revision: number | undefined,
): Promise<KeySource> {
  return isJoined(source) ? source.at(revision) : source;
}
