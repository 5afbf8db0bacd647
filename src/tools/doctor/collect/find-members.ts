/**
 * Decides which cluster the doctor examines, and finds its members. On a bad day the servers
 * disagree: a member that was restored alone, or started without its data, runs as a cluster of its
 * own. So each running member's view of its cluster is collected, and the view that most members
 * share wins.
 */

import { isDeepStrictEqual } from 'node:util';
import { errorText } from '../../../client/errors.js';
import { groupByCluster } from '../../../client/one-cluster.js';
import type { MemberFacts, PortFacts } from '../facts.js';
import { shareAddress } from '../urls.js';
import { type ClusterAccess, ExaminedServer } from './examined-server.js';
import type { Omissions } from './omissions.js';
import type { PortSurvey } from './port-survey.js';
import { membersIn } from './status-from-metrics.js';

export interface Search {
  readonly endpoints: readonly string[];
  readonly access: ClusterAccess;
  /** The members listed in data directories; used if no running member lists them. */
  readonly formerMembers: readonly MemberFacts[];
  readonly survey: PortSurvey;
  readonly omissions: Omissions;
}

export interface FoundCluster {
  /** The servers at the endpoints that the user has named. */
  readonly named: readonly ExaminedServer[];
  readonly examined: readonly ExaminedServer[];
  readonly members: readonly MemberFacts[];
  readonly clusterId: string | undefined;
}

/**
 * The cluster that one running member believes it is in, as it says at its client or its peer port.
 */
interface View {
  /** Empty if it is not known. */
  readonly clusterId: string;
  readonly memberId: string;
  readonly members: readonly MemberFacts[] | undefined;
  /** Undefined for a peer port; empty if the member has no leader. */
  readonly leaderId?: string;
  readonly revision?: number;
}

/**
 * Chooses the cluster to examine, and connects to all of its members. The answers of servers that
 * belong to another cluster are set aside, in the field `stranger` of their facts.
 */
export async function findMembers(search: Search): Promise<FoundCluster> {
  const { endpoints, access, formerMembers, survey, omissions } = search;
  const named = await Promise.all(
    [...new Set(endpoints)].map((endpoint) => ExaminedServer.ask(endpoint, access, survey)),
  );
  const namedViews = named.flatMap((server) => viewOf(server) ?? []);
  // If no named server has a leader, they may be the ones that are in the wrong cluster. Get the
  // views of the other members from their peer ports before choosing.
  if (namedViews.every(({ leaderId }) => leaderId === '')) {
    for (const view of namedViews) survey.askPeers(view.members ?? []);
  }
  let chosen = majorityView([...namedViews, ...relevantViews(namedViews, await survey.results())]);

  const known = chosen?.members ?? (formerMembers.length > 0 ? formerMembers : membersOf(named));
  survey.askPeers(known);
  // In a single-member cluster, the server that answered must be that member, so skip its URLs.
  const unnamed = known.filter(({ clientUrls }) => {
    return known.length > 1 && !named.some((server) => server.isAt(clientUrls));
  });
  const asked = await Promise.all(unnamed.map((member) => askMember(member, search)));
  const others = asked.flat();
  // No running member has listed the members so far. One of those that were just asked may have.
  if (chosen?.members === undefined) {
    const views = others.flatMap((server) => viewOf(server) ?? []);
    const fitting = views.filter((view) => unnamed.some(({ id }) => id === view.memberId));
    chosen = majorityView([...namedViews, ...fitting]);
  }

  for (const server of [...named, ...others]) {
    const expected = unnamed[asked.findIndex((servers) => servers.includes(server))];
    excludeIfUnexpected(server, chosen, expected);
  }
  excludeClones(named);
  if (chosen?.members === undefined) explainMissingList(named, others, omissions);
  const members = chosen?.members ?? known;
  survey.askPeers(members);
  // Prefer a member's advertised URL. An address that no member advertises may belong to a load
  // balancer or a proxy, which forwards to a different member each time.
  const reachedAtOwnUrl = others.flatMap(({ status }) => status?.memberId ?? []);
  const reachedDirectly = named.flatMap(({ status, isProxy }) =>
    isProxy ? [] : (status?.memberId ?? []),
  );
  const kept = named.filter(({ status, isProxy }) => {
    const id = status?.memberId ?? '';
    return !reachedAtOwnUrl.includes(id) && !(isProxy && reachedDirectly.includes(id));
  });
  return {
    named,
    examined: [...kept, ...others],
    members,
    clusterId: chosen?.clusterId || undefined,
  };
}

/**
 * Excludes a server that is of another cluster than the chosen one, or is another member than the
 * `expected` one, which advertises its endpoint.
 */
function excludeIfUnexpected(
  server: ExaminedServer,
  chosen: View | undefined,
  expected: MemberFacts | undefined,
): void {
  const view = viewOf(server);
  if (view === undefined) return;
  if (chosen !== undefined && areOfDifferentClusters(chosen, view)) server.exclude(true);
  else if (expected !== undefined && expected.id !== view.memberId) server.exclude(false);
}

/**
 * Excludes all but one of the servers that each run as the same cluster of one. Restores with the
 * same flags, and cloned machines, give them the same ids. They differ from several addresses of one
 * server in the name and URLs that they publish, or in the start time of their process.
 */
function excludeClones(servers: readonly ExaminedServer[]): void {
  const [kept, ...others] = servers
    .filter(({ members }) => members?.length === 1)
    .sort((a, b) => (b.status?.revision ?? 0) - (a.status?.revision ?? 0));
  if (kept === undefined) return;
  for (const other of others) {
    const [start, otherStart] = [kept, other].map(
      ({ newestSamples }) => newestSamples.process_start_time_seconds,
    );
    const isOtherProcess = start !== undefined && otherStart !== undefined && start !== otherStart;
    if (isOtherProcess || !isDeepStrictEqual(kept.members, other.members)) other.exclude(true);
  }
}

/**
 * Records why no server has listed the members. Without that list, the doctor may have missed some
 * of them.
 */
function explainMissingList(
  named: readonly ExaminedServer[],
  others: readonly ExaminedServer[],
  omissions: Omissions,
): void {
  const refusal = [...named, ...others].findLast(({ membersError }) => membersError)?.membersError;
  // Any error counts as a failure of the examination here, because whole members are missing.
  if (refusal !== undefined) omissions.add(`list of members: ${errorText(refusal)}`, true);
  const proxy = named.find(({ isProxy }) => isProxy);
  if (proxy !== undefined) omissions.add(`the other members: ${proxy.endpoint} is a proxy`);
}

function viewOf({ status, members }: ExaminedServer): View | undefined {
  return status && { ...status, members };
}

/**
 * Returns the views that the peer ports gave. Outdated settings may name hosts that now serve an
 * unrelated cluster. So if a server that the user has named has a leader, a port counts only if its
 * list of members has the peer URL of a named server.
 * @param own the views of the servers that the user has named
 */
function relevantViews(own: readonly View[], ports: readonly PortFacts[]): View[] {
  const ownUrls = own.flatMap(({ members, memberId }) => {
    return members?.find(({ id }) => id === memberId)?.peerUrls ?? [];
  });
  const isServing = own.some(({ leaderId }) => leaderId !== '');
  return ports.flatMap(({ url, clusterId, members }) => {
    const self = members?.find(({ peerUrls }) => shareAddress(peerUrls, [url]));
    if (clusterId === undefined || members === undefined || self === undefined) return [];
    const isExpected = members.some(({ peerUrls }) => shareAddress(peerUrls, ownUrls));
    return isServing && !isExpected ? [] : { clusterId, memberId: self.id, members };
  });
}

function areOfDifferentClusters(one: View, other: View): boolean {
  // A view that was derived from metrics has no cluster id. Assume that it has the other view's.
  const clusterId = one.clusterId || other.clusterId;
  const views = [one, other].map((view) => ({
    clusterId: view.clusterId || clusterId,
    memberId: view.memberId,
    leaderId: view.leaderId || undefined,
    memberIds: view.members?.map(({ id }) => id),
  }));
  return groupByCluster(views).length > 1;
}

/**
 * Returns a view of the cluster that has the most running members. Among the views of that cluster,
 * it prefers one with a list of members.
 */
function majorityView(views: readonly View[]): View | undefined {
  const running = (view: View) => {
    const fellows = views.filter((other) => !areOfDifferentClusters(view, other));
    const isListed = ({ memberId }: View) =>
      view.members?.some(({ id }) => id === memberId) ?? true;
    return new Set(fellows.filter(isListed).map(({ memberId }) => memberId)).size;
  };
  const size = ({ members }: View) => members?.length ?? 0;
  const [best] = views.toSorted(
    (a, b) =>
      running(b) - running(a) ||
      // In a tie, prefer the cluster with more members to the one with a leader. A member that
      // restarts as a cluster of its own elects itself at once, while the rest of its old cluster
      // may have no leader.
      (areOfDifferentClusters(a, b) ? size(b) - size(a) : 0) ||
      Number(Boolean(b.leaderId)) - Number(Boolean(a.leaderId)) ||
      (b.revision ?? -1) - (a.revision ?? -1),
  );
  if (best === undefined || best.members !== undefined) return best;
  return (
    views.find((view) => view.members !== undefined && !areOfDifferentClusters(best, view)) ?? best
  );
}

/**
 * Returns the server at the first of a member's advertised URLs at which the member answers, or
 * else the one at its first URL. The result is a list of one server. It is empty if the member has
 * no usable URL, as before its first start.
 */
async function askMember(
  { id, name, clientUrls }: MemberFacts,
  { endpoints, access, survey, omissions }: Search,
): Promise<readonly ExaminedServer[]> {
  const urls = safeUrls(clientUrls, endpoints, access);
  if (urls.length === 0 && clientUrls.length > 0) {
    omissions.add(`${name} at ${clientUrls.join(', ')}: it would get the login without TLS`);
  }
  const asked = urls.map((url) => ExaminedServer.ask(url, access, survey, id));
  const servers = await Promise.all(asked);
  const answering = servers.filter(({ status }) => status?.memberId === id);
  return [...answering, ...servers].slice(0, 1);
}

/** If the user connects only with TLS, the password must not go to an advertised http:// URL. */
export function safeUrls(
  clientUrls: readonly string[],
  endpoints: readonly string[],
  access: Pick<ClusterAccess, 'hasLogin' | 'tls'>,
): readonly string[] {
  const isPlain = (url: string) => url.startsWith('http://');
  const isSecure = (url: string) => url.startsWith('https://') || (access.tls && !isPlain(url));
  const wantsTls = access.hasLogin && endpoints.length > 0 && endpoints.every(isSecure);
  return wantsTls ? clientUrls.filter((url) => !isPlain(url)) : clientUrls;
}

/**
 * Returns the members named in a server's metrics. Without a leader, the metrics may be the only
 * source that can be read.
 */
function membersOf(servers: readonly ExaminedServer[]): readonly MemberFacts[] {
  const answering = servers.find(({ status, isProxy }) => status !== undefined && !isProxy);
  return answering === undefined ? [] : membersIn(answering.newestSamples);
}
