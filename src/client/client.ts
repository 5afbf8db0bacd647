import { type Logger, silentLogger } from '../base/logger.js';
import { nodeEnvironment } from '../base/platform/process/node-environment.js';
import { nodeRandom } from '../base/platform/random/node-random.js';
import type { Random } from '../base/platform/random/random.js';
import type { Clock } from '../base/platform/time/clock.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import type { PutResponse } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import type { RpcDefinition } from '../protocol/proto/services.js';
import { AuthClient } from './auth-client.js';
import { CallContext } from './call-context.js';
import { type CallGuard, type CallInspector, type CallOptions, RpcCaller } from './caller.js';
import { ClusterClient } from './cluster-client.js';
import { type CredentialOptions, Credentials } from './credentials.js';
import type { ConnectionDiagnosis } from './diagnosis.js';
import { type Endpoint, parseEndpoints } from './endpoint.js';
import { ClientConfigError, diagnosesOf } from './errors.js';
import { KvClient } from './kv-client.js';
import { LeaseClient } from './lease-client.js';
import { MaintenanceClient } from './maintenance-client.js';
import { type Environment, withProxies } from './proxy.js';
import { type BytesInput, bytesOf, prefixRange } from './request-fields.js';
import type { ClientTlsOptions, Connector } from './transport/connection-options.js';
import { withSecretKey } from './transport/current-tls.js';
import { type ConnectionChange, Http2Transport } from './transport/http2-transport.js';
import { WatchClient } from './watch-client.js';

/** Options of a client. Times are in milliseconds, sizes in bytes. */
export interface ClientOptions extends CredentialOptions<string> {
  /**
   * Each endpoint is `host:port` or a URL with the scheme `http`, `https`, `unix` or `unixs`. The
   * first endpoint decides whether all of them use TLS. A comma-separated string, as in
   * `ETCDCTL_ENDPOINTS`, is accepted too.
   */
  readonly endpoints: readonly string[] | string;
  /** TLS settings. If present, endpoints without a scheme use TLS too. */
  readonly tls?: ClientTlsOptions | undefined;
  /**
   * Time limit of a login. The first keepalive response for a lease must arrive within this time
   * plus one second. Default: 5000.
   */
  readonly dialTimeoutMillis?: number;
  /** Time limit of unary calls that do not set their own limit. Default: none. */
  readonly callTimeoutMillis?: number;
  /** Interval of keepalive pings while calls are open, at least 10000. Default: no pings. */
  readonly keepaliveMillis?: number;
  /**
   * Whether to send pings even while no calls are open. Servers must be configured to allow this.
   * If `keepaliveMillis` is also set, the pings keep the process alive until the client is closed.
   */
  readonly pingsWhenIdle?: boolean;
  /** How long to wait for the answer to a ping. Default: 20000. */
  readonly keepaliveTimeoutMillis?: number;
  /**
   * How long a call may wait for a connection before it fails with the code Unavailable. Default:
   * until its deadline.
   */
  readonly connectWaitMillis?: number;
  /** Size limit of a request. 0 or absent: 2 MiB. */
  readonly maxSendBytes?: number;
  /** Size limit of a response. 0 or absent: 2 GiB - 1. */
  readonly maxReceiveBytes?: number;
  /**
   * Environment variables from which `HTTPS_PROXY` and `NO_PROXY` are read. Default: the
   * environment of this process.
   */
  readonly environment?: Environment;
  /** Called when the state of a connection changes. */
  readonly onConnectionChange?: (change: ConnectionChange) => void;
  /**
   * Receives a debug message for each attempt of a unary call, and a warning if the attempt fails.
   */
  readonly logger?: Logger;
  readonly clock?: Clock;
  readonly random?: Random;
}

/** Options that only etcdkit's own commands set. They are not part of the package's interface. */
export interface InternalClientOptions
  extends Omit<ClientOptions, keyof CredentialOptions>,
    CredentialOptions {
  /** Makes the connections. Default: etcdkit's own HTTP/2 code. */
  readonly connector?: Connector;
  readonly guard?: CallGuard | undefined;
  readonly inspector?: CallInspector;
}

/** Options of {@link Client.put}. */
export interface PutOptions extends CallOptions {
  readonly lease?: bigint | undefined;
}

const LEADER_QUESTION_MILLIS = 1_000;
const NO_LEADER = {
  problem: 'the cluster has no leader',
  hint: 'are most of its members running, and can they reach each other?',
};

const DEFAULT_DIAL_TIMEOUT_MILLIS = 5_000;
/** Minimum interval between pings, as in grpc-go. Shorter intervals are raised to this value. */
const MIN_KEEPALIVE_MILLIS = 10_000;
const DEFAULT_KEEPALIVE_TIMEOUT_MILLIS = 20_000;
const DEFAULT_MAX_SEND_BYTES = 2 * 1024 * 1024;
const DEFAULT_MAX_RECEIVE_BYTES = 2 ** 31 - 1;

/**
 * A client of an etcd cluster. The constructor does not connect; the first call does. Calls wait
 * for a connection until their deadline. {@link Client.close} ends all calls and connections. A
 * client without open calls and watches does not keep the process alive, except with
 * `pingsWhenIdle`.
 */
export class Client {
  readonly kv: KvClient;
  /** Calls any method, including streaming methods. */
  readonly caller: RpcCaller;
  // These clients are created on first use, because most programs need only a few of them.
  #lease: LeaseClient | undefined;
  #watch: WatchClient | undefined;
  #cluster: ClusterClient | undefined;
  #maintenance: MaintenanceClient | undefined;
  #auth: AuthClient | undefined;
  readonly #dialTimeoutMillis: number;
  readonly #tls: boolean;
  readonly #environment: Environment;
  readonly #transport: Http2Transport;
  readonly #clock: Clock;

  /**
   * @throws ClientConfigError if there are no endpoints or the size limits contradict each other
   */
  constructor(options: InternalClientOptions) {
    checkOptions(options);
    this.#tls = options.tls !== undefined;
    this.#environment = options.environment ?? nodeEnvironment;
    const endpoints = this.#parse(options.endpoints);
    this.#clock = options.clock ?? nodeClock;
    const random = options.random ?? nodeRandom;
    this.#dialTimeoutMillis = options.dialTimeoutMillis ?? DEFAULT_DIAL_TIMEOUT_MILLIS;
    this.#transport = new Http2Transport(endpoints, {
      clock: this.#clock,
      random,
      connector: options.connector,
      onConnectionChange: options.onConnectionChange,
      connectWaitMillis: options.connectWaitMillis,
      tls: withSecretKey(options.tls ?? {}),
      keepaliveMillis:
        options.keepaliveMillis === undefined
          ? undefined
          : Math.max(options.keepaliveMillis, MIN_KEEPALIVE_MILLIS),
      pingsWhenIdle: options.pingsWhenIdle,
      keepaliveTimeoutMillis: options.keepaliveTimeoutMillis ?? DEFAULT_KEEPALIVE_TIMEOUT_MILLIS,
      maxSendBytes: options.maxSendBytes || DEFAULT_MAX_SEND_BYTES,
      maxReceiveBytes: options.maxReceiveBytes || DEFAULT_MAX_RECEIVE_BYTES,
    });
    this.caller = new RpcCaller({
      transport: this.#transport,
      clock: this.#clock,
      random,
      logger: options.logger ?? silentLogger,
      credentials: new Credentials(options),
      dialTimeoutMillis: this.#dialTimeoutMillis,
      callTimeoutMillis: options.callTimeoutMillis,
      guard: options.guard,
      inspector: options.inspector,
      target: `etcd-endpoints:///${endpoints[0]?.authority ?? ''}`,
    });
    this.kv = new KvClient(this.caller);
  }

  get lease(): LeaseClient {
    if (this.#lease === undefined) {
      this.#lease = new LeaseClient(this.caller, this.#dialTimeoutMillis + 1_000);
      if (this.#transport.closed) this.#lease.close();
    }
    return this.#lease;
  }

  get watch(): WatchClient {
    if (this.#watch === undefined) {
      this.#watch = new WatchClient(this.caller);
      if (this.#transport.closed) this.#watch.close();
    }
    return this.#watch;
  }

  get cluster(): ClusterClient {
    this.#cluster ??= new ClusterClient(this.caller);
    return this.#cluster;
  }

  get maintenance(): MaintenanceClient {
    this.#maintenance ??= new MaintenanceClient(this.caller);
    return this.#maintenance;
  }

  get auth(): AuthClient {
    this.#auth ??= new AuthClient(this.caller);
    return this.#auth;
  }

  /** Returns a key with its value; undefined if it does not exist. */
  async get(key: BytesInput, options?: CallOptions): Promise<KeyValue | undefined> {
    return (await this.kv.range({ key: bytesOf(key) }, options)).kvs[0];
  }

  /** Returns all keys with a prefix, in order. */
  async list(prefix: BytesInput, options?: CallOptions): Promise<readonly KeyValue[]> {
    return (await this.kv.range(prefixRange(prefix), options)).kvs;
  }

  /** Writes a key. With `lease`, the key is deleted when that lease expires or is revoked. */
  put(key: BytesInput, value: BytesInput, options: PutOptions = {}): Promise<PutResponse> {
    const { lease = 0n, ...bounds } = options;
    return this.kv.put({ key: bytesOf(key), value: bytesOf(value), lease }, bounds);
  }

  /** Deletes a key. Returns whether it existed. */
  async delete(key: BytesInput, options?: CallOptions): Promise<boolean> {
    return (await this.kv.deleteRange({ key: bytesOf(key) }, options)).deleted > 0;
  }

  /** Replaces the endpoints. Open calls to a removed endpoint can still finish. */
  setEndpoints(endpoints: readonly string[] | string): void {
    this.#transport.setEndpoints(this.#parse(endpoints));
  }

  #parse(endpoints: readonly string[] | string): Endpoint[] {
    const texts = typeof endpoints === 'string' ? endpoints.split(',') : endpoints;
    return withProxies(parseEndpoints(texts, this.#tls), this.#environment);
  }

  /** Connects to the endpoints that have no connection. Each call does this too. */
  connect(): void {
    this.#transport.connect();
  }

  /**
   * Resolves when one of the endpoints is connected.
   * @throws CallError when the deadline passes, with a diagnosis of each endpoint
   */
  async ready(options: CallOptions = {}): Promise<void> {
    const context = new CallContext(this.#clock, options);
    try {
      await this.#transport.ready(context);
    } finally {
      context.dispose();
    }
  }

  /**
   * Logs in now, if a user and a password are configured. If this is not called, the first call
   * logs in.
   * @throws EtcdError AuthFailed; CallError when the dial timeout passes
   */
  authenticate(): Promise<void> {
    return this.caller.authenticate();
  }

  /** Calls any unary method of the services table. */
  call<Request, Response>(
    method: RpcDefinition<Request, Response, 'unary'>,
    request: Partial<Request>,
    options?: CallOptions,
  ): Promise<Response> {
    return this.caller.call(method, request, options);
  }

  /** Returns the deadline that is `millis` from now, for {@link CallOptions}. */
  deadlineIn(millis: number): number {
    return this.#clock.monotonicMillis() + millis;
  }

  /**
   * Returns the connection diagnoses of a failed call. If a server did not answer in time, this
   * also asks the members whether they have a leader, which takes up to a second.
   */
  async explain(error: unknown): Promise<readonly ConnectionDiagnosis[]> {
    const diagnoses = diagnosesOf(error);
    if (!diagnoses.some(({ layer }) => layer === 'deadline') || (await this.#hasLeader())) {
      return diagnoses;
    }
    return diagnoses.map((known) =>
      known.layer === 'deadline' ? { ...known, ...NO_LEADER } : known,
    );
  }

  /**
   * Asks up to five members whether they have a leader. Returns false only if at least one member
   * answers and no answer reports a leader.
   */
  async #hasLeader(): Promise<boolean> {
    const options = { deadlineMillis: this.deadlineIn(LEADER_QUESTION_MILLIS) };
    const questions = Array.from({ length: Math.min(this.#transport.endpointCount, 5) }, () =>
      this.maintenance.status(options).then(
        ({ leader }) => leader !== 0n,
        () => undefined,
      ),
    );
    const answers = (await Promise.all(questions)).filter((answer) => answer !== undefined);
    return answers.length === 0 || answers.includes(true);
  }

  /** Returns what is wrong with the endpoints that cannot be reached. */
  diagnoses(): readonly ConnectionDiagnosis[] {
    return this.#transport.diagnoses();
  }

  /** Whether one of the endpoints is connected. Only calls and `connect` replace a lost connection. */
  get isConnected(): boolean {
    return this.#transport.isConnected;
  }

  /** Ends all calls, watches and connections. */
  close(): void {
    this.#watch?.close();
    this.#lease?.close();
    this.#transport.close();
  }

  /** Closes the client at the end of the block that declares it with `using`. */
  [Symbol.dispose](): void {
    this.close();
  }
}

function checkOptions(options: InternalClientOptions): void {
  // JavaScript callers may have omitted `endpoints`.
  if (!options.endpoints?.length) throw new ClientConfigError('etcdclient: no available endpoints');
  const send = options.maxSendBytes ?? 0;
  const receive = options.maxReceiveBytes ?? 0;
  if (receive > 0 && send > receive) {
    throw new ClientConfigError(
      `gRPC message recv limit (${receive} bytes) must be greater than send limit (${send} bytes)`,
    );
  }
}
