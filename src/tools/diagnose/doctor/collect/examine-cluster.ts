import { nodeClock } from '../../../../base/platform/time/node-clock.js';
import type { CallOptions } from '../../../../client/caller.js';
import { errorText } from '../../../../client/errors.js';
import { isUnanswered } from '../../../../client/unanswered.js';
import { isEtcdError } from '../../../../protocol/proto/errors.js';
import type { Facts, HashFacts, MemberFacts, ServerFacts } from '../facts.js';
import { isLeaderless } from '../member-state.js';
import { hasTooManyWatches, mayReadMore } from '../rules/clients.js';
import { formerlySlowSeconds } from '../rules/disk.js';
import { busiestClients, connectionsTo, localPort } from './client-traffic.js';
import type { ClusterAccess, ExaminedServer } from './examined-server.js';
import { findMembers } from './find-members.js';
import type { Omissions } from './omissions.js';
import type { PortSurvey } from './port-survey.js';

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

type ClusterFacts = Pick<Facts, 'servers' | 'members' | 'clusterId' | 'hashes'>;

/**
 * Examines the servers at the given endpoints and the other members of their cluster.
 * @param formerMembers the members listed in data directories; used if no server returns a member
 *   list
 */
export async function examineCluster(
  endpoints: readonly string[],
  access: ClusterAccess,
  formerMembers: readonly MemberFacts[],
  survey: PortSurvey,
  omissions: Omissions,
): Promise<ClusterFacts & { readonly examined: readonly ExaminedServer[] }> {
  const found = await findMembers({ endpoints, access, formerMembers, survey, omissions });
  const { named, examined, members, clusterId } = found;
  const idAt = (server: ExaminedServer) =>
    members.find(({ clientUrls }) => server.isAt(clientUrls))?.id;
  if (examined.every(({ status }) => status === undefined)) {
    const servers = examined.map((server) => server.facts(idAt(server), undefined));
    // A member that rejects our connection or call is running, and a member known only from a data
    // directory may be running. In both cases, do not report the members as stopped.
    const isUnclear =
      (named.length === 0 && clusterId === undefined) ||
      servers.some(({ failure, stranger }) => {
        return stranger === undefined && ['tls', 'http2', 'call'].includes(failure?.layer ?? '');
      });
    if (!isUnclear) return { examined, servers, members, clusterId, hashes: undefined };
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
  const [[hashes]] = await Promise.all([
    Promise.all([
      compare(voters, access, omissions),
      ...voters.map((server) => tryReading(server, access, omissions)),
    ]).finally(() => observeRefusals(answering)),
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
    clusterId,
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

/** A member can know a leader and still serve nothing, as when its disk or the leader's hangs. */
async function tryReading(
  { client, status, endpoint }: ExaminedServer,
  { callOptions }: ClusterAccess,
  omissions: Omissions,
): Promise<void> {
  if (!status?.leaderId || status.follow !== undefined) return;
  try {
    await client?.kv.range({ key: 'health', countOnly: true }, callOptions());
  } catch (error) {
    // A refusal is an answer too, and the other requests report those that matter.
    if (isUnanswered(error)) omissions.addError(`a linearizable read at ${endpoint}`, error);
  }
}

function factsSoFar(server: ExaminedServer): ServerFacts {
  return server.facts(undefined, undefined);
}

/** Keeps one endpoint per member. If several endpoints lead to the same member, the last wins. */
function distinct(servers: readonly ExaminedServer[]): readonly ExaminedServer[] {
  return [...new Map(servers.map((server) => [server.status?.memberId, server])).values()];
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
