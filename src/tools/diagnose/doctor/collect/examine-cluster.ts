import { nodeClock } from '../../../../base/platform/time/node-clock.js';
import type { CallOptions } from '../../../../client/caller.js';
import { errorText } from '../../../../client/errors.js';
import { serverCertificates } from '../../../../client/server-certificates.js';
import { isUnanswered } from '../../../../client/unanswered.js';
import { formatId } from '../../../../member/membership/member.js';
import { isEtcdError } from '../../../../protocol/proto/errors.js';
import { certificateFacts } from '../../../../protocol/tls/certificate-facts.js';
import type { Facts, HashFacts, MemberFacts, PeerFacts, ServerFacts } from '../facts.js';
import { hasTooManyWatches, mayReadMore } from '../rules/clients.js';
import { formerlySlowSeconds } from '../rules/disk.js';
import { isLeaderless } from '../rules/quorum.js';
import { busiestClients, connectionsTo, localPort } from './client-traffic.js';
import { type ClusterAccess, ExaminedServer } from './examined-server.js';
import type { Omissions } from './omissions.js';
import { membersIn } from './status-from-metrics.js';

/**
 * Larger databases are not hashed, because etcd blocks writes while it computes the hash: about a
 * second for each gigabyte.
 */
const MAX_HASHED_BYTES = 256 * 1024 * 1024;

/** Time between the two samples of the metrics. */
const WINDOW_MILLIS = 1000;
/** Time before each further sample, if the first two samples are inconclusive. */
const LONG_WINDOW_MILLIS = 3000;
const MAX_LOOKS = 2;

type ClusterFacts = Pick<Facts, 'servers' | 'members' | 'peers' | 'hashes'>;

/**
 * Examines the servers at the given endpoints and the other members of their cluster.
 * @param formerMembers the members listed in data directories; used if no server returns a member
 *   list
 */
export async function examineCluster(
  endpoints: readonly string[],
  access: ClusterAccess,
  formerMembers: readonly MemberFacts[],
  omissions: Omissions,
): Promise<ClusterFacts & { readonly examined: readonly ExaminedServer[] }> {
  const named = await Promise.all(
    [...new Set(endpoints)].map((endpoint) => ExaminedServer.ask(endpoint, access)),
  );
  const refusals: unknown[] = [];
  const listed = await listMembers(named, access, refusals);
  const known = listed ?? (formerMembers.length > 0 ? formerMembers : membersOf(named));
  // In a single-member cluster, the server that answered must be that member, so skip its URLs.
  const unnamed = known.filter(({ clientUrls }) => {
    return known.length > 1 && !named.some((server) => server.isAt(clientUrls));
  });
  const others = (await Promise.all(unnamed.map((member) => askMember(member, access)))).flat();
  const current = listed ?? (await listMembers(others, access, refusals));
  if (current === undefined && refusals.length > 0) {
    // Whatever the reason, the other members were not examined.
    omissions.add(`list of members: ${errorText(refusals.at(-1))}`, true);
  }
  const members = current ?? known;
  // Prefer a member's advertised URL. An address that no member advertises may belong to a load
  // balancer, which forwards to a different member each time.
  const better = others.flatMap(({ status }) => status?.memberId ?? []);
  const examined = [
    ...named.filter(({ status }) => !better.includes(status?.memberId ?? '')),
    ...others,
  ];
  const idAt = (server: ExaminedServer) =>
    members.find(({ clientUrls }) => server.isAt(clientUrls))?.id;
  if (examined.every(({ status }) => status === undefined)) {
    const servers = examined.map((server) => server.facts(idAt(server), undefined));
    // A member that rejects our connection or call is running, and a member known only from a data
    // directory may be running. In both cases, do not report the members as stopped.
    const isUnclear =
      named.length === 0 ||
      servers.some(({ failure }) => ['tls', 'http2', 'call'].includes(failure?.layer ?? ''));
    if (!isUnclear) return { examined, servers, members, hashes: undefined };
    const own = named.map((server) => server.facts(undefined, undefined));
    // A member in repair is no source for the others, which the advice for them depends on.
    const repairing = servers.filter(({ isNamed, isRepairing }) => !isNamed && isRepairing);
    return { examined: named, servers: [...own, ...repairing], members: [], hashes: undefined };
  }
  const answering = distinct(examined.filter(({ status }) => status !== undefined));

  const ports = answering.flatMap(({ endpoint }) => localPort(endpoint) ?? []);
  const connections = await connectionsTo(ports);
  const window = sleep(WINDOW_MILLIS);
  const learners = members.filter(({ isLearner }) => isLearner).map(({ id }) => id);
  const voters = answering.filter(({ status }) => !learners.includes(status?.memberId ?? ''));
  const [hashes, peers] = await Promise.all([
    compare(voters, access, omissions).finally(() => observeRefusals(answering)),
    peerCertificates(members, access),
    window,
  ]);
  await Promise.all(answering.map((server) => server.sample()));
  await lookAgain(answering);
  const connectionsNow = await connectionsTo(ports);
  for (const server of answering) {
    const { endpoint, metricsProblem } = server;
    if (metricsProblem !== undefined) {
      omissions.add(`metrics of ${endpoint}: ${metricsProblem}`, server.hasLostMetrics);
    }
    const { clientListError: error } = server;
    // A user without the role root still gets a verdict on everything else.
    if (error !== undefined) {
      omissions.add(`clients of ${endpoint}: ${errorText(error)}`, isUnanswered(error));
    }
    const seconds = formerlySlowSeconds(factsSoFar(server));
    if (seconds === undefined) continue;
    omissions.add(
      `disk of ${endpoint}: hardly anything was written meanwhile; before, half of the syncs took over ${Math.round(1000 * seconds)} ms`,
    );
  }
  return {
    examined,
    servers: examined.map((server) => {
      const port = localPort(server.endpoint);
      const clients =
        port === undefined ? undefined : busiestClients(port, connections, connectionsNow);
      return server.facts(idAt(server), clients);
    }),
    members,
    peers,
    hashes,
  };
}

/** Gives the rules of limits files a window without any request of the doctor that they limit. */
async function observeRefusals(answering: readonly ExaminedServer[]): Promise<void> {
  const hasRules = await Promise.all(answering.map((server) => server.restartRefusals()));
  if (hasRules.includes(true)) await sleep(WINDOW_MILLIS);
}

/** Samples the metrics again, at most twice, if the samples so far are inconclusive. */
async function lookAgain(answering: readonly ExaminedServer[]): Promise<void> {
  const isUnclear = (facts: ServerFacts) =>
    isLeaderless(facts) || mayReadMore(facts) || formerlySlowSeconds(facts) !== undefined;
  for (let look = 0; look < MAX_LOOKS; look++) {
    const known = answering.map(factsSoFar);
    // After a restart, clients open all their watches at once, so a burst may be temporary.
    const isRushed = known.some(hasTooManyWatches);
    if (!isRushed && (look > 0 || !known.some(isUnclear))) return;
    if (isRushed) for (const server of answering) server.restartWindow();
    await sleep(LONG_WINDOW_MILLIS);
    await Promise.all(answering.map((server) => server.sample()));
  }
}

/**
 * Reads the peer certificates of the members whose peer URLs are reachable from this machine.
 */
async function peerCertificates(
  members: readonly MemberFacts[],
  { tls = {}, connectMillis }: ClusterAccess,
): Promise<readonly PeerFacts[]> {
  const urls = members.flatMap(({ peerUrls }) => peerUrls);
  const read = urls.map(async (endpoint) => {
    const found = await serverCertificates(endpoint, tls, connectMillis).catch(() => undefined);
    const [own] = found?.chain ?? [];
    if (own === undefined) return [];
    return [{ endpoint, certificate: certificateFacts(own, nodeClock.wallMillis()) }];
  });
  return (await Promise.all(read)).flat();
}

function factsSoFar(server: ExaminedServer): ServerFacts {
  return server.facts(undefined, undefined);
}

/** Keeps one endpoint per member. If several endpoints lead to the same member, the last wins. */
function distinct(servers: readonly ExaminedServer[]): readonly ExaminedServer[] {
  return [...new Map(servers.map((server) => [server.status?.memberId, server])).values()];
}

/**
 * Tries a member's advertised URLs in turn and returns the first server that answers. If no URL
 * answers, returns the server of the first URL. The list is empty if the member has not started
 * yet.
 */
async function askMember(
  { id, clientUrls }: MemberFacts,
  access: ClusterAccess,
): Promise<readonly ExaminedServer[]> {
  const asked: ExaminedServer[] = [];
  for (const url of clientUrls) {
    const server = await ExaminedServer.ask(url, access, id);
    if (server.status !== undefined) return [server];
    asked.push(server);
  }
  return asked.slice(0, 1);
}

/**
 * Returns the members named in a server's metrics. Without a leader, the metrics may be the only
 * source that can be read.
 */
function membersOf(servers: readonly ExaminedServer[]): readonly MemberFacts[] {
  const answering = servers.find(({ status }) => status !== undefined);
  return answering === undefined ? [] : membersIn(answering.newestSamples);
}

/**
 * Returns the member list from the first server that provides it, or undefined if no server does.
 * Learners refuse this request.
 * @param refusals receives the errors
 */
async function listMembers(
  servers: readonly ExaminedServer[],
  { callOptions }: ClusterAccess,
  refusals: unknown[],
): Promise<readonly MemberFacts[] | undefined> {
  for (const { client } of servers) {
    try {
      // Make a serializable request, because a linearizable one would need a leader.
      const answer = await client?.cluster.memberList(false, callOptions());
      if (answer === undefined) continue;
      return answer.members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => {
        return { id: formatId(ID), name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
      });
    } catch (error) {
      refusals.push(error);
    }
  }
  return undefined;
}

/**
 * Compares the keys of the members. A difference must be seen twice, because a running compaction
 * can make the hashes of healthy members differ for a moment.
 */
async function compare(
  servers: readonly ExaminedServer[],
  { callOptions }: ClusterAccess,
  omissions: Omissions,
): Promise<readonly HashFacts[] | undefined> {
  if (servers.length < 2) return undefined;
  if (servers.some(({ status }) => (status?.usedBytes ?? 0) > MAX_HASHED_BYTES)) {
    omissions.add(
      'hashes of the keys: the database is large; compare them with `etcdkit endpoint hashkv --cluster`',
    );
    return undefined;
  }
  try {
    const hashes = await hashesOf(servers, callOptions);
    if (hashes === undefined || !differ(hashes)) return hashes;
    await sleep(WINDOW_MILLIS);
    return await hashesOf(servers, callOptions);
  } catch (error) {
    omissions.addError('hashes of the keys', error);
    return undefined;
  }
}

function sleep(millis: number): Promise<void> {
  return new Promise((resolve) => nodeClock.setTimer(millis, resolve));
}

/**
 * Asks each member in turn for the hash of its keys, using the newest revision that all members
 * have reached. Returns undefined if that revision has been compacted in the meantime.
 */
async function hashesOf(
  servers: readonly ExaminedServer[],
  callOptions: () => CallOptions,
): Promise<readonly HashFacts[] | undefined> {
  const revisions = servers.flatMap(({ status }) => (status === undefined ? [] : status.revision));
  const revision = Math.min(...revisions);
  const hashes: HashFacts[] = [];
  for (const { client, status } of servers) {
    if (client === undefined || status === undefined) continue;
    try {
      const answer = await client.maintenance.hashKv(revision, callOptions());
      const { hash, compactRevision } = answer;
      hashes.push({ memberId: status.memberId, hash, revision, compactRevision });
    } catch (error) {
      if (isEtcdError(error, 'Compacted')) return undefined;
      throw error;
    }
  }
  return hashes;
}

/** Whether members that were compacted to the same revision have different keys. */
function differ(hashes: readonly HashFacts[]): boolean {
  return hashes.some((one) =>
    hashes.some(
      (other) => one.compactRevision === other.compactRevision && one.hash !== other.hash,
    ),
  );
}
