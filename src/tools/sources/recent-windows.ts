import { hasLog, isJoined, isRunning, sourceAt } from './abilities.js';
import { lossesIn, newestFirst } from './gaps.js';
import type { KeySource, RevisionSpan, SourceRange } from './source.js';

/** The first window has this many revisions, and each further one this many times the last. */
const FIRST_WINDOW = 250;
const GROWTH = 4;
/** {@link uncompactedStart} gives no longer window, because it is read in addition if it fails. */
const MAX_OWN_REVISIONS = 4_000;

/**
 * For a search that may end with the newest changes. If a running cluster would suffer from a read of
 * the whole span, this returns ever earlier revisions from which on to look first, as long as that is
 * cheap. For any other source, and for a short history, there are none.
 */
export async function recentStarts(
  source: KeySource,
  range: SourceRange,
  span: { readonly from: number; readonly to: number | undefined },
): Promise<number[]> {
  const cluster = source.kind === 'cluster' ? await sourceAt(source, undefined) : source;
  if (!isRunning(cluster)) return [];
  const { current, compacted } = await cluster.revisions();
  const [oldest, to] = [Math.max(span.from, compacted + 1), Math.min(span.to ?? current, current)];
  if (oldest > to || !(await cluster.isCostly(range, { from: oldest, to }))) return [];
  const starts: number[] = [];
  for (let width = FIRST_WINDOW; to - width >= oldest; width *= GROWTH) {
    const from = to - width + 1;
    if (await cluster.isCostly(range, { from, to })) break;
    starts.push(from);
  }
  return starts;
}

/**
 * For a search that may end with the newest changes of a cluster that is joined with its backups.
 * Returns the revision from which on the cluster itself has the history, if that is short. If the
 * search ends there, it needs no backup, and their gaps do not concern it.
 */
export async function uncompactedStart(
  source: KeySource,
  span: { readonly from: number; readonly to: number | undefined },
): Promise<number[]> {
  if (!isJoined(source) || source.kind !== 'cluster') return [];
  const { current, compacted } = await (await sourceAt(source, undefined)).revisions();
  const length = Math.min(span.to ?? current, current) - compacted;
  return span.from < compacted && length > 0 && length <= MAX_OWN_REVISIONS ? [compacted + 1] : [];
}

/**
 * Like {@link recentStarts}, for files and backups. A window has at most a quarter of the span, so
 * those that fail add little to the read of the whole. There are none if the span is known to lack
 * changes, or is to begin within a log, because only the whole read reports what is missing.
 */
export async function recentStartsInFiles(
  source: KeySource,
  span: { readonly from: number; readonly to: number | undefined },
): Promise<number[]> {
  const revisions = await source.revisions();
  const { current, compacted } = revisions;
  const to = Math.min(span.to ?? current, current);
  const unread = hasLog(source)
    ? ((await source.database?.revisions())?.compacted ?? to)
    : compacted;
  const oldest = Math.max(span.from, unread + 1);
  const isLost = span.from > 0 && Math.max(2, span.from) <= unread;
  if (isLost || lossesIn(revisions, oldest, to).length > 0) return [];
  const starts: number[] = [];
  for (let width = FIRST_WINDOW; to - GROWTH * width >= oldest; width *= GROWTH)
    starts.push(to - width + 1);
  return starts;
}

/**
 * For the search of a last change. Like `newestFirst`, but divides the long history of a running
 * cluster further.
 */
export async function* inGrowingWindows(
  source: KeySource,
  range: SourceRange,
): AsyncGenerator<RevisionSpan> {
  for await (const span of newestFirst(source)) {
    let { to } = span;
    for (const from of await recentStarts(source, range, span)) {
      yield { from, to };
      to = from - 1;
    }
    yield { from: span.from, to };
  }
}
