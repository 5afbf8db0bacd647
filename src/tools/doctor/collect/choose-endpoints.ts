/**
 * Decides which endpoints to examine. Those that the user has not named may have nothing to do with
 * the server logs: on a laptop, 127.0.0.1:2379 or `ETCDCTL_ENDPOINTS` may lead to any other cluster.
 */

import type { LogFacts } from '../log-facts.js';
import { DEFAULT_ENDPOINT, isOutOfReach } from '../own-connection.js';
import type { ExaminedStart } from './examine-start.js';
import { type ClusterAccess, ExaminedServer } from './examined-server.js';
import type { Omissions } from './omissions.js';
import { PortSurvey } from './port-survey.js';

/** Every server that is started without flags has this id, so it identifies nothing. */
const DEFAULT_MEMBER_ID = '8e9e05c52164694d';
/** How long after the start of its process a server may log its first line. */
const MAX_START_DELAY_MILLIS = 30_000;

/** What the user asks the doctor to examine. */
export interface Targets {
  /** The arguments that are endpoints. */
  readonly endpoints: readonly string[];
  /** The other arguments, which should be data directories. */
  readonly paths: readonly string[];
  /**
   * Whether the endpoints of the connection flags are examined too. `doctor DATA_DIR` alone must
   * not ask whatever happens to run at the default endpoint.
   */
  readonly usesSessionEndpoints: boolean;
  /** Whether the command line names logs or metrics, and perhaps settings, but no cluster or directory. */
  readonly hasOnlyLogs: boolean;
}

/** Returns the endpoints to examine. @param ofSession those of flags, variables or the default */
export async function endpointsOf(
  targets: Targets,
  ofSession: readonly string[],
  { logs, settings, omissions }: ExaminedStart,
  access: ClusterAccess,
): Promise<readonly string[]> {
  // A pod's address is silent outside of its cluster, which says nothing about the member.
  const reliesOnLogs = settings.every((each) => logs?.length && isOutOfReach(each));
  if (!targets.hasOnlyLogs || !reliesOnLogs)
    return [...targets.endpoints, ...(targets.usesSessionEndpoints ? ofSession : [])];
  if (logs === undefined) return [];
  const isDefault =
    (settings.length > 0 || ofSession.join() === DEFAULT_ENDPOINT) &&
    !access.environment.ETCDCTL_ENDPOINTS;
  return endpointsOfLogs(ofSession, isDefault, logs, access, omissions);
}

/**
 * Returns the endpoints if they are to be examined. The default counts only if it is of the logs'
 * cluster. Those of the environment were chosen by somebody, and count unless they are of another.
 * @param isDefault true for the built-in default, false if they come from the environment
 */
async function endpointsOfLogs(
  endpoints: readonly string[],
  isDefault: boolean,
  logs: readonly LogFacts[],
  access: ClusterAccess,
  omissions: Omissions,
): Promise<readonly string[]> {
  const identified = logs.filter(({ clusterId, memberId }) => clusterId ?? memberId);
  if (identified.length === 0) return isDefault ? [] : endpoints;
  const survey = new PortSurvey({
    timeoutMillis: access.connectMillis,
    environment: access.environment,
    expectsTls: access.tls !== undefined,
    identity: undefined,
  });
  const servers = await Promise.all(
    endpoints.map((each) => ExaminedServer.ask(each, access, survey)),
  );
  const answering = servers.filter(({ status }) => status !== undefined);
  if (answering.length === 0) return isDefault ? [] : endpoints;
  if (answering.some((server) => identified.some((log) => isOfSameCluster(server, log))))
    return endpoints;
  omissions.add(`${endpoints.join(', ')}: nothing shows that it serves the cluster of the log`);
  return [];
}

function isOfSameCluster(
  { status, members = [], newestSamples }: ExaminedServer,
  log: LogFacts,
): boolean {
  if (log.memberId === DEFAULT_MEMBER_ID) {
    const started = 1000 * (newestSamples.process_start_time_seconds ?? Number.NaN);
    const isOfThisProcess = Math.abs((log.run.startTime ?? 0) - started) < MAX_START_DELAY_MILLIS;
    return status?.memberId === log.memberId && isOfThisProcess && log.run.end === undefined;
  }
  if (log.clusterId !== undefined && status?.clusterId) return log.clusterId === status.clusterId;
  return status?.memberId === log.memberId || members.some(({ id }) => id === log.memberId);
}
