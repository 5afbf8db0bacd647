import type { KeyText } from '../../base/bytes.js';
import { DAY, SECOND } from '../../base/period.js';
import { prefixOf } from '../../tools/files/keys/disk-usage.js';
import { restoreText } from '../../tools/read/restore-text.js';
import { restoresIn } from '../../tools/sources/restores.js';
import type { Changes } from './changes.js';
import { countsOf, type IndexedChange } from './indexed-change.js';
import type { Activity, Lane, Span } from './page/api.js';
import type { Query } from './page/query.js';
import type { ShownSource } from './shown-source.js';

/*
 * Computes the page's timeline: a bar chart of the writes and deletions in a span of revisions. A
 * *column* is one bar's interval of time or of revisions. A *lane* is one row of bars, for the keys
 * with one prefix.
 */

const MAX_COLUMNS = 120;
const MIN_COLUMNS = 30;
const MAX_LANES = 8;
/**
 * The page's menu offers at most `namespaces` namespaces. They are collected from the keys of the
 * newest `changes` changes.
 */
const OFFERED = { namespaces: 500, changes: 20_000 };
/** The possible widths of a column, in seconds. Wider columns are multiples of a day. */
const SECONDS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21_600, 43_200];
const DAY_SECONDS = DAY / SECOND;

/**
 * Counts the writes and deletions of a span, by prefix and by time or revision. Like the list below
 * the timeline, it leaves out Kubernetes' routine changes, unless the query asks for them.
 */
export async function activity(
  source: ShownSource,
  list: Changes,
  query: Query,
  signal: AbortSignal,
): Promise<Activity> {
  const prefix = source.within(query.prefix);
  const span = await source.span(query, signal);
  const [{ changes: all, ...read }] = await Promise.all([
    query.routine === undefined
      ? source.index.readOrCount(prefix, span, signal, query.namespace)
      : source.index.read(prefix, span, signal, query.namespace),
    source.awaitTimes(signal, span),
  ]);
  const { changes, countsStatusesBefore } =
    query.routine === undefined
      ? await list.unfolded(prefix, all, signal)
      : { changes: all, countsStatusesBefore: undefined };
  const times = query.axis === 'revision' ? undefined : estimatedTimes(source, changes);
  const places = times ?? changes.map(({ revision }) => revision);
  const gaps = source.gapsOf(read).map((gap) => placedGap(source, gap, read, changes, times));
  const axis = axisOf(places, gaps, times !== undefined);
  const { columnOf, length } = axis;
  const changeColumns = places.map(columnOf);
  const keys = new Set(all.slice(-OFFERED.changes).map(({ key }) => key));
  const namespaces = new Set(Array.from(keys, (key) => source.index.namespaceOf(key)));
  return {
    ...read,
    axis: { unit: times ? 'time' : 'revision', start: axis.start, step: axis.step },
    columns: revisionsOfColumns(changes, changeColumns, gaps, axis),
    lanes: lanesOf(changes, laneNames(changes, prefix, source.separator), changeColumns, length),
    gaps: gaps.map(({ gap, start, end }) => ({
      ...gap,
      columns: [columnOf(start), columnOf(end)],
    })),
    restores: restoresIn(source.keys, read).map(restoreText),
    namespaces: [...namespaces].filter(Boolean).sort().slice(0, OFFERED.namespaces),
    evidence: source.chronology?.evidence ?? (source.timesFailure === undefined ? undefined : []),
    countsStatusesBefore,
    isEstimate: changes.some(({ revision, time }) => !source.timeOf(revision, time).isExact),
  };
}

/** A gap of the history, with where it starts and ends on the axis. */
interface PlacedGap {
  readonly gap: Span;
  readonly start: number;
  readonly end: number;
}

/** Divides the times or the revisions into columns of the width `step`. */
interface Axis {
  readonly start: number;
  readonly step: number;
  /** The number of columns. */
  readonly length: number;
  columnOf(place: number): number;
}

/**
 * Finds where on the axis the shown part of a gap begins and ends. If the times of the gap's
 * revisions are not known, the gap is drawn from the change before it to the change after it.
 * @param times the time of each change; undefined if the axis shows revisions instead of times
 */
function placedGap(
  source: ShownSource,
  gap: Span,
  shown: Span,
  changes: readonly IndexedChange[],
  times: readonly number[] | undefined,
): PlacedGap {
  const [from, to] = [Math.max(gap.from, shown.from), Math.min(gap.to, shown.to)];
  if (times === undefined) return { gap, start: from, end: to };
  const before = times[changes.findLastIndex(({ revision }) => revision < from)];
  const after = times[changes.findIndex(({ revision }) => revision > to)];
  const start = source.timeOf(from).notBefore ?? before ?? times[0] ?? 0;
  const end = source.timeOf(to).notAfter ?? after ?? times.at(-1) ?? 0;
  return { gap, start, end: Math.max(start, end) };
}

/** @param places the time or the revision of each change, in ascending order */
function axisOf(places: readonly number[], gaps: readonly PlacedGap[], isTime: boolean): Axis {
  const ends = [
    ...places.slice(0, 1),
    ...places.slice(-1),
    ...gaps.flatMap(({ start, end }) => [start, end]),
  ].sort((a, b) => a - b);
  const [first = 0, last = 0] = [ends[0], ends.at(-1)];
  const step = isTime ? 1000 * secondsStep((last - first) / 1000) : roundStep(last - first);
  const lastColumn = Math.floor(last / step);
  // Empty columns are added on the left, so that a few changes do not become very wide bars. No
  // column lies before revision 0.
  const firstColumn = Math.max(0, Math.min(Math.floor(first / step), lastColumn + 1 - MIN_COLUMNS));
  return {
    start: firstColumn * step,
    step,
    length: lastColumn - firstColumn + 1,
    columnOf: (place) => Math.floor(place / step) - firstColumn,
  };
}

/** Returns the revisions that a click on each column selects; null for an empty column. */
function revisionsOfColumns(
  changes: readonly IndexedChange[],
  changeColumns: readonly number[],
  gaps: readonly PlacedGap[],
  { length, columnOf }: Axis,
): (Span | null)[] {
  const columns = new Array<Span | null>(length).fill(null);
  for (const [at, { revision, counted }] of changes.entries()) {
    const column = changeColumns[at] ?? 0;
    columns[column] = { from: columns[column]?.from ?? counted?.from ?? revision, to: revision };
  }
  // A gap can be selected only as a whole, because no state inside it is known.
  for (const { gap, start, end } of gaps) {
    for (let at = columnOf(start); at <= columnOf(end); at++) {
      const { from, to } = columns[at] ?? gap;
      columns[at] = { from: Math.min(from, gap.from), to: Math.max(to, gap.to) };
    }
  }
  return columns;
}

/**
 * Counts the changes in the busiest lanes, and all others in a last lane without a prefix.
 * @param names the lane of each change
 */
function lanesOf(
  changes: readonly IndexedChange[],
  names: readonly KeyText[],
  changeColumns: readonly number[],
  length: number,
): Lane[] {
  const lanes = new Map(
    busiest(names, changes).map((name) => [name, newLane(name, length)] as const),
  );
  const rest = newLane(undefined, length);
  for (const [at, change] of changes.entries()) {
    const column = changeColumns[at] ?? 0;
    const [lane, counts] = [lanes.get(names[at] ?? '') ?? rest, countsOf(change)];
    lane.writes[column] = (lane.writes[column] ?? 0) + counts.writes;
    lane.deletions[column] = (lane.deletions[column] ?? 0) + counts.deletions;
  }
  const hasRest = [...rest.writes, ...rest.deletions].some((count) => count > 0);
  return [...lanes.values(), ...(hasRest ? [rest] : [])];
}

function newLane(prefix: KeyText | undefined, length: number) {
  const zeros = () => new Array<number>(length).fill(0);
  return { prefix, writes: zeros(), deletions: zeros() } satisfies Lane;
}

/**
 * Returns an estimated time for each change, in ascending order. Returns undefined if the times are
 * too poor for a time axis: a change has no time at all, fewer than half of them have both an
 * earliest and a latest time, or all lie within two seconds. In a backup, for example, it may only
 * be known that the changes were made before the backup. The axis then shows revisions.
 */
function estimatedTimes(
  source: ShownSource,
  changes: readonly IndexedChange[],
): number[] | undefined {
  const times: number[] = [];
  let bounded = 0;
  for (const { revision, time } of changes) {
    const { notBefore, notAfter } = source.timeOf(revision, time);
    const [low, high] = [notBefore ?? notAfter, notAfter ?? notBefore];
    if (low === undefined || high === undefined) return undefined;
    if (notBefore !== undefined && notAfter !== undefined) bounded++;
    times.push(Math.max((low + high) / 2, times.at(-1) ?? 0));
  }
  const isSpread = (times.at(-1) ?? 0) - (times[0] ?? 0) >= 2000;
  return isSpread && 2 * bounded >= changes.length ? times : undefined;
}

/**
 * Returns the smallest column width of 1, 2, 5, 10, 20, … at which a distance on the axis takes
 * fewer than {@link MAX_COLUMNS} columns.
 */
function roundStep(distance: number): number {
  for (let power = 1; ; power *= 10) {
    const factor = [1, 2, 5].find((each) => distance < each * power * MAX_COLUMNS);
    if (factor !== undefined) return factor * power;
  }
}

function secondsStep(seconds: number): number {
  const step = SECONDS.find((each) => seconds < each * MAX_COLUMNS);
  return step ?? DAY_SECONDS * roundStep(seconds / DAY_SECONDS);
}

/** Returns the lane of each change: the shortest prefixes that tell the changes apart. */
function laneNames(
  changes: readonly IndexedChange[],
  prefix: KeyText,
  separator: KeyText,
): KeyText[] {
  // If the user has chosen no prefix, a lane is named by the first two parts of a key, such as
  // `/registry/pods/`, which is one Kubernetes resource. As long as all changes fall into one lane,
  // the next part of the key is added to the names.
  let depth = prefix === '' ? 2 : 1;
  for (let shared = prefix; ; depth = 1) {
    const { length } = shared;
    const names = changes.map(({ key }) => shared + prefixOf(key.slice(length), separator, depth));
    const [first = shared] = names;
    if (names.some((name) => name !== first)) {
      return names.map((name, at) => name || (changes[at]?.key ?? ''));
    }
    if (first === shared) {
      const keys = changes.map(({ key }) => key);
      return shared === '' || new Set(keys).size <= MAX_LANES ? keys : names;
    }
    shared = first;
  }
}

/**
 * Chooses the lanes with the most changes, and returns them in the order of their keys. A deletion
 * counts tenfold, because deletions are what people look for.
 */
function busiest(names: readonly KeyText[], changes: readonly IndexedChange[]): KeyText[] {
  const weights = new Map<KeyText, number>();
  for (const [at, change] of changes.entries()) {
    const [name, { writes, deletions }] = [names[at] ?? '', countsOf(change)];
    weights.set(name, (weights.get(name) ?? 0) + writes + 10 * deletions);
  }
  const ranked = [...weights].sort(([, a], [, b]) => b - a).slice(0, MAX_LANES);
  return ranked.map(([name]) => name).sort();
}
