/**
 * The question behind `history`: which changes did some keys have in a range of revisions or times?
 * `history.ts` reads the changes. This file adds their times, and reports the revisions whose
 * changes no source has. `read.ts` explains questions.
 */
import { hasLog, isJoined } from '../sources/abilities.js';
import type { OriginalChange } from '../sources/change-origins.js';
import { reachBack, spanText } from '../sources/gaps.js';
import type { Restore } from '../sources/lineage.js';
import { restoresIn, timelineFlags } from '../sources/restores.js';
import type { KeySource, SourceRange } from '../sources/source.js';
import type { Chronology } from '../sources/time/chronology.js';
import { type HistoryOptions, HistoryReader } from './history.js';
import type { HistoryPeriod } from './history-period.js';
import type { ObjectHistory } from './object-history.js';
import type { Question } from './read.js';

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
}

/** Some changes, in order. Each has the value that it replaced. */
export interface HistoryBatch {
  readonly changes: readonly OriginalChange[];
  /** Set if a period was asked for. */
  readonly chronology: Chronology | undefined;
}

export interface HistorySummary
  extends Readonly<Pick<HistoryReader, 'count' | 'revision' | 'compacted' | 'gaps'>> {
  readonly deletedNamespaces: ObjectHistory['deletions'];
  readonly restores: readonly Restore[];
  /** See {@link timelineFlags}. Empty without `namesTimeline`. */
  readonly timelineFlags: readonly string[];
  /**
   * Whether the source has a write-ahead log that may have changes from before the compaction. That
   * log is read only if the user names a first revision or a time, so the command hints at it.
   */
  readonly hasUnreadLog: boolean;
  /** @throws ToolError if a part of the selection has matched nothing */
  requireMatch(sourceName: string): void;
}

/** Asks what has changed a key, a range of keys or some Kubernetes objects. */
export function historyQuestion(
  options: HistoryQuestionOptions,
): Question<HistoryBatch, HistorySummary> {
  const { range, scope = range, from = 0, to, period } = options;
  return {
    scope,
    async *answer([source], report) {
      const { chronology, ...span } = period
        ? await (await import('./history-period.js')).revisionsOf(period, source, { from, to })
        : { from, to, chronology: undefined };
      const reader = new HistoryReader(options);
      for await (const changes of reader.changes(source, span)) yield { changes, chronology };
      for (const text of await lostChanges(source, reader, span.from))
        report({ kind: 'lost-changes', text });
      const { count, revision, compacted, gaps, objects } = reader;
      const flags = options.namesTimeline && count > 0 ? await timelineFlags(source) : [];
      // The backups may have been opened only now, and may know of a restore in these revisions.
      if (flags.length > 0) await reachBack(source, span.from);
      return {
        count,
        revision,
        compacted,
        gaps,
        restores: restoresIn(source, { from: span.from, to: revision }),
        timelineFlags: flags,
        deletedNamespaces: objects?.deletions ?? [],
        hasUnreadLog: hasLog(source) && span.from === 0 && compacted > 0,
        requireMatch: (sourceName) => objects?.requireMatch(sourceName, compacted),
      };
    },
  };
}

/** Returns a line for each range of revisions, from `from` on, whose changes no source has. */
async function lostChanges(
  source: KeySource,
  { compacted, gaps }: HistoryReader,
  from: number,
): Promise<string[]> {
  const lines = gaps.map((gap) => `the changes of ${spanText(gap)} are in no backup`);
  // Revision 1 is the empty store.
  if (Math.max(2, from) <= compacted)
    lines.unshift(`the changes up to revision ${compacted} are compacted`);
  // Backups alone cannot tell what the cluster did after the last of them, so say where they end.
  if (source.kind !== 'cluster' && isJoined(source)) {
    const { current } = await source.revisions();
    if (from > current) lines.push(`the backups end with revision ${current}`);
  }
  return lines;
}
