/**
 * Collects the facts about the present for the doctor's rules.
 * Settings, the log of messages (`--log`) and data directories have been examined before. This file
 * adds what needs the network: the members, their ports, stuck Kubernetes namespaces, and the
 * largest key ranges.
 */

import { loginVariables } from '../../../base/command-variables.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { currentTls } from '../../../client/transport/current-tls.js';
import { isUnanswered } from '../../../client/unanswered.js';
import { RpcError } from '../../../protocol/proto/errors.js';
import { chainFacts } from '../../../protocol/tls/certificate-chain.js';
import { parseCertificates } from '../../../protocol/tls/key-pair.js';
import { pemBlocks } from '../../../protocol/tls/x509/pem.js';
import { servesV2Keys } from '../../files/snapshots/v2-keys.js';
import { type AtRestConfig, refusalText } from '../../nodes/at-rest-keys.js';
import { ClusterSource } from '../../sources/cluster-source.js';
import type { CheckName } from '../check-names.js';
import type { DirectoryFacts, Facts, PortFacts, ServerFacts } from '../facts.js';
import { newestMembers } from '../member-settings.js';
import { isDown, nameOf } from '../member-state.js';
import type { GuessedEndpoint } from '../own-connection.js';
import { initialCluster, textOf, urlsOf } from '../settings.js';
import { shareAddress } from '../urls.js';
import { unreadableObjects } from './at-rest-keys.js';
import { compareKeys, type LargeHashes } from './compare-keys.js';
import { examineCluster } from './examine-cluster.js';
import { examineLogin } from './examine-login.js';
import type { ExaminedLogs } from './examine-logs.js';
import type { ClusterAccess } from './examined-server.js';
import { Omissions } from './omissions.js';
import { PortSurvey } from './port-survey.js';
import { sampleKeys } from './sample-keys.js';
import { sampleLeases } from './sample-leases.js';
import type { PeerIdentity } from './settings/examine-settings.js';
import { terminatingNamespaces } from './terminating-namespaces.js';

export interface ExamineOptions extends ExaminedLogs {
  /** Empty if only directories or logs are examined. */
  readonly endpoints: readonly string[];
  /** Those of `endpoints` that may not lead to their member. */
  readonly guesses?: readonly GuessedEndpoint[];
  readonly directories: readonly DirectoryFacts[];
  readonly connectionFlags: readonly string[];
  readonly access: ClusterAccess;
  readonly settings?: Facts['settings'];
  readonly peerIdentity?: PeerIdentity | undefined;
  /** How the API server of this node reads its objects. */
  readonly atRest?: AtRestConfig | undefined;
  readonly skipped?: readonly CheckName[];
  readonly largeHashes?: LargeHashes;
  /** The members that the endpoints have listed earlier; used if none of them lists any now. */
  readonly knownMembers?: Facts['members'] | undefined;
  /** The hashes of an earlier examination. If they are given, the members compute none. */
  readonly knownHashes?: Facts['hashes'];
  /** What could not be examined so far. */
  readonly omissions?: Omissions;
}

/** Collects the facts about a cluster and combines them with the facts about data directories. */
export async function examine(options: ExamineOptions): Promise<Facts> {
  const { endpoints, directories, connectionFlags, access } = options;
  const { settings = [], logs, slowness, omissions = new Omissions() } = options;
  const stored = newestMembers(directories.filter(({ members }) => members.length > 1));
  const formerMembers = options.knownMembers ?? stored;
  const survey = new PortSurvey({
    timeoutMillis: access.connectMillis,
    environment: access.environment,
    expectsTls: access.tls !== undefined,
    identity: options.peerIdentity,
  });
  surveyNamedPorts(survey, options);
  const { examined, voters, ...cluster } = await examineCluster(
    endpoints,
    access,
    formerMembers,
    survey,
    omissions,
  );
  const ports = await survey.results();
  const {
    client,
    status,
    endpoint = '',
  } = examined.find((server) => server.client !== undefined) ?? {};
  // A standby that is still making its first copy does not have all keys yet.
  const hasKeys = client !== undefined && status?.follow?.phase !== 'copying';
  const terminating = hasKeys ? await readNamespaces(client, access, omissions) : undefined;
  const unreadable = hasKeys ? await tryAtRestKeys(client, options, omissions) : undefined;
  const hasV2Keys = status && (await servesV2Keys({ ...access, endpoint }, status.version));
  const facts: Facts = {
    ...(hasV2Keys && { hasV2Keys }),
    ...(options.skipped?.length && { skipped: options.skipped }),
    ...refusedConfig(options.atRest, omissions),
    ...(unreadable && { unreadableObjects: unreadable }),
    ...(terminating?.length && { terminating }),
    atMillis: nodeClock.wallMillis(),
    connectionFlags,
    loginVariables: loginVariables(access.environment),
    ranges: undefined,
    hashes: undefined,
    directories,
    ...cluster,
    servers: withoutFailedGuesses(cluster.servers, options, omissions),
    ports,
    peers: ports.flatMap(({ role, url, certificate }) =>
      role === 'peer' && certificate ? { endpoint: url, certificate } : [],
    ),
    clientCertificate: clientCertificateOf(access),
    authorities: authoritiesOf(access, omissions),
    ...(settings.length > 0 && { settings }),
    logs,
    logIntake: options.logIntake,
    slowness,
    savedMetrics: options.savedMetrics,
    savedAlarms: options.savedAlarms,
    omissions: omissions.all,
    failures: omissions.failures,
    obstacles: omissions.obstacles,
  };
  omitUnreachable(facts, omissions);
  if (client === undefined || status === undefined)
    return { ...facts, ...(await examineLogin(facts, undefined, access)) };
  const hashes = options.knownHashes
    ? { hashes: options.knownHashes }
    : await compareKeys(voters, facts, access, options.largeHashes);
  const samples = await sampleKeys(facts, { client, status, access, omissions });
  const leases = await sampleLeases(client, access, omissions);
  const all = { ...facts, ...hashes, ...samples, ...(leases && { leases }) };
  return { ...all, ...(await examineLogin(all, client, access)) };
}

/**
 * Starts to probe the addresses that settings and data directories name. The probes run while the
 * doctor waits for the servers, and tell something about members that do not answer.
 */
function surveyNamedPorts(survey: PortSurvey, options: ExamineOptions): void {
  const { endpoints, directories, settings = [], access } = options;
  const ask = (urls: readonly string[], role: PortFacts['role']) => {
    for (const url of urls) void survey.ask(url, role);
  };
  // If only the directory of a single-member cluster is examined, it may be a copy from another
  // machine. Its addresses, such as localhost:2380, would lead to unrelated servers here.
  for (const { members } of directories) {
    if (members.length > 1 || endpoints.length > 0) survey.askPeers(members);
  }
  ask(access.metricsUrls ?? [], 'metrics');
  for (const each of settings) {
    ask(
      initialCluster(each).map(({ url }) => url),
      'peer',
    );
    ask(urlsOf(each, 'initial-advertise-peer-urls'), 'peer');
    if (!each.isOfThisMachine) continue;
    ask(urlsOf(each, 'listen-peer-urls'), 'peer');
    ask(urlsOf(each, 'listen-metrics-urls'), 'metrics');
    for (const name of ['listen-client-urls', 'listen-client-http-urls', 'advertise-client-urls']) {
      ask(urlsOf(each, name), 'client');
    }
  }
}

/** Silence at a guessed endpoint says nothing about the member, so it is an omission and no fact. */
function withoutFailedGuesses(
  servers: readonly ServerFacts[],
  { guesses = [], directories }: ExamineOptions,
  omissions: Omissions,
): readonly ServerFacts[] {
  return servers.filter(({ endpoint, failure, memberId }) => {
    const { settings } = guesses.find((guess) => shareAddress([guess.endpoint], [endpoint])) ?? {};
    const isUnreached = ['dns', 'proxy', 'tcp', 'deadline'].includes(failure?.layer ?? '');
    // A data directory that nothing has locked shows that the member is stopped.
    const isStopped = directories.some(
      ({ path, isInUse }) => path === settings?.directory && !isInUse,
    );
    if (settings === undefined || !isUnreached || isStopped || memberId !== undefined) return true;
    const name = textOf(settings, 'name') ?? 'the member';
    omissions.add(
      `whether ${name} runs: no port of this machine is known to lead into its container. Add --endpoints or --log, or give the output of \`docker inspect\` to --settings`,
      true,
    );
    return false;
  });
}

function clientCertificateOf({ tls }: ClusterAccess): Facts['clientCertificate'] {
  const { cert } = currentTls(tls ?? {});
  const [own] = cert === undefined ? [] : parseCertificates(Buffer.from(cert));
  return own && chainFacts(own, nodeClock.wallMillis());
}

/** The client accepts a file with a damaged certificate, as long as it does not need that one. */
function authoritiesOf({ tls }: ClusterAccess, omissions: Omissions): Facts['authorities'] {
  const { ca } = currentTls(tls ?? {});
  if (ca === undefined) return undefined;
  return pemBlocks(Buffer.from(ca)).flatMap(({ bytes }, at) => {
    try {
      return parseCertificates(bytes).map((each) => chainFacts(each, nodeClock.wallMillis()));
    } catch (error) {
      omissions.addError(`certificate ${at + 1} of --cacert`, error);
      return [];
    }
  });
}

/**
 * Looks for Kubernetes namespaces that are being deleted. Returns undefined if they cannot be read.
 */
async function readNamespaces(
  client: Client,
  { callOptions }: ClusterAccess,
  omissions: Omissions,
): Promise<Facts['terminating']> {
  try {
    const source = new ClusterSource({ client, name: '', callOptions, serializable: true });
    return await terminatingNamespaces(source);
  } catch (error) {
    // A member that refuses to show Kubernetes' keys most likely does not store any, so a refusal
    // is not worth a line in the report.
    const isRefusal = error instanceof RpcError && !isUnanswered(error);
    if (!isRefusal) omissions.addError('Kubernetes namespaces', error);
    return undefined;
  }
}

/** The API server's configuration is judged even if etcd does not answer. */
function refusedConfig(
  atRest: AtRestConfig | undefined,
  omissions: Omissions,
): Pick<Facts, 'refusedEncryptionConfig'> {
  const text = atRest && refusalText(atRest);
  if (text === undefined) return {};
  if (atRest?.refusal?.isCertain) return { refusedEncryptionConfig: text };
  omissions.addObstacle('at-rest-keys', `at-rest keys: ${text}`);
  return {};
}

async function tryAtRestKeys(
  client: Client,
  { atRest, access: { callOptions } }: ExamineOptions,
  omissions: Omissions,
): Promise<Facts['unreadableObjects']> {
  if (atRest === undefined || atRest.refusal?.isCertain) return undefined;
  try {
    const source = new ClusterSource({ client, name: '', callOptions, serializable: true });
    return await unreadableObjects(source, atRest);
  } catch (error) {
    omissions.addObstacle('at-rest-keys', `at-rest keys: ${errorText(error)}`);
    return undefined;
  }
}

/**
 * Records as omissions the members that run, but that the doctor cannot reach from this machine.
 * Such an omission counts as a failure only if the user has named the endpoint, because advertised
 * URLs often cannot be reached from outside.
 */
function omitUnreachable(facts: Facts, omissions: Omissions): void {
  for (const member of facts.members) {
    const servers = facts.servers.filter(({ memberId }) => memberId === member.id);
    const [server] = servers;
    if (server === undefined || isDown(facts, member)) continue;
    if (servers.some(({ status }) => status !== undefined)) continue;
    const problem = server.failure?.problem ?? 'no answer';
    omissions.add(`${nameOf(member)} at ${server.endpoint}: ${problem}`, server.isNamed);
  }
}
