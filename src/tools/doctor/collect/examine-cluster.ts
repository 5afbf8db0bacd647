/**
 * Observes the running members of a cluster for a few seconds. It samples their metrics at the
 * start and at the end, and in between asks how far each member is, and tries a read there.
 */

import { durationText } from '../../../base/period.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { sleep } from '../../../base/platform/time/real-timers.js';
import { errorText } from '../../../client/errors.js';
import { isUnanswered } from '../../../client/unanswered.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { Facts, MemberFacts, ServerFacts } from '../facts.js';
import { isLeaderless } from '../member-state.js';
import { hasTooManyWatches, mayReadMore } from '../rules/clients.js';
import { isBehindSource } from '../rules/standby.js';
import { total } from '../series/metrics.js';
import { SIGNALS } from '../series/signals.js';
import { Span } from '../series/span.js';
import { SLOW_MILLIS } from '../slowness/evidence/probes.js';
import { formerlySlowSeconds } from '../slowness/evidence/symptoms.js';
import { sampleOf } from '../slowness/evidence/tracks.js';
import type { LatencyProbes } from '../slowness-facts.js';
import { busiestClients, connectionsTo, localPort } from './client-traffic.js';
import { readPositions, type Voters } from './compare-keys.js';
import type { ClusterAccess, ExaminedServer } from './examined-server.js';
import { type FoundCluster, findMembers } from './find-members.js';
import { probeLatency } from './latency-probes.js';
import type { Omissions } from './omissions.js';
import type { PortSurvey } from './port-survey.js';

/** Time between the two samples of the metrics. */
const WINDOW_MILLIS = 1000;
/** Time before each further sample, if the first two samples are inconclusive. */
const LONG_WINDOW_MILLIS = 3000;
const MAX_FURTHER_SAMPLES = 2;
/** This much traffic to clients between two samples may be a part of large reads. */
const NOTABLE_SENT_BYTES = 8 * 1024 * 1024;

interface ExaminedCluster extends Pick<Facts, 'servers' | 'members' | 'clusterId'> {
  readonly voters: Voters;
  /** The servers with their open clients, for further requests. */
  readonly examined: readonly ExaminedServer[];
}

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
): Promise<ExaminedCluster> {
  const found = await findMembers({ endpoints, access, formerMembers, survey, omissions });
  const { examined, members, clusterId } = found;
  if (examined.every(({ status }) => status === undefined)) return factsWithoutAnswers(found);
  const answering = distinct(examined.filter(({ status }) => status !== undefined));

  const ports = answering.flatMap(({ endpoint }) => localPort(endpoint) ?? []);
  const connections = await connectionsTo(ports);
  const window = sleep(WINDOW_MILLIS);
  const learners = members.filter(({ isLearner }) => isLearner).map(({ id }) => id);
  const voters = answering.filter(({ status }) => !learners.includes(status?.memberId ?? ''));
  const readMillis = await Promise.all(
    voters.map((server) => tryReading(server, access, omissions)),
  );
  const caughtUp = voters.filter((_, at) => readMillis[at] !== undefined);
  const positions = await readPositions(voters, access, omissions);
  await Promise.all([observeRefusals(answering), window]);
  await Promise.all(answering.map((server) => server.sample()));
  const seemsSlow =
    readMillis.some((millis = 0) => millis >= SLOW_MILLIS) ||
    answering.map(factsSoFar).some(hasSignsOfSlowness);
  const probes = seemsSlow ? await probeAll(voters, access) : undefined;
  await sampleAgainIfUnclear(answering);
  const connectionsNow = await connectionsTo(ports);
  for (const server of answering) addOmissionsOf(server, omissions);
  return {
    examined,
    servers: examined.map((server) => {
      const port = localPort(server.endpoint);
      const clients =
        port === undefined ? undefined : busiestClients(port, connections, connectionsNow);
      const firstRead = readMillis[voters.indexOf(server)];
      const laterReads = probes?.get(server)?.linearizableMillis ?? [];
      return {
        ...server.facts(memberIdAt(server, members), clients),
        readMillis: firstRead === undefined ? undefined : Math.max(firstRead, ...laterReads),
        position: positions.get(server),
        probes: probes?.get(server),
      };
    }),
    members,
    clusterId,
    voters: { all: voters, caughtUp },
  };
}

/** Returns the id of the member that advertises a server's endpoint. */
function memberIdAt(server: ExaminedServer, members: readonly MemberFacts[]): string | undefined {
  return members.find(({ clientUrls }) => server.isAt(clientUrls))?.id;
}

/** Returns the facts about a cluster in which no server has told its status. */
function factsWithoutAnswers({
  named,
  examined,
  members,
  clusterId,
}: FoundCluster): ExaminedCluster {
  const voters = { all: [], caughtUp: [] };
  const servers = examined.map((server) => server.facts(memberIdAt(server, members), undefined));
  // A member that rejects our connection or call is running. And if the user has named only data
  // directories and no endpoint, the members listed in them may be running where this machine
  // cannot reach them. In both cases the list of members is withheld from the rules, which would
  // otherwise report the members as stopped.
  const isKnownOnlyFromDirectories = named.length === 0 && clusterId === undefined;
  const isRejected = servers.some(({ failure, stranger }) => {
    return stranger === undefined && ['tls', 'http2', 'call'].includes(failure?.layer ?? '');
  });
  if (!isKnownOnlyFromDirectories && !isRejected)
    return { examined, servers, members, clusterId, voters };
  // Keep the servers that are repairing their own files. A damaged member needs an intact one from
  // which to fetch the data, so the advice for it depends on knowing which others are damaged too.
  const repairing = servers.filter(({ isNamed, isRepairing }) => !isNamed && isRepairing);
  const kept = [...named.map(factsSoFar), ...repairing];
  return { examined: named, servers: kept, members: [], voters };
}

/** Records what could not be found out about a server that answers. */
function addOmissionsOf(server: ExaminedServer, omissions: Omissions): void {
  const { endpoint, metricsProblem, certificateProblem, clientListError: error } = server;
  if (certificateProblem !== undefined) {
    omissions.add(`certificate of ${endpoint}: ${certificateProblem}`);
  }
  if (metricsProblem !== undefined) {
    omissions.add(`metrics of ${endpoint}: ${metricsProblem}`, server.hasLostMetrics);
  }
  // Listing the clients needs the role root. A refusal is no failure of the examination, so that
  // other users still get a verdict on everything else.
  if (error !== undefined) {
    omissions.add(`clients of ${endpoint}: ${errorText(error)}`, isUnanswered(error));
  }
  const seconds = formerlySlowSeconds(factsSoFar(server));
  if (seconds === undefined) return;
  omissions.add(
    `disk of ${endpoint}: hardly anything was written meanwhile; before, its syncs took ${durationText(1000 * seconds)} on average`,
  );
}

/**
 * If a member has a limits file (`serve --limits-file`) whose rules refuse requests, waits once
 * more while the doctor sends no requests. Refusals during this time are of other clients'
 * requests, and not caused by the examination itself.
 */
async function observeRefusals(answering: readonly ExaminedServer[]): Promise<void> {
  const hasRules = await Promise.all(answering.map((server) => server.restartRefusals()));
  if (hasRules.includes(true)) await sleep(WINDOW_MILLIS);
}

/** Whether the first two samples give a reason to watch the members for longer. */
function hasSignsOfSlowness({ metrics }: ServerFacts): boolean {
  if (metrics === undefined) return false;
  const now = new Span(sampleOf(metrics), 0, 1);
  const lasts = (gauge: string): boolean =>
    [metrics.first, metrics.last].every((samples) => (total(samples, gauge) ?? 0) > 0);
  return (
    1000 * SIGNALS.fsync.valueIn(now) >= SLOW_MILLIS ||
    (now.increase('fsyncs') === 0 && lasts('etcd_server_proposals_pending')) ||
    now.increase('slowRequests') > 0 ||
    now.increase('lateHeartbeats') > 0 ||
    now.increase('sentBytes') > NOTABLE_SENT_BYTES ||
    lasts('etcd_debugging_mvcc_slow_watcher_total')
  );
}

/** Times requests to all members at once, and then samples their metrics again. */
async function probeAll(
  servers: readonly ExaminedServer[],
  { callOptions }: ClusterAccess,
): Promise<ReadonlyMap<ExaminedServer, LatencyProbes>> {
  const probes = new Map<ExaminedServer, LatencyProbes>();
  await Promise.all(
    servers.map(async (server) => {
      const { client, status } = server;
      // A limits file might delay or refuse the probes, which would then be reported as trouble.
      const hasLimits = factsSoFar(server).limits !== undefined;
      if (client === undefined || !status?.leaderId || status.follow || hasLimits) return;
      probes.set(server, await probeLatency(client, callOptions, LONG_WINDOW_MILLIS));
    }),
  );
  // Read at one moment, the members' indexes show which of them lags.
  await Promise.all([...probes.keys()].map((server) => server.sample()));
  return probes;
}

/** Samples the metrics again, at most twice, if the samples so far are inconclusive. */
async function sampleAgainIfUnclear(answering: readonly ExaminedServer[]): Promise<void> {
  const isUnclear = (facts: ServerFacts) =>
    isLeaderless(facts) || mayReadMore(facts) || formerlySlowSeconds(facts) !== undefined;
  for (let look = 0; look < MAX_FURTHER_SAMPLES; look++) {
    const known = answering.map(factsSoFar);
    // After a restart, clients open all their watches at once, so a burst may be temporary.
    const hasWatchBurst = known.some(hasTooManyWatches);
    if (!hasWatchBurst && (look > 0 || !known.some(isUnclear))) return;
    if (hasWatchBurst) for (const server of answering) server.restartWindow();
    await sleep(LONG_WINDOW_MILLIS);
    await Promise.all(answering.map((server) => server.sample()));
  }
}

/**
 * Tries a linearizable read, and records a failure if it gets no answer. A member can know a leader
 * and still serve nothing, for example when its disk or the leader's disk hangs.
 * @returns how many ms the answer took, if there was one
 */
async function tryReading(
  { client, status, endpoint }: ExaminedServer,
  { callOptions }: ClusterAccess,
  omissions: Omissions,
): Promise<number | undefined> {
  // A read at a standby waits for the changes of its source.
  if (client === undefined || !status?.leaderId || isBehindSource(status)) return undefined;
  const started = nodeClock.monotonicMillis();
  try {
    await client.kv.range({ key: 'health', countOnly: true }, callOptions());
    return nodeClock.monotonicMillis() - started;
  } catch (error) {
    // A member checks the permission only after the leader has confirmed the read.
    if (isEtcdError(error, 'PermissionDenied')) return nodeClock.monotonicMillis() - started;
    // Any other refusal is no sign of trouble, but measures nothing.
    if (isUnanswered(error)) omissions.addError(`a linearizable read at ${endpoint}`, error);
    return undefined;
  }
}

function factsSoFar(server: ExaminedServer): ServerFacts {
  return server.facts(undefined, undefined);
}

/** Keeps one endpoint per member. If several endpoints lead to the same member, the last wins. */
function distinct(servers: readonly ExaminedServer[]): readonly ExaminedServer[] {
  return [...new Map(servers.map((server) => [server.status?.memberId, server])).values()];
}
