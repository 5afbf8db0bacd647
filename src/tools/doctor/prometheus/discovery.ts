/**
 * Finds etcd's members in Prometheus, and their clusters. No metric has the id of a cluster, and
 * jobs have any name, so this goes by the ids of members and their peers.
 */

import { groupedBy } from '../../../base/maps.js';
import { type Grid, LOOKBACK_MILLIS, type PrometheusApi, type Row } from './api.js';
import { type Labels, labelNames, labelValues, oneOf } from './selector.js';

export const HAS_LEADER = 'etcd_server_has_leader';
export const SERVER_ID = 'etcd_server_id';
/** etcd 3.4 has only the second. A removed member stays in both, with the value 0. */
export const PEERS = ['etcd_network_known_peers', 'etcd_network_active_peers'];
/** The labels of those metrics themselves. All others are those of the scraped target. */
const OWN_LABELS = ['__name__', 'server_id', 'Local', 'Remote', 'To'];
/** Members that name no peers count as one cluster if they agree in these labels. */
const HOME_LABELS = ['cluster', 'namespace', 'job'];
/** Proxies refuse URLs of more than 8 kB, and encoding may triple a matcher. */
const MAX_MATCHER_CHARACTERS = 400;
/** The start of a process is told by the member's clock, and a scrape by that of Prometheus. */
const CLOCK_SLACK_SECONDS = 5;

/** One member as one target shows it. A second job, a replica or a new pod makes another feed. */
export interface Feed {
  readonly labels: Labels;
  /** See {@link targetOf}. */
  readonly target: string;
  /** The label `server_id`. */
  readonly serverId: string | undefined;
  readonly memberId: string | undefined;
  /** The ends of the steps in which it was scraped. */
  readonly times: readonly number[];
  /** Each peer's id, with a time by which it was a member; infinite if that was never seen. */
  readonly peers: ReadonlyMap<string, number>;
  /** The start of each process, with a time until which it surely ran, in seconds. */
  readonly processes: ReadonlyMap<number, number>;
  readonly leadsAt: ReadonlyMap<number, number>;
}

function targetLabels(labels: Labels): Labels {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => !OWN_LABELS.includes(name)));
}

/** Returns what all series of one scraped target have in common. */
export function targetOf({ labels }: Row): string {
  return JSON.stringify(Object.entries(targetLabels(labels)).sort());
}

/** Returns matchers that spare Prometheus the series of other programs, such as `process_*`. */
export function scopeOf(series: readonly (Row | Feed)[], selector: readonly string[]): string[] {
  const matchers = ['job', 'instance'].map((name) => oneOf(name, labelValues(series, name)));
  return [...selector, ...matchers.filter(({ length }) => length <= MAX_MATCHER_CHARACTERS)];
}

/** Returns the feeds of each cluster. Makes five queries. */
export async function findClusters(
  api: PrometheusApi,
  grid: Grid,
  selector: readonly string[],
): Promise<Feed[][]> {
  const ever = (metric: string) => `max_over_time(${metric}{${selector}}[${grid.step / 1000}s])`;
  const rows = await api.over(
    grid,
    `${ever(SERVER_ID)} or ignoring(server_id) ${ever(HAS_LEADER)}`,
  );
  // A proxy, or another program that contains etcd's code, has neither an id nor ever a leader.
  const hasIds = rows.some(({ labels }) => labels.server_id);
  const servers = rows.filter(({ values }) => !hasIds || values.includes(1));
  if (servers.length === 0) return [];
  const scope = `{${scopeOf(servers, selector)}}`;
  const byTarget = async (query: string) => groupedBy(await api.over(grid, query), targetOf);
  const peers = await byTarget(PEERS.map(ever).join(' or '));
  const starts = await byTarget(`process_start_time_seconds${scope} and ${HAS_LEADER}${scope}`);
  const scrapes = groupedBy(await api.at(grid.end, `timestamp(${HAS_LEADER}${scope})`), targetOf);
  const leads = await byTarget(`etcd_server_is_leader${scope}`);
  const siblings = groupedBy(servers, targetOf);
  const feeds = servers.map((row): Feed => {
    const target = targetOf(row);
    const ofPeers = peers.get(target) ?? [];
    const memberId = [row, ...(siblings.get(target) ?? []), ...ofPeers]
      .map(({ labels }) => labels.server_id ?? labels.Local)
      .find(Boolean);
    const scraped = new Map(pointsOf(scrapes.get(target)));
    // If a target has passed to another member, its processes may be of either.
    const started = siblings.get(target)?.length === 1 ? pointsOf(starts.get(target)) : [];
    return {
      labels: targetLabels(row.labels),
      target,
      serverId: row.labels.server_id,
      memberId,
      times: row.times,
      peers: new Map(
        ofPeers
          .filter(({ labels }) => labels.Local === memberId)
          .map(({ labels, times, values }) => [
            labels.Remote ?? '',
            times[values.indexOf(1)] ?? Number.POSITIVE_INFINITY,
          ]),
      ),
      processes: new Map(
        started.map(([time, start]) => [
          start,
          scraped.get(time) ?? (time - LOOKBACK_MILLIS) / 1000,
        ]),
      ),
      leadsAt: new Map(pointsOf(leads.get(target))),
    };
  });
  return connected(feeds, seemOfOneCluster).flatMap(withoutRivals);
}

function pointsOf([row]: readonly Row[] = []): (readonly [time: number, value: number])[] {
  return row?.times.map((time, at) => [time, row.values[at] ?? Number.NaN]) ?? [];
}

/** Returns the feeds of each member of a cluster. */
export function byMember(cluster: readonly Feed[]): Feed[][] {
  return connected(cluster, seemOneMember);
}

function seemOneMember(a: Feed, b: Feed): boolean {
  if (a.memberId && b.memberId) return a.memberId === b.memberId;
  const share = (name: string) => a.labels[name] !== undefined && a.labels[name] === b.labels[name];
  return share('instance') || (share('pod') && shareHome(a, b));
}

function shareHome(a: Feed, b: Feed): boolean {
  return HOME_LABELS.every((name) => a.labels[name] === b.labels[name]);
}

function seemOfOneCluster(a: Feed, b: Feed): boolean {
  if (a.target === b.target || seemOneMember(a, b)) return true;
  if (a.peers.size + b.peers.size === 0) return shareHome(a, b);
  return a.peers.has(b.memberId ?? '') || b.peers.has(a.memberId ?? '');
}

/** Clusters with the same settings have the same ids. The coarsest label that can, parts them. */
function withoutRivals(feeds: Feed[]): Feed[][] {
  const isOne = (group: Feed[]) => !group.some((a) => group.some((b) => areRivals(a, b)));
  if (isOne(feeds)) return [feeds];
  const partings = labelNames(feeds)
    .map((name) => [...groupedBy(feeds, ({ labels }) => labels[name] ?? '').values()])
    .filter(({ length }) => length > 1)
    .sort((a, b) => a.length - b.length);
  return partings.find((each) => each.every(isOne)) ?? partings[0]?.flatMap(withoutRivals) ?? [];
}

/** A member is not two processes at once, and a cluster does not mostly have two leaders. */
function areRivals(a: Feed, b: Feed): boolean {
  if (a.target === b.target) return false;
  if (!seemOneMember(a, b)) {
    if (a.peers.size + b.peers.size > 0) return false;
    const shared = [...a.leadsAt].filter(([time]) => b.leadsAt.has(time));
    const both = shared.filter(([time, leads]) => leads && b.leadsAt.get(time));
    return both.length > shared.length / 2;
  }
  if ([...a.processes.keys()].some((start) => b.processes.has(start))) return false;
  return [...a.processes].some(([start, end]) =>
    [...b.processes].some(
      ([from, to]) => Math.min(end, to) - Math.max(start, from) > CLOCK_SLACK_SECONDS,
    ),
  );
}

function connected(feeds: readonly Feed[], areLinked: typeof areRivals): Feed[][] {
  let groups: Feed[][] = [];
  for (const feed of feeds) {
    const linked = groups.filter((group) => group.some((other) => areLinked(feed, other)));
    groups = [...groups.filter((group) => !linked.includes(group)), [...linked.flat(), feed]];
  }
  return groups;
}

/** Returns a name for each member: the latest value of a label in which they all differ. */
export function namesOf(members: readonly (readonly Feed[])[]): string[] {
  const latest = members.map((feeds) =>
    feeds.toSorted((a, b) => (b.times.at(-1) ?? 0) - (a.times.at(-1) ?? 0)),
  );
  const [pods = [], instances = []] = ['pod', 'instance'].map((name) =>
    latest.map((feeds) => feeds.map(({ labels }) => labels[name]).find(Boolean)),
  );
  return latest.map(([feed], at) => {
    const unique = [pods, instances].find(
      (names) => names[at] && names.indexOf(names[at]) === names.lastIndexOf(names[at]),
    );
    const place = pods[at] ?? instances[at] ?? 'member';
    return unique?.[at] ?? `${place} (${feed?.memberId ?? at + 1})`;
  });
}
