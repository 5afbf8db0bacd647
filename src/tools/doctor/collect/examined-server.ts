/**
 * Gathers the facts about the server at one endpoint: its status, its list of members, its
 * certificate, its clock, and repeated samples of its metrics and its clients. An error does not
 * end the examination, but is recorded as a fact about the server.
 */

import { errorMessage } from '../../../base/errors.js';
import { listenersBeside } from '../../../base/platform/network/local-listeners.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import {
  type ClientList,
  NoClientListError,
  readClientList,
} from '../../../client/client-loads.js';
import { SILENCE } from '../../../client/diagnosis.js';
import { addressOf } from '../../../client/endpoint.js';
import { diagnosesOf, errorText } from '../../../client/errors.js';
import { httpRequest } from '../../../client/http-request.js';
import type { Environment } from '../../../client/proxy.js';
import { serverCertificates } from '../../../client/server-certificates.js';
import { MetricsTimeoutError, readMetricsPage } from '../../../client/server-metrics.js';
import type { ClientTlsOptions } from '../../../client/transport/connection-options.js';
import { isUnanswered } from '../../../client/unanswered.js';
import { formatId } from '../../../member/membership/member.js';
import { REPAIR_NOTICES } from '../../../protocol/net/repair-notice.js';
import { etcdError } from '../../../protocol/proto/errors.js';
import type { StatusResponse } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { DATABASE_MISMATCH, parseAlarm } from '../../../protocol/proto/status-errors.js';
import { chainFacts } from '../../../protocol/tls/certificate-chain.js';
import type {
  ClockOffset,
  MemberFacts,
  ServerFacts,
  ServerFailure,
  ServerStatus,
} from '../facts.js';
import { isSilent } from '../member-state.js';
import { memberIdOf, parseMetrics, type Samples } from '../series/metrics.js';
import { clientGroups } from './client-groups.js';
import { localPort } from './client-traffic.js';
import type { PortSurvey } from './port-survey.js';
import { leaderlessStatus, membersInJson } from './status-from-metrics.js';

/** How to reach the servers of a cluster. */
export interface ClusterAccess {
  /** Returns a client for one server. The code that runs the doctor must close the client. */
  readonly connect: (endpoint: string) => Promise<Client>;
  /** Returns the options of a call that starts now. */
  readonly callOptions: () => CallOptions;
  /** How long to wait for a connection, or for a page of metrics. */
  readonly connectMillis: number;
  readonly tls: ClientTlsOptions | undefined;
  /** Whether `connect` sends a password or a token. */
  readonly hasLogin?: boolean;
  /** Whether that login belongs to another cluster than the one at these endpoints. */
  readonly withholdsLogin?: (endpoints: readonly string[]) => Promise<boolean>;
  readonly environment: Environment;
  /** Further URLs at which members may serve their metrics, in any order. */
  readonly metricsUrls?: readonly string[] | undefined;
}

/** Interval at which to check whether a connection attempt has failed. */
const POLL_MILLIS = 250;
/** A port that has not answered after this time is probed, while the wait goes on. */
const PROBE_AFTER_MILLIS = 500;
/** A server that answers HTTP, but no call in time, gets longer for its metrics. */
const OVERLOAD = { patienceFactor: 3, windowMillis: 2000 };
/** Resolution of the HTTP Date header: one second. */
const DATE_MILLIS = 1000;

/**
 * Matches the names of programs that run a member. In its search for metrics, the doctor tries the
 * other ports of a process only if it is one of these.
 */
const SERVER_COMMAND = /etcd|k3s|rke2/;
const MAX_OTHER_PORTS = 16;

interface TimedSamples {
  readonly atMillis: number;
  readonly samples: Samples;
}

/** A server that the doctor queries repeatedly. */
export class ExaminedServer {
  readonly endpoint: string;
  readonly isNamed: boolean;
  readonly #access: ClusterAccess;
  /** Id of the member that advertises this endpoint; undefined if the user gave the endpoint. */
  readonly #expectedId: string | undefined;
  /** Undefined if the server does not answer, refuses the login, or is not the expected member. */
  client: Client | undefined;
  status: ServerStatus | undefined;
  /** The members as this server lists them. Undefined if it refuses to, as a learner does. */
  members: readonly MemberFacts[] | undefined;
  membersError: unknown;
  /** Whether a proxy answers, which lists itself in place of the members. */
  isProxy = false;
  #stranger: ServerFacts['stranger'];
  #failure: ServerFailure | undefined;
  #isRepairing = false;
  #certificate: ServerFacts['certificate'];
  /** Why the certificate could not be read. */
  certificateProblem: string | undefined;
  #clock: ClockOffset | undefined;
  readonly #samples: TimedSamples[] = [];
  /** Where the metrics are read; undefined until the endpoint or another URL has been chosen. */
  #metricsAt: string | undefined;
  /** Why the metrics could not be read; undefined if every read succeeded. */
  metricsProblem: string | undefined;
  /**
   * Whether a request for metrics timed out, got no answer, or failed after an earlier one had
   * succeeded. False if the server just has no metrics at this address.
   */
  hasLostMetrics = false;
  readonly #clientLists: ClientList[] = [];
  /** Why the clients could not be listed. A server that has no such list is no error. */
  clientListError: unknown;
  #hasClientList = true;
  /**
   * The counters of the rules in the server's limits file (`serve --limits-file`), as they were
   * after the doctor's own requests.
   */
  #rulesBefore: ClientList['rules'] | undefined;

  private constructor(endpoint: string, access: ClusterAccess, expectedId: string | undefined) {
    this.endpoint = endpoint;
    this.isNamed = expectedId === undefined;
    this.#access = access;
    this.#expectedId = expectedId;
  }

  /**
   * Connects to a server, and asks for its status, metrics and certificate.
   * @param expectedId id of the member that advertises this endpoint; undefined if the user gave
   *   the endpoint
   */
  static async ask(
    endpoint: string,
    access: ClusterAccess,
    ports: PortSurvey,
    expectedId?: string,
  ): Promise<ExaminedServer> {
    const server = new ExaminedServer(endpoint, access, expectedId);
    const probe = () => ports.ask(endpoint, 'client');
    const timer = nodeClock.setTimer(PROBE_AFTER_MILLIS, () => {
      if (server.status === undefined) void probe();
    });
    await Promise.all([server.#ask(), server.#readCertificate()]);
    timer.cancel();
    const port = server.#failure === undefined ? undefined : await probe();
    // Do not ask a silent port for metrics and members. Waiting for a second timeout would double
    // the duration of the examination.
    const isMute = port?.state === 'silent' || port?.state === 'unreachable';
    const layer = server.#failure?.layer ?? 'call';
    if (layer === 'http2' || layer === 'tls') await server.#askForRepair();
    else if ((layer === 'call' || isSilent({ failure: server.#failure })) && !isMute) {
      await Promise.all([server.sample(), server.#listMembers()]);
    }
    server.status ??= leaderlessStatus(server.newestSamples);
    if (server.status !== undefined && server.client === undefined)
      await server.#listWithoutLogin();
    if (server.#isOverloaded) {
      // The metrics are all that it tells, and rates need two readings.
      await new Promise<void>((resolve) => nodeClock.setTimer(OVERLOAD.windowMillis, resolve));
      await server.#readMetrics();
    }
    return server;
  }

  get #isOverloaded(): boolean {
    return isSilent({ failure: this.#failure }) && this.newestSamples.etcd_server_has_leader === 1;
  }

  async #ask(): Promise<void> {
    const { connect, callOptions, connectMillis } = this.#access;
    try {
      const client = await connect(this.endpoint);
      await untilReady(client, connectMillis);
      this.status = statusOf(await client.maintenance.status(callOptions()));
      this.client = client;
    } catch (error) {
      this.#failure = failureOf(error);
    }
  }

  async #listMembers(): Promise<void> {
    try {
      // Make a serializable request, because a linearizable one would need a leader.
      const answer = await this.client?.cluster.memberList(false, this.#access.callOptions());
      this.isProxy = answer?.members.some(({ ID }) => ID === 0n) === true;
      if (this.isProxy) return;
      this.members = answer?.members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => {
        return { id: formatId(ID), name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
      });
    } catch (error) {
      this.membersError = error;
    }
  }

  /**
   * Nobody can log in without a leader, and the metrics of etcd 3.4 do not name the members. But
   * that release lists them for anybody.
   */
  async #listWithoutLogin(): Promise<void> {
    const { tls, environment, connectMillis } = this.#access;
    const server = { endpoint: this.endpoint, tls, environment };
    const call = { path: '/v3/cluster/member/list', body: '{}' };
    // Without an answer, the members are taken from the metrics.
    const answer = await httpRequest(server, call, AbortSignal.timeout(connectMillis)).catch(
      () => undefined,
    );
    if (answer?.status === 200) this.members = membersInJson(answer.body);
  }

  /**
   * Drops this server's answers from the facts, because it is not the member that should be at its
   * endpoint.
   * @param isStranger whether it belongs to another cluster; its status is then kept as evidence
   */
  exclude(isStranger: boolean): void {
    const { status, members = [] } = this;
    if (isStranger && status !== undefined) this.#stranger = { status, members };
    this.#failure = { layer: 'call', problem: 'another server answers', hint: undefined };
    this.status = this.client = this.members = undefined;
    this.#samples.length = 0;
  }

  /**
   * Finds out from `/readyz` whether the server is an etcdkit member that is repairing its files.
   * Such a member closes gRPC connections, which looks the same as a mismatch of TLS settings.
   */
  async #askForRepair(): Promise<void> {
    const { tls, environment, connectMillis } = this.#access;
    const server = { endpoint: this.endpoint, tls, environment };
    const abort = new AbortController();
    const timer = nodeClock.setTimer(connectMillis, () => abort.abort());
    // Without an answer, the failure of the gRPC connection stands.
    const answer = await httpRequest(server, { path: '/readyz' }, abort.signal).catch(
      () => undefined,
    );
    timer.cancel();
    const problem = Object.values(REPAIR_NOTICES).find((notice) => answer?.body.includes(notice));
    if (answer?.status !== 503 || problem === undefined) return;
    this.#isRepairing = true;
    this.#failure = { layer: 'call', problem, hint: undefined };
  }

  async #readCertificate(): Promise<void> {
    const { tls, connectMillis } = this.#access;
    const speaksTls = tls !== undefined && !this.endpoint.startsWith('http://');
    if (!speaksTls && !this.endpoint.startsWith('https://')) return;
    try {
      const [own, ...sent] = (await serverCertificates(this.endpoint, tls ?? {}, connectMillis))
        .chain;
      if (own !== undefined) this.#certificate = chainFacts(own, nodeClock.wallMillis(), sent);
    } catch (error) {
      this.certificateProblem = errorMessage(error);
    }
  }

  get newestSamples(): Samples {
    return this.#samples.at(-1)?.samples ?? {};
  }

  /** Discards all samples except the newest, so that rates are measured from that sample on. */
  restartWindow(): void {
    this.#samples.splice(0, this.#samples.length - 1);
    this.#clientLists.splice(0, this.#clientLists.length - 1);
  }

  /** Reads the metrics and the list of clients, and compares the clocks. */
  async sample(): Promise<void> {
    await Promise.all([this.#readMetrics(), this.#listClients()]);
  }

  /**
   * Takes the present counters of the limits file's rules as the baseline, so that refusals of the
   * doctor's own earlier requests are not reported. Returns false if the member has no rule that
   * refuses requests.
   */
  async restartRefusals(): Promise<boolean> {
    const rules = this.#clientLists.at(-1)?.rules ?? [];
    if (rules.every(({ onlyCounts }) => onlyCounts)) return false;
    await this.#listClients();
    this.#rulesBefore = this.#clientLists.at(-1)?.rules;
    return true;
  }

  async #listClients(): Promise<void> {
    if (this.client === undefined || !this.#hasClientList) return;
    try {
      this.#clientLists.push(await readClientList(this.client, this.#access.callOptions));
    } catch (error) {
      this.#hasClientList = false;
      if (!(error instanceof NoClientListError)) this.clientListError = error;
    }
  }

  #clientFacts(): Pick<ServerFacts, 'clientGroups' | 'limits' | 'refusingRules'> {
    const [first] = this.#clientLists;
    const last = this.#clientLists.at(-1);
    if (first === undefined || last === undefined) return {};
    const { limitsFile: file, limitsError: error } = last;
    const before = this.#rulesBefore ?? first.rules;
    return {
      clientGroups: clientGroups(first, last),
      refusingRules: last.rules.flatMap(({ name, onlyCounts, refused: total }) => {
        const refused = total - (before.find((rule) => rule.name === name)?.refused ?? 0);
        return onlyCounts || refused <= 0 ? [] : [{ name, refused }];
      }),
      limits:
        file === '' ? undefined : { file, error, ruleNames: last.rules.map(({ name }) => name) },
    };
  }

  async #readMetrics(): Promise<void> {
    const isFirst = this.#metricsAt === undefined;
    this.#metricsAt ??= this.endpoint;
    await this.#readMetricsAt(this.#metricsAt);
    if (!isFirst || this.#samples.length > 0 || this.status === undefined) return;
    const other = await this.#otherMetricsUrl(this.status.memberId);
    if (other === undefined) return;
    [this.#metricsAt, this.metricsProblem, this.hasLostMetrics] = [other, undefined, false];
    await this.#readMetricsAt(other);
  }

  /**
   * Searches for a member's metrics when its endpoint has none. With `--listen-client-http-urls`
   * the endpoint serves only gRPC, and the member does not advertise its HTTP port. So this tries
   * the URLs of `--metrics-urls`, and the other ports of the member's process if that is on this
   * machine.
   */
  async #otherMetricsUrl(memberId: string): Promise<string | undefined> {
    const { tls, metricsUrls = [] } = this.#access;
    const port = localPort(this.endpoint);
    const beside = port === undefined ? [] : await listenersBeside(Number(port), SERVER_COMMAND);
    const schemes = tls === undefined ? ['http'] : ['https', 'http'];
    const own = schemes.flatMap((scheme) =>
      beside.slice(0, MAX_OTHER_PORTS).map((address) => `${scheme}://${address}`),
    );
    for (const url of [...metricsUrls, ...own]) {
      // Most of these URLs belong to other members, or serve something else.
      const page = await this.#metricsPage(url).catch(() => undefined);
      if (page !== undefined && memberIdOf(parseMetrics(page.body)) === memberId) return url;
    }
    return undefined;
  }

  #metricsPage(endpoint: string): ReturnType<typeof readMetricsPage> {
    const { tls, environment, connectMillis } = this.#access;
    const patience = isSilent({ failure: this.#failure }) ? OVERLOAD.patienceFactor : 1;
    return readMetricsPage(
      { endpoint, path: '/metrics', tls, environment },
      patience * connectMillis,
    );
  }

  async #readMetricsAt(endpoint: string): Promise<void> {
    const askedMillis = nodeClock.wallMillis();
    try {
      const { body, date } = await this.#metricsPage(endpoint);
      const samples = parseMetrics(body);
      const { memberId } = this.status ?? {};
      if (memberId !== undefined && memberId !== (memberIdOf(samples) ?? memberId)) {
        this.metricsProblem = 'they are those of another member, as behind a load balancer';
        return;
      }
      this.#samples.push({ atMillis: nodeClock.monotonicMillis(), samples });
      this.#compareClocks(Date.parse(date ?? ''), askedMillis);
    } catch (error) {
      const isLate = error instanceof MetricsTimeoutError;
      const mayBeElsewhere = !isLate && this.#samples.length === 0;
      const hint = '; if they have a port of their own, name it with --metrics-urls';
      this.metricsProblem = errorMessage(error) + (mayBeElsewhere ? hint : '');
      this.hasLostMetrics ||= isLate || isUnanswered(error) || this.#samples.length > 0;
    }
  }

  /**
   * Updates the bounds of the offset between the server's clock and ours. The Date header of a
   * response was written between our request and now, and is rounded down to a second, which gives
   * a lower and an upper bound. Each response narrows them. If the new bounds contradict the old
   * ones, a clock was set in the meantime, and the old bounds are dropped.
   */
  #compareClocks(dateMillis: number, askedMillis: number): void {
    if (Number.isNaN(dateMillis)) return;
    const min = dateMillis - nodeClock.wallMillis();
    const max = dateMillis + DATE_MILLIS - askedMillis;
    const known = this.#clock ?? { min, max };
    const narrowed = { min: Math.max(min, known.min), max: Math.min(max, known.max) };
    this.#clock = narrowed.min <= narrowed.max ? narrowed : { min, max };
  }

  /** Whether the endpoint is one of these URLs. */
  isAt(urls: readonly string[]): boolean {
    const address = addressOf(this.endpoint);
    return urls.some((url) => addressOf(url) === address);
  }

  /**
   * Returns what is known about the server so far.
   * @param memberId the member that advertises this endpoint, in case the server does not tell its
   *   id
   */
  facts(memberId: string | undefined, clients: ServerFacts['clients']): ServerFacts {
    const first = this.#samples[0];
    const last = this.#samples.at(-1);
    return {
      endpoint: this.endpoint,
      isNamed: this.isNamed,
      memberId: this.status?.memberId ?? this.#expectedId ?? memberId,
      failure: this.#failure,
      ...(this.#isRepairing && { isRepairing: true }),
      ...(this.#isOverloaded && { isOverloaded: true }),
      status: this.status,
      ...(this.#stranger && { stranger: this.#stranger }),
      metrics:
        first === undefined || last === undefined
          ? undefined
          : {
              seconds: (last.atMillis - first.atMillis) / 1000,
              first: first.samples,
              last: last.samples,
            },
      clock: this.#clock,
      certificate: this.#certificate,
      clients,
      ...this.#clientFacts(),
    };
  }
}

/** Waits for a connection. Throws as soon as a connection attempt fails, or after `millis`. */
async function untilReady(client: Client, millis: number): Promise<void> {
  const end = client.deadlineIn(millis);
  for (;;) {
    const deadlineMillis = Math.min(end, client.deadlineIn(POLL_MILLIS));
    try {
      return await client.ready({ deadlineMillis });
    } catch (error) {
      const hasFailed = diagnosesOf(error).some(
        ({ layer, problem }) => layer !== 'deadline' && problem !== SILENCE,
      );
      if (hasFailed || deadlineMillis === end) throw error;
    }
  }
}

function failureOf(error: unknown): ServerFailure {
  // Check the cause too, because a login error wraps the error of the call.
  const causes = [error, error instanceof Error ? error.cause : undefined];
  const [diagnosis] = causes.flatMap(diagnosesOf);
  if (diagnosis === undefined) return { layer: 'call', problem: errorText(error), hint: undefined };
  const { layer, problem, hint } = diagnosis;
  return { layer, problem, hint };
}

function statusOf(response: StatusResponse): ServerStatus {
  const { header, leader, follow } = response;
  const problems = response.errors.filter(
    (text) => !parseAlarm(text) && text !== DATABASE_MISMATCH,
  );
  const errors = problems.filter((text) => text !== etcdError('NoLeader').message);
  return {
    memberId: formatId(header?.memberId ?? 0n),
    clusterId: formatId(header?.clusterId ?? 0n),
    leaderId: leader === 0n ? '' : formatId(leader),
    version: response.version,
    revision: header?.revision ?? 0,
    committedIndex: response.raftIndex,
    appliedIndex: response.raftAppliedIndex,
    databaseBytes: response.dbSize,
    usedBytes: response.dbSizeInUse,
    quotaBytes: response.dbSizeQuota,
    alarms: response.errors.flatMap((text) => {
      const alarm = parseAlarm(text);
      return alarm === undefined ? [] : [{ ...alarm, memberId: formatId(alarm.memberId) }];
    }),
    ...(response.errors.includes(DATABASE_MISMATCH) && { isMismatched: true }),
    ...(errors.length > 0 && !follow && { errors }),
    ...(follow && {
      follow: {
        phase: follow.phase,
        source: follow.endpoints.join(','),
        lagRevisions: follow.lagRevisions,
        lagMillis: follow.lagMillis,
        lateWrites: follow.lateWrites,
        savedCopies: follow.savedCopies,
        problems,
      },
    }),
  };
}
