/**
 * The question behind `history`: which changes did some keys have in a range of revisions or times?
 * `history.ts` reads the changes. This file adds their times, and reports the revisions whose
 * changes no source has. `read.ts` explains questions.
 */

import { boundsOf, isOneKey, overlap, type RangeBounds } from '../../base/range-bounds.js';
import type { Shortfall } from '../../base/shortfall.js';
import { marked } from '../decoding/secret-value.js';
import { hasLog, isJoined, obstaclesOf } from '../sources/abilities.js';
import { reachBack, spanText } from '../sources/gaps.js';
import type { Restore } from '../sources/lineage.js';
import { recentStarts, recentStartsInFiles, uncompactedStart } from '../sources/recent-windows.js';
import { restoresIn, timelineFlags } from '../sources/restores.js';
import type { KeySource, SourceRange } from '../sources/source.js';
import { boundsText } from '../sources/time/choose-revision.js';
import type { Chronology } from '../sources/time/chronology.js';
import type { MarkedChange } from './change-facts.js';
import { type HistoryOptions, HistoryReader } from './history.js';
import type { HistoryPeriod } from './history-period.js';
import type { ObjectHistory } from './object-history.js';
import type { Question } from './read.js';

/** The changes of a window are kept for the answer up to this size. A larger one is read again. */
const MAX_HELD_BYTES = 32 * 1024 * 1024;
/** Estimated size in bytes of a change without its values. */
const CHANGE_BYTES = 500;

const UNLISTED_WRITE: Shortfall = {
  kind: 'missing-in-log',
  text: 'the WAL has requests that may have changed these keys, but does not show what they did',
  hint: '"wal grep" shows the requests, and another --from adds backups',
};

interface HistoryQuestionOptions extends HistoryOptions {
  /**
   * The keys for which the source is opened. Default: `range`. Set it if further keys must be
   * readable.
   */
  readonly scope?: SourceRange | undefined;
  /** The first revision. Default: the oldest one that is left. */
  readonly from?: number | undefined;
  /** The last revision. Default: the current one. */
  readonly to?: number | undefined;
  /** Set if the changes are wanted with their times, or are chosen by them. */
  readonly period?: HistoryPeriod | undefined;
  /** Whether commands with these revisions are printed, which have to name their timeline. */
  readonly namesTimeline?: boolean | undefined;
  /**
   * Set if only the latest changes are shown. It returns a new test for each window of recent
   * revisions. If that passes, the earlier revisions of a long history are not read.
   */
  readonly enoughTest?: ((source: KeySource) => EnoughTest) | undefined;
}

/** Gets the batches of a window in order, and tells whether those so far are enough. */
export type EnoughTest = (batch: HistoryBatch) => boolean | Promise<boolean>;

/** Some changes, in order. Each has the value that it replaced. */
export interface HistoryBatch {
  readonly changes: readonly MarkedChange[];
  /** Set if a period was asked for. */
  readonly chronology: Chronology | undefined;
}

export interface HistorySummary
  extends Readonly<Pick<HistoryReader, 'count' | 'revision' | 'compacted' | 'knownFrom' | 'gaps'>> {
  /** Whether compacted changes were asked for, so that a shortfall tells of them. */
  readonly isCompactionReported: boolean;
  /** Says how to read what came before a history without a start, if it cannot be joined. */
  readonly earlierTimelines: readonly string[];
  /** Set if the changes before this revision were not read, see `enoughTest`. */
  readonly readFrom: number | undefined;
  readonly deletedNamespaces: ObjectHistory['deletions'];
  readonly restores: readonly Restore[];
  /** See {@link timelineFlags}. Empty without `namesTimeline`. */
  readonly timelineFlags: readonly string[];
  /** @throws ToolError if a part of the selection has matched nothing */
  requireMatch(sourceName: string): void;
}

/** Asks what has changed a key, a range of keys or some Kubernetes objects. */
export function historyQuestion(
  options: HistoryQuestionOptions,
): Question<HistoryBatch, HistorySummary> {
  const { range, scope = range } = options;
  return {
    scope,
    async *answer([source], report) {
      const { span, reader, batches, isCut } = await chooseReading(source, options);
      yield* batches;
      const compaction = isCut ? undefined : lostByCompaction(source, reader, span, options);
      for (const each of [compaction ?? [], await lostChanges(source, reader, span.from)].flat())
        report(each);
      if (reader.count === 0 && span.from === 0 && (await hasUnlistedWrite(source, reader, range)))
        report(UNLISTED_WRITE);
      // Whatever was opened so far was needed, if only for the times and users of the changes.
      for (const each of obstaclesOf(source)) if (each.kind === 'unread') report(each);
      const origins = obstaclesOf(source).filter(({ kind }) => kind === 'lost-changes');
      for (const each of compaction ? origins : []) report(each);
      const { count, revision, compacted, knownFrom, gaps, objects } = reader;
      const flags = options.namesTimeline && count > 0 ? await timelineFlags(source) : [];
      // The backups may have been opened only now, and may know of a restore in these revisions.
      if (flags.length > 0) await reachBack(source, span.from);
      return {
        count,
        revision,
        compacted,
        knownFrom,
        gaps,
        isCompactionReported: compaction !== undefined,
        earlierTimelines: compaction ? [] : origins.map(({ text }) => text),
        readFrom: isCut ? span.from : undefined,
        restores: restoresIn(source, { from: span.from, to: revision }),
        timelineFlags: flags,
        deletedNamespaces: objects?.deletions ?? [],
        requireMatch: (sourceName) => objects?.requireMatch(sourceName, compacted),
      };
    },
  };
}

/** The revisions to read, and their times. */
interface ReadSpan {
  readonly from: number;
  readonly to: number | undefined;
  readonly keptFrom?: number | undefined;
  readonly chronology: Chronology | undefined;
}

interface Reading {
  readonly span: ReadSpan;
  readonly reader: HistoryReader;
  readonly batches: AsyncIterable<HistoryBatch> | readonly HistoryBatch[];
  /** Whether earlier revisions were asked for, but are not needed. */
  readonly isCut?: true;
}

/** Looks for enough changes in growing windows from the end, and else reads all that is asked for. */
async function chooseReading(source: KeySource, options: HistoryQuestionOptions): Promise<Reading> {
  const { range, scope = range, from = 0, to, enoughTest } = options;
  const period = options.period && {
    ...options.period,
    onNotice: onceEach(options.period.onNotice),
  };
  const spanFrom = async (first: number): Promise<ReadSpan> =>
    period
      ? (await import('./history-period.js')).revisionsOf(period, source, { from: first, to })
      : { from: first, to, chronology: undefined };
  if (enoughTest !== undefined && source.kind !== 'cluster') {
    const whole = await spanFrom(from);
    await reachBack(source, whole.from);
    for (const start of await recentStartsInFiles(source, whole)) {
      const reading = await ifEnough(source, whole, start, enoughTest(source), options);
      if (reading !== undefined) return reading;
    }
    return readingOf(source, whole, options);
  }
  // Even the times of a long history are costly for a cluster, so the windows are chosen first.
  const mayCut = enoughTest !== undefined && period?.until === undefined;
  const recent = mayCut ? await recentStarts(source, scope, { from, to }) : [];
  const starts =
    mayCut && recent.length === 0 ? await uncompactedStart(source, { from, to }) : recent;
  const earliest = starts.at(-1);
  if (enoughTest === undefined || earliest === undefined)
    return readingOf(source, await spanFrom(from), options);
  const widest = await spanFrom(earliest);
  for (const start of starts) {
    // The period begins within this window, so it is short.
    if (start < widest.from) return readingOf(source, widest, options);
    const reading = await ifEnough(source, widest, start, enoughTest(source), options);
    if (reading !== undefined) return reading;
  }
  return readingOf(source, await spanFrom(from), options);
}

/** Reads the end of a span from `start` on, and returns that reading if it passes the test. */
async function ifEnough(
  source: KeySource,
  whole: ReadSpan,
  start: number,
  test: EnoughTest,
  options: HistoryOptions,
): Promise<Reading | undefined> {
  const span = { ...whole, from: start, keptFrom: undefined };
  const reading = readingOf(source, span, options);
  const held: HistoryBatch[] = [];
  let [bytes, isEnough] = [0, false];
  for await (const batch of reading.batches) {
    isEnough ||= await test(batch);
    for (const { keyValue, previous } of batch.changes)
      bytes += CHANGE_BYTES + keyValue.value.length + (previous?.value.length ?? 0);
    if (bytes <= MAX_HELD_BYTES) held.push(batch);
  }
  if (!isEnough || reading.reader.objects?.needsEarlierChanges) return undefined;
  if (bytes <= MAX_HELD_BYTES) return { ...reading, batches: held, isCut: true };
  return { ...readingOf(source, { ...span, to: reading.reader.revision }, options), isCut: true };
}

function readingOf(source: KeySource, span: ReadSpan, options: HistoryOptions): Reading {
  const reader = new HistoryReader(options);
  async function* batches(): AsyncGenerator<HistoryBatch> {
    for await (const batch of reader.changes(source, span)) {
      const changes = batch.map((change) => ({
        ...change,
        keyValue: marked(change.keyValue),
        previous: change.previous && marked(change.previous),
      }));
      yield { changes, chronology: span.chronology };
    }
  }
  return { span, reader, batches: batches() };
}

/** The times may be read twice, and must not repeat their notices. */
function onceEach(onNotice: HistoryPeriod['onNotice']): HistoryPeriod['onNotice'] {
  const told = new Set<string>();
  return (line) => {
    if (!told.has(line)) onNotice?.(line);
    told.add(line);
  };
}

/** Without a start, the user has asked for the history that is left, unless it ends before that. */
function lostByCompaction(
  source: KeySource,
  { compacted, revision, isCompactionHarmless }: HistoryReader,
  { from, chronology }: ReadSpan,
  { to, period }: HistoryQuestionOptions,
): Shortfall | undefined {
  const isAsked = from > 0 || ((to ?? period?.until) !== undefined && revision < compacted);
  // Revision 1 is the empty store.
  if (!isAsked || Math.max(2, from) > compacted || isCompactionHarmless) return undefined;
  const when = period?.since && chronology && boundsText(chronology.boundsOf(compacted));
  const text = `the changes up to revision ${compacted}${when ? `, made ${when},` : ''} are compacted`;
  return { kind: 'lost-changes', text, hint: whereOlderChangesAre(source) };
}

/** An empty list must not pass for "nothing has happened" if the log has a request for the keys. */
async function hasUnlistedWrite(
  source: KeySource,
  { objects }: HistoryReader,
  range: SourceRange,
): Promise<boolean> {
  const wanted = boundsOf(range);
  const isWanted = (keys: RangeBounds): boolean =>
    overlap(keys, wanted) && (objects?.overlaps(keys) ?? true);
  // A single key without any change does not exist, and so may have ended with a lease.
  return hasLog(source) && source.hasUnlistedWrite(isWanted, isOneKey(wanted));
}

function whereOlderChangesAre(source: KeySource): string {
  if (hasLog(source)) return '"wal grep" may find their requests, and another --from adds backups';
  return isJoined(source)
    ? 'no source reaches further back'
    : '--from reads backups or a data directory';
}

/** Returns a shortfall for each later range of revisions whose changes no source has. */
async function lostChanges(
  source: KeySource,
  { gaps }: HistoryReader,
  from: number,
): Promise<Shortfall[]> {
  const lines = gaps
    .filter(({ mayHideChanges }) => mayHideChanges)
    .map((gap) => `the changes of ${spanText(gap)} are in no backup`);
  // Backups alone cannot tell what the cluster did after the last of them, so say where they end.
  if (source.kind !== 'cluster' && isJoined(source)) {
    const { current } = await source.revisions();
    if (from > current) lines.push(`the backups end with revision ${current}`);
  }
  return lines.map((text) => ({ kind: 'lost-changes', text }));
}
