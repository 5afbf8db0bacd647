/** Reads the history of one cluster's metrics from Prometheus. */

import { DAY, HOUR, MINUTE } from '../../../base/period.js';
import { shellWord } from '../../../base/shell-word.js';
import { ToolError } from '../../../base/tool-error.js';
import { Omissions } from '../collect/omissions.js';
import type { Facts } from '../facts.js';
import { timeText } from '../log-state.js';
import { READING_NAMES } from '../series/readings.js';
import { GAP_STEPS, type MetricsHistory } from '../series/series.js';
import type { TimeRange } from '../slowness-facts.js';
import { type Grid, LOOKBACK_MILLIS, type PrometheusAccess, PrometheusApi } from './api.js';
import { briefMillis, type OnOmission, omitUncovered, readFinalPeers } from './coverage.js';
import {
  byMember,
  type Feed,
  findClusters,
  HAS_LEADER,
  namesOf,
  scopeOf,
  targetOf,
} from './discovery.js';
import { readMembers } from './member-series.js';
import { matchersFor } from './selector.js';

const DEFAULT_PERIOD_MILLIS = DAY;
/** An incident at the start of the period is compared with this time before it. */
const BASELINE_MILLIS = HOUR;
/** Prometheus refuses more than 11,000. This allows a week in steps of a minute. */
const MAX_POINTS = 10_500;
/** Discovery covers all clusters, so it is coarse. */
const DISCOVERY_POINTS = 100;
/** Intervals are rounded to this, which removes the jitter of scrapes. */
const INTERVAL_UNIT_MILLIS = 50;
const MAX_LISTED_CLUSTERS = 20;
const MAX_LISTED_WARNINGS = 3;
/** For any period: five for discovery, four for the times of samples, and one for the peers. */
export const MAX_QUERIES = READING_NAMES.length + 10;

export interface PrometheusSource {
  /** Has no credential. */
  readonly url: string;
  readonly selector: readonly string[];
  readonly period: TimeRange;
  /** Reads the files of the credentials. @throws ToolError */
  access(): Promise<PrometheusAccess>;
}

/**
 * Adds the history to what the other sources have shown, whose members choose the cluster. Whatever
 * fails becomes an omission, so that the rest of the examination still counts.
 */
export async function withHistory(
  facts: Facts,
  source: PrometheusSource | undefined,
): Promise<Facts> {
  if (source === undefined) return facts;
  const omissions = new Omissions();
  return {
    ...facts,
    history: await readHistory(source, facts, omissions),
    period: source.period,
    omissions: [...facts.omissions, ...omissions.all],
    failures: [...(facts.failures ?? []), ...omissions.failures],
  };
}

async function readHistory(
  source: PrometheusSource,
  facts: Facts,
  omissions: Omissions,
): Promise<MetricsHistory | undefined> {
  const omit: OnOmission = (text, isFailure) =>
    omissions.add(`Prometheus at ${source.url}: ${text}`, isFailure);
  let api: PrometheusApi | undefined;
  try {
    api = new PrometheusApi(await source.access());
    const end = Math.min(source.period.until ?? facts.atMillis, facts.atMillis);
    const start = source.period.since ?? end - DEFAULT_PERIOD_MILLIS;
    if (start >= end) throw new ToolError('failed', 'the period is empty, or in the future');
    // A shorter search might lie between two scrapes.
    const searched = Math.max(end - start, LOOKBACK_MILLIS);
    const step = 1000 * Math.ceil(searched / DISCOVERY_POINTS / 1000);
    const coarse = { start: end - step * Math.floor(searched / step), end, step };
    const clusters = await findClusters(api, coarse, source.selector);
    if (clusters.length === 0) {
      const series = `${HAS_LEADER}{${source.selector}}`.replace(/\{\}$/, '');
      omit(`it has no series ${series} from ${timeText(start)} to ${timeText(end)}`, true);
      return undefined;
    }
    const [feeds, ...others] = clusters.filter((cluster) => mayBeOf(facts, cluster));
    if (feeds && others.length === 0) {
      const selector = selectorOf(feeds, clusters, source);
      return await readCluster(api, feeds, { ...coarse, start }, { ...source, selector }, omit);
    }
    omit(
      feeds
        ? `it has ${clusters.length} clusters; choose one`
        : 'none of its clusters has a member that the other sources name',
      true,
    );
    for (const text of choicesOf(clusters, source)) omissions.add(text, true);
  } catch (error) {
    if (!(error instanceof ToolError)) throw error;
    omit(error.message, true);
  } finally {
    for (const warning of [...(api?.warnings ?? [])].slice(0, MAX_LISTED_WARNINGS))
      omit(`it warns: ${warning}`, true);
  }
  return undefined;
}

function mayBeOf({ members, logs = [] }: Facts, cluster: readonly Feed[]): boolean {
  const ids = [...members.map(({ id }) => id), ...logs.flatMap(({ memberId }) => memberId ?? [])];
  const own = cluster.flatMap(({ memberId, peers }) =>
    memberId ? [memberId, ...peers.keys()] : [],
  );
  return ids.length === 0 || own.length === 0 || ids.some((id) => own.includes(id));
}

function selectorOf(own: Feed[], all: readonly Feed[][], source: PrometheusSource): string[] {
  return [...source.selector, ...matchersFor(own, all.filter((each) => each !== own).flat())];
}

function choicesOf(clusters: readonly Feed[][], source: PrometheusSource): string[] {
  const lines = clusters.slice(0, MAX_LISTED_CLUSTERS).map((feeds) => {
    const matchers = selectorOf(feeds, clusters, source).join();
    const flag = matchers === '' ? '' : `: --prometheus-selector=${shellWord(matchers)}`;
    return `the cluster of ${namesOf(byMember(feeds)).sort().join(', ')}${flag}`;
  });
  const more = clusters.length - lines.length;
  return [...lines.sort(), ...(more > 0 ? [`and ${more} more`] : [])];
}

/** @param period has the step of the discovery */
async function readCluster(
  api: PrometheusApi,
  feeds: readonly Feed[],
  period: Grid,
  { selector, period: { since } }: PrometheusSource,
  omit: OnOmission,
): Promise<MetricsHistory> {
  const scope = scopeOf(feeds, selector);
  // The points are spent on the time that has samples, which may be far shorter than the period.
  const seen = [...new Set(feeds.flatMap(({ times }) => times))];
  const from = Math.max(period.start, Math.min(...seen) - period.step) - BASELINE_MILLIS;
  // One more step, because caches in front of Prometheus round the times of a query down.
  const end = Math.min(period.end, Math.max(...seen) + period.step);
  const window = (2 * (period.step + LOOKBACK_MILLIS)) / 1000;
  const intervals = (await api.at(end, `${HAS_LEADER}{${scope}}[${window}s]`))
    .filter((row) => feeds.some(({ target }) => target === targetOf(row)))
    .flatMap(({ times }) => usualInterval(times) ?? []);
  const shortest = Math.min(MINUTE, ...intervals);
  const step = shortest * Math.ceil((end - from) / MAX_POINTS / shortest);
  // Those caches leave multiples of the step as they are.
  const rounded = (time: number) => step * Math.floor(time / step);
  const grid = { start: rounded(from), end: rounded(Math.min(end + step, period.end)), step };
  const measuredEnd = await endBeforeRepetition(api, grid);
  const members = await readMembers({
    api,
    grid: { ...grid, end: measuredEnd ?? grid.end },
    feeds,
    scope,
    intervals: { shortest, longest: Math.max(shortest, ...intervals) },
    onFailure: (reason) => omit(reason, true),
  });
  const first = Math.min(...members.map(({ times }) => times[0] ?? end));
  const usual = Math.max(...members.map(({ times }) => usualInterval(times) ?? 0));
  // A member that seldom answers must not pass for one that is seldom scraped.
  const stepMillis = Math.max(step, Math.min(usual, LOOKBACK_MILLIS));
  // A shorter period might lie between two scrapes.
  const last = measuredEnd ?? period.end;
  const start = Math.min(period.start, last - (GAP_STEPS + 1) * stepMillis);
  const history = { start: Math.max(start, first), end: last, stepMillis, members };
  // Only a period that the user has chosen must be covered.
  if (first - period.start > briefMillis({ ...history, start: period.start }))
    omit(`its series begin only at ${timeText(first)}`, since !== undefined);
  omitUncovered(history, feeds, await readFinalPeers(api, history, feeds, scope), omit);
  return { ...history, members: members.filter(({ times }) => times.length > 0) };
}

/**
 * VictoriaMetrics fills the last half minute of a range with an older value, so all counters seem to
 * stand still. It does that to any result, so the time itself shows where the repetition begins.
 * @returns undefined if nothing is repeated
 */
async function endBeforeRepetition(api: PrometheusApi, grid: Grid): Promise<number | undefined> {
  const start = Math.max(grid.start, grid.end - grid.step * Math.ceil(LOOKBACK_MILLIS / grid.step));
  const [{ times = [], values = [] } = {}] = await api.over({ ...grid, start }, 'vector(time())');
  const repeatedAt = values.findIndex((value, at) => value === values[at - 1]);
  return repeatedAt < 0 ? undefined : times[repeatedAt - 1];
}

function usualInterval(times: readonly number[]): number | undefined {
  const intervals = times.slice(1).map((time, at) => time - (times[at] ?? time));
  const median = intervals.sort((a, b) => a - b)[(intervals.length - 1) >> 1];
  return median && INTERVAL_UNIT_MILLIS * Math.max(1, Math.round(median / INTERVAL_UNIT_MILLIS));
}
