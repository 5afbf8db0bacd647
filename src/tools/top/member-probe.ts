import type { Clock } from '../../base/platform/time/clock.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { addressOf } from '../../client/endpoint.js';
import { diagnosesOf, errorText } from '../../client/errors.js';
import { type EndpointView, endpointView } from '../../client/one-cluster.js';
import { MetricsTimeoutError } from '../../client/server-metrics.js';
import { isUnanswered } from '../../client/unanswered.js';
import { RpcError } from '../../protocol/proto/errors.js';
import type { StatusResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { memberIdOf, parseMetrics, total } from '../doctor/series/metrics.js';
import type { MemberFigures, MemberState } from './cluster-state.js';
import { quantileBetween, ratePerSecond, type TimedSamples } from './rates.js';

/** Longest time window over which rates and latencies are computed. */
const WINDOW_MILLIS = 10_000;
/** How long a member may take to answer, unless the calls have a deadline. */
const ANSWER_MILLIS = 3_000;

/** The gRPC methods that count as reads and as writes. */
const READS = ['Range', 'RangeStream'];
const WRITES = ['Put', 'DeleteRange', 'Txn'];

/** A connection to one member. */
export interface MemberConnection {
  readonly client: Pick<Client, 'maintenance' | 'cluster' | 'call'>;
  /** Returns the text of `/metrics`. */
  readMetrics(timeoutMillis: number): Promise<string>;
  close(): void;
}

export type ConnectMember = (endpoint: string) => Promise<MemberConnection>;

/**
 * Asks one endpoint for its status and metrics at each refresh of `top`, and computes the member's
 * figures from the samples of the last few seconds. An error becomes part of the member's state.
 */
export class MemberProbe {
  readonly endpoint: string;
  readonly #connect: ConnectMember;
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  readonly #callOptions: () => CallOptions;
  #connection: MemberConnection | undefined;
  #isAsking = false;
  #status: StatusResponse | undefined;
  #view: EndpointView | undefined;
  #failure: string | undefined;
  #metricsFailure: string | undefined;
  /** The last error of a request for metrics. */
  #metricsError: unknown;
  /** Whether any request for metrics has succeeded. */
  #hasHadMetrics = false;
  #samples: TimedSamples[] = [];
  #figures: MemberFigures = {};

  /** @param callOptions returns the options of a call that starts now */
  constructor(
    endpoint: string,
    connect: ConnectMember,
    clock: Pick<Clock, 'monotonicMillis'>,
    callOptions: () => CallOptions = () => ({}),
  ) {
    this.#callOptions = callOptions;
    this.endpoint = endpoint;
    this.#connect = connect;
    this.#clock = clock;
  }

  /** Whether the member answered when it was last asked. */
  get isAnswering(): boolean {
    return this.#status !== undefined && this.#failure === undefined;
  }

  /**
   * Says why a request for metrics failed, if the endpoint should have had them: the request timed
   * out, or an earlier one succeeded. Undefined if no request failed, or the endpoint serves no
   * metrics.
   */
  get lostMetrics(): string | undefined {
    const error = this.#metricsError;
    const isLost =
      this.#hasHadMetrics || isUnanswered(error) || error instanceof MetricsTimeoutError;
    if (error === undefined || !isLost) return undefined;
    return `the metrics of ${this.endpoint} did not arrive: ${failureText(error)}`;
  }

  /** Whether `url` is the member's endpoint; the scheme is ignored. */
  isAt(url: string | undefined): boolean {
    return url !== undefined && addressOf(url) === addressOf(this.endpoint);
  }

  /** Id of the member that answered; undefined before the first answer. */
  get memberId(): bigint | undefined {
    return this.#status?.header?.memberId;
  }

  /** What the member says about its cluster; undefined if it does not answer. */
  get view(): EndpointView | undefined {
    return this.isAnswering ? this.#view : undefined;
  }

  /**
   * Resolves when the member has answered or failed. Does nothing if a request is already in
   * progress.
   */
  async ask(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    try {
      this.#connection ??= await this.#connect(this.endpoint);
      const started = this.#clock.monotonicMillis();
      const options = { deadlineMillis: started + this.#answerMillis() };
      const { maintenance, cluster } = this.#connection.client;
      // The list of members only helps to notice that this endpoint serves another cluster. If the
      // list cannot be read, the cluster ids are still compared, so the error is ignored.
      const list = cluster.memberList(false, options).catch(() => undefined);
      this.#status = await maintenance.status(options);
      const answerMillis = this.#clock.monotonicMillis() - started;
      this.#failure = undefined;
      this.#view = endpointView(this.endpoint, this.#status, (await list)?.members);
      await this.#askForMetrics(this.#connection);
      const [older, newer] = [this.#samples[0], this.#samples.at(-1)];
      const known = older === undefined || newer === undefined ? {} : metricFigures(older, newer);
      this.#figures = { ...known, ...statusFigures(this.#status, answerMillis) };
    } catch (error) {
      this.#failure = failureText(error);
      this.#samples = [];
      // The member is down, so keep only the figures that stay valid while it is not running.
      const { version, revision, term, databaseBytes } = this.#figures;
      this.#figures = { version, revision, term, databaseBytes };
    } finally {
      this.#isAsking = false;
    }
  }

  #answerMillis(): number {
    const { deadlineMillis } = this.#callOptions();
    if (deadlineMillis === undefined) return ANSWER_MILLIS;
    return deadlineMillis - this.#clock.monotonicMillis();
  }

  async #askForMetrics(connection: MemberConnection): Promise<void> {
    try {
      const text = await connection.readMetrics(this.#answerMillis()).catch((error: unknown) => {
        this.#metricsError = error;
        throw error;
      });
      this.#hasHadMetrics = true;
      const now = this.#clock.monotonicMillis();
      const recent = this.#samples.filter(({ millis }) => now - millis <= WINDOW_MILLIS);
      const samples = parseMetrics(text);
      const writer = memberIdOf(samples);
      if (writer !== undefined && writer !== this.memberId?.toString(16)) {
        throw new Error('they are those of another member, as behind a load balancer');
      }
      this.#samples = [...recent, { millis: now, samples }];
      this.#metricsFailure = undefined;
    } catch (error) {
      this.#metricsFailure = `no metrics: ${failureText(error)}`;
      this.#samples = [];
    }
  }

  close(): void {
    this.#connection?.close();
  }

  /** @param id the member that should answer at this address */
  state(id: bigint, name: string): MemberState {
    const status = this.#status;
    const answering = this.memberId;
    const isOther = answering !== undefined && answering !== id;
    const problems = [...(status?.errors ?? [])];
    if (this.#metricsFailure !== undefined) problems.push(this.#metricsFailure);
    return {
      id,
      name,
      endpoint: this.endpoint,
      role: status === undefined || isOther ? 'unknown' : roleOf(status),
      failure: isOther ? 'another member answers at its address' : this.#failure,
      problems: isOther ? [] : problems,
      figures: isOther ? {} : this.#figures,
    };
  }
}

function statusFigures(status: StatusResponse, answerMillis: number): MemberFigures {
  return {
    version: status.version,
    revision: status.header?.revision,
    term: status.raftTerm,
    databaseBytes: status.dbSize,
    inUseBytes: status.dbSizeInUse || undefined,
    // Before etcd 3.6 the status lacks the quota, and the one from the metrics must stay.
    ...(status.dbSizeQuota ? { quotaBytes: status.dbSizeQuota } : {}),
    answerMillis,
    ...(status.follow === undefined || status.follow.phase === 'promoted'
      ? {}
      : { lagRevisions: status.follow.lagRevisions, lagMillis: status.follow.lagMillis }),
  };
}

function metricFigures(older: TimedSamples, newer: TimedSamples): MemberFigures {
  const latest = (metric: string) => total(newer.samples, metric);
  const rate = (metric: string) => ratePerSecond(older, newer, metric);
  const calls = (methods: readonly string[]) =>
    methods.reduce((sum, method) => {
      const label = `grpc_method="${method}"`;
      return sum + (ratePerSecond(older, newer, 'grpc_server_handled_total', label) ?? 0);
    }, 0);
  const slowest = (histogram: string) => {
    const seconds = quantileBetween(older, newer, histogram, 0.99);
    return seconds === undefined ? undefined : seconds * 1000;
  };
  const isRate = newer.millis > older.millis;
  return {
    quotaBytes: latest('etcd_server_quota_backend_bytes'),
    keys: latest('etcd_debugging_mvcc_keys_total'),
    watchers: latest('etcd_debugging_mvcc_watcher_total'),
    readsPerSecond: isRate ? calls(READS) : undefined,
    writesPerSecond: isRate ? calls(WRITES) : undefined,
    receivedPerSecond: rate('etcd_network_client_grpc_received_bytes_total'),
    sentPerSecond: rate('etcd_network_client_grpc_sent_bytes_total'),
    memoryBytes: latest('process_resident_memory_bytes'),
    fsyncMillis: slowest('etcd_disk_wal_fsync_duration_seconds'),
    commitMillis: slowest('etcd_disk_backend_commit_duration_seconds'),
  };
}

function roleOf({ header, leader, isLearner }: StatusResponse): MemberState['role'] {
  if (isLearner) return 'learner';
  return leader !== 0n && leader === header?.memberId ? 'leader' : 'follower';
}

/**
 * Returns the error's connection diagnosis if it has one, or else the error message without its
 * status code.
 */
export function failureText(error: unknown): string {
  const problem = diagnosesOf(error)[0]?.problem;
  return problem ?? (error instanceof RpcError ? error.message : errorText(error));
}
