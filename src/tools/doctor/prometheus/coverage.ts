/** Says what the series from Prometheus leave out, because a partial history is not health. */

import { counted } from '../../../base/counted.js';
import { MINUTE } from '../../../base/period.js';
import { timeText } from '../log-state.js';
import { ESSENTIAL_READINGS, READING_NAMES, READINGS } from '../series/readings.js';
import { GAP_STEPS, type MemberSeries, type MetricsHistory } from '../series/series.js';
import type { PrometheusApi } from './api.js';
import { type Feed, PEERS, targetOf } from './discovery.js';

/** A restart of a member, its machine or Prometheus takes less. */
const BRIEF_GAP_MILLIS = 5 * MINUTE;
const MAX_LISTED_GAPS = 3;
const DEBUGGING = READING_NAMES.filter((name) => READINGS[name].metric.includes('_debugging_'));

export type OnOmission = (text: string, isFailure: boolean) => void;

export function briefMillis({ start, end, stepMillis }: MetricsHistory): number {
  return Math.max(GAP_STEPS * stepMillis, Math.min(BRIEF_GAP_MILLIS, (end - start) / 2));
}

/**
 * Returns the ids that the members have for peers at the end, or undefined if none tells. In etcd
 * 3.4, only the failing messages tell a member that is down from one that was removed.
 */
export async function readFinalPeers(
  api: PrometheusApi,
  history: MetricsHistory,
  feeds: readonly Feed[],
  scope: readonly string[],
): Promise<ReadonlySet<string> | undefined> {
  const recent = `{${scope}}[${Math.ceil(briefMillis(history) / 1000)}s]`;
  const parts = [
    ...PEERS.map((metric) => `last_over_time(${metric}${recent})`),
    `increase(etcd_network_peer_sent_failures_total${recent}) unless ignoring(To,Local,Remote) ${PEERS[0]}{${scope}}`,
  ];
  const all = await api.at(history.end, parts.join(' or '));
  const rows = all.filter((row) => feeds.some(({ target }) => target === targetOf(row)));
  if (!rows.some(({ labels }) => labels.Remote)) return undefined;
  return new Set(
    rows.flatMap(({ labels, values }) => (values[0] ? (labels.Remote ?? labels.To ?? []) : [])),
  );
}

export function omitUncovered(
  history: MetricsHistory,
  feeds: readonly Feed[],
  finalPeers: ReadonlySet<string> | undefined,
  omit: OnOmission,
): void {
  const { start, end, members } = history;
  const brief = briefMillis(history);
  const knownSince = (id = '') =>
    Math.min(...feeds.map(({ peers }) => peers.get(id) ?? Number.POSITIVE_INFINITY));
  const named = feeds.flatMap(({ peers }) => [...peers.keys()]);
  for (const id of new Set([...named, ...(finalPeers ?? [])])) {
    if (members.some(({ memberId }) => memberId === id)) continue;
    if (finalPeers?.has(id)) omit(`it has no series of the member ${id}`, true);
    else if (Number.isFinite(knownSince(id)))
      omit(`it has no series of ${id}, which was a member for a time`, false);
  }
  for (const member of members) {
    const { name, memberId, times } = member;
    const [first = end, last = start] = [times[0], times.at(-1)];
    // A short gap is harmless only once it has ended.
    const isSilent = end - last > GAP_STEPS * history.stepMillis;
    const hasLeft = isSilent && memberId !== undefined && finalPeers?.has(memberId) === false;
    const isNew = first - start > brief && knownSince(memberId) >= first - brief;
    if (hasLeft)
      omit(`the series of ${name} end at ${timeText(last)}; it seems to have been removed`, false);
    if (isNew) omit(`the series of ${name} begin only at ${timeText(first)}`, false);
    if (isSilent && !hasLeft)
      omit(
        `it has no samples of ${name} from ${timeText(last)} on: that member may be down or frozen`,
        true,
      );
    const lack = lackOf(member, isNew ? first : start, isSilent ? last : end, brief);
    if (lack !== undefined) omit(`it has ${lack}`, true);
  }
  if (!members.some(({ readings }) => DEBUGGING.some((reading) => reading in readings)))
    omit('it has no etcd_debugging_* series, which show watchers, leases and compactions', false);
}

function lackOf(
  { name, times, readings }: MemberSeries,
  start: number,
  end: number,
  brief: number,
): string | undefined {
  const gapsIn = (present: readonly number[]): string => {
    const edges = [start, ...present.filter((time) => time > start && time < end), end];
    const gaps = edges.flatMap((to, at) => {
      const from = edges[at - 1] ?? to;
      return to - from > brief ? `from ${timeText(from)} to ${timeText(to)}` : [];
    });
    const more = gaps.splice(MAX_LISTED_GAPS).length;
    return [...gaps, ...(more > 0 ? [`and in ${counted(more, 'more gap')}`] : [])].join(', ');
  };
  if (times.length < 2) return `fewer than two samples of ${name}`;
  const unscraped = gapsIn(times);
  if (unscraped !== '') return `no samples of ${name} ${unscraped}`;
  for (const reading of ESSENTIAL_READINGS) {
    const values = readings[reading];
    const what = `no ${READINGS[reading].metric} of ${name}`;
    if (values === undefined) return what;
    const gaps = gapsIn(times.filter((_, at) => values[at] !== null));
    if (gaps !== '') return `${what} ${gaps}`;
  }
  return undefined;
}
