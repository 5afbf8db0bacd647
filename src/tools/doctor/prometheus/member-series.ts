/**
 * Reads the series of one cluster. A range query repeats the last sample at each step, so the true
 * time of each sample is read too. The values are raw, because `rate()` blurs a short incident.
 */

import { ToolError } from '../../../base/tool-error.js';
import { READING_NAMES, READINGS, type Reading } from '../series/readings.js';
import { type MemberSeries, readingsOf, type Series } from '../series/series.js';
import type { Grid, PrometheusApi, Row } from './api.js';
import { byMember, type Feed, HAS_LEADER, namesOf, SERVER_ID, targetOf } from './discovery.js';
import { labelName, labelNames, oneOf } from './selector.js';

/** Prometheus computes one reply while another is parsed. More would burden a shared server. */
const PARALLEL_QUERIES = 2;
/** After these, the server is taken to be down, since each further query might wait in vain. */
const MAX_FAILED_QUERIES = 3;
/** A sample that is older than this many scrape intervals shows that a scrape was missed. */
const STALE_INTERVALS = 1.5;
/**
 * This many times of scrapes make a reply of 5 MB. Beyond it, a sample gets the time of its step.
 * Rates stay right, because a step is a multiple of the scrape interval.
 */
const MAX_EXACT_SCRAPES = 250_000;

export interface SeriesRequest {
  readonly api: PrometheusApi;
  readonly grid: Grid;
  readonly feeds: readonly Feed[];
  readonly scope: readonly string[];
  /** The scrape intervals of the feeds, in ms. */
  readonly intervals: { readonly shortest: number; readonly longest: number };
  readonly onFailure: (reason: string) => void;
}

/** The values of a row by the number of their step. It takes no memory before or after them. */
class Column {
  readonly count: number;
  readonly #first: number;
  readonly #values: Float64Array;

  constructor({ times, values }: Row, { start, end, step }: Grid) {
    const numberOf = (time = start) => Math.round((Math.min(time, end) - start) / step);
    this.count = times.length;
    this.#first = Math.max(0, numberOf(times[0]));
    this.#values = new Float64Array(Math.max(0, numberOf(times.at(-1)) - this.#first + 1));
    this.#values.fill(Number.NaN);
    values.forEach((value, at) => {
      this.#values[numberOf(times[at]) - this.#first] = value;
    });
  }

  at(number: number): number | null {
    const value = this.#values[number - this.#first] ?? Number.NaN;
    return Number.isFinite(value) ? value : null;
  }
}

type Columns = Map<Reading, Column>;

interface ReadFeed {
  readonly columns: Columns;
  /** The times of its samples, as they were before and after the values were read. */
  readonly before: Column;
  readonly after: Column | undefined;
}

/** Makes one query for each reading, and two more. @throws ToolError */
export async function readMembers(request: SeriesRequest): Promise<MemberSeries[]> {
  const [early, values, late] = [
    await readScrapeTimes(request),
    await readValues(request),
    await readScrapeTimes(request),
  ];
  const members = byMember(request.feeds);
  const names = namesOf(members);
  const series = members.map((feeds, at) => {
    const read = feeds.flatMap(({ target, serverId = '' }) => {
      const [before, after] = [early, late].map((times) => times.get(target + serverId));
      const columns = values.get(target);
      return before && columns ? { columns, before, after } : [];
    });
    const memberId = feeds.find((feed) => feed.memberId)?.memberId;
    return { name: names[at] ?? '', memberId, ...joined(read, request) };
  });
  return series.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** `timestamp()` would be simpler, but its cost is quadratic in Prometheus 2.42: minutes for a week. */
async function readScrapeTimes(request: SeriesRequest): Promise<Map<string, Column>> {
  const { api, grid, scope, feeds, intervals } = request;
  const metrics = new Set(feeds.map(({ serverId }) => (serverId ? SERVER_ID : HAS_LEADER)));
  const series = `{${[oneOf('__name__', [...metrics]), ...scope]}}`;
  const span = grid.end - grid.start;
  const recent = Math.min(grid.step, STALE_INTERVALS * intervals.longest);
  const rows =
    (metrics.size * feeds.length * span) / intervals.shortest <= MAX_EXACT_SCRAPES
      ? await api.at(grid.end, `${series}[${span}ms]`)
      : await api.over(grid, `count_over_time(${series}[${recent}ms])`);
  return new Map(
    rows.map((row) => [targetOf(row) + (row.labels.server_id ?? ''), latestScrapes(row, grid)]),
  );
}

/** Returns for each step the time of the last sample up to it. */
function latestScrapes({ labels, times: scrapes }: Row, grid: Grid): Column {
  const [times, values]: [number[], number[]] = [[], []];
  for (
    let time = grid.start, next = 0;
    time <= grid.end && next < scrapes.length;
    time += grid.step
  ) {
    while ((scrapes[next] ?? Number.POSITIVE_INFINITY) <= time) next++;
    const latest = scrapes[next - 1];
    if (latest === undefined) continue;
    times.push(time);
    values.push(latest);
  }
  return new Column({ labels, times, values }, grid);
}

/** Returns the columns of each target. The rows of other targets are dropped. */
async function readValues(request: SeriesRequest): Promise<Map<string, Columns>> {
  const { api, grid, feeds, scope, onFailure } = request;
  const columns = new Map<string, Columns>(feeds.map(({ target }) => [target, new Map()]));
  const kept = labelNames(feeds).map(labelName);
  const waiting = READING_NAMES.values();
  let failed = 0;
  const work = async (): Promise<void> => {
    for (const reading of waiting) {
      if (failed >= MAX_FAILED_QUERIES) return;
      const { metric, labels } = READINGS[reading];
      const own = Object.entries(labels).map(([name, values]) => oneOf(name, values));
      try {
        const rows = await api.over(grid, `sum by(${kept}) (${metric}{${[...scope, ...own]}})`);
        for (const row of rows) columns.get(targetOf(row))?.set(reading, new Column(row, grid));
      } catch (error) {
        if (!(error instanceof ToolError)) throw error;
        failed++;
        onFailure(`the query for ${metric} failed: ${error.message}`);
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_QUERIES }, work));
  if (failed >= MAX_FAILED_QUERIES) throw new ToolError('failed', 'too many queries failed');
  return columns;
}

function hasValues(columns: Columns, number: number): boolean {
  for (const [reading, column] of columns) {
    if (READINGS[reading].metric.startsWith('etcd_') && column.at(number) !== null) return true;
  }
  return false;
}

/** Takes each point from the most complete feed that was scraped then. */
function joined(feeds: ReadFeed[], { grid, intervals }: SeriesRequest): Series {
  feeds.sort((a, b) => b.columns.size - a.columns.size || b.before.count - a.before.count);
  const points: { time: number; number: number; columns: Columns }[] = [];
  for (let number = 0; grid.start + number * grid.step <= grid.end; number++) {
    const scrapes = feeds.flatMap(({ before, after, columns }) => {
      const time = before.at(number);
      // If a scrape arrived between the queries, the values may be of either.
      if (time === null || time !== after?.at(number)) return [];
      // A later scrape that has failed hides the sample from this step.
      return hasValues(columns, number) ? { time, number, columns } : [];
    });
    const staleBefore = grid.start + number * grid.step - STALE_INTERVALS * intervals.longest;
    const fresh = scrapes.find(({ time }) => time >= staleBefore) ?? scrapes[0];
    if (fresh && fresh.time > (points.at(-1)?.time ?? 0)) points.push(fresh);
  }
  const readings = readingsOf(points, ({ columns, number }, name) => columns.get(name)?.at(number));
  return { times: points.map(({ time }) => time), readings };
}
