import type {
  HistogramInstrument,
  LabelledFamily,
  NumberInstrument,
} from '../../base/metrics/instruments.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { metadataValue } from '../../protocol/grpc/metadata-value.js';
import type { MethodObserver, RpcObserver } from '../../protocol/grpc/rpc-observer.js';
import type { CallContext, CallMetadata, MethodKind } from '../../protocol/grpc/transport.js';
import { GrpcCode } from '../../protocol/proto/errors.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { ServerMetrics } from './server-metrics.js';

/** Bucket bounds of the latency histogram, seconds; the defaults of Go's Prometheus library. */
const LATENCY_SECONDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

/**
 * Maximum number of client API versions that are counted separately. Clients may send any text as
 * their version.
 */
const MAX_CLIENT_VERSIONS = 100;

const UNKNOWN_VERSION = 'unknown';

const CODES = Object.entries(GrpcCode);

const GRPC_TYPES: Readonly<Record<MethodKind, string>> = {
  unary: 'unary',
  serverStream: 'server_stream',
  bidiStream: 'bidi_stream',
};

/** Services whose counters exist, with value 0, before the first call. */
const PRECREATED = /^(etcdserverpb\.|grpc\.health\.v1\.Health$)/;

/**
 * The streams whose failures are counted. Maps each method path to its value in the label `API`.
 */
const STREAM_APIS: ReadonlyMap<string, string> = new Map([
  [SERVICES.watch.watch.path, 'watch'],
  [SERVICES.lease.leaseKeepAlive.path, 'lease-keepalive'],
]);

/**
 * The status codes of a stream that ends because the server cannot read a message. A client that
 * cancels the call or disappears is not a failure.
 */
const RECEIVE_FAILURES: ReadonlySet<GrpcCode> = new Set([
  GrpcCode.Unknown,
  GrpcCode.ResourceExhausted,
  GrpcCode.Unimplemented,
  GrpcCode.Internal,
]);

export interface RpcMetricsOptions {
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  /** Whether to measure the latency of each call (`--metrics=extensive`). */
  readonly extensive: boolean;
}

interface Families {
  readonly started: LabelledFamily<NumberInstrument>;
  readonly received: LabelledFamily<NumberInstrument>;
  readonly sent: LabelledFamily<NumberInstrument>;
  readonly handled: LabelledFamily<NumberInstrument>;
  readonly seconds: LabelledFamily<HistogramInstrument> | undefined;
}

/** Counts calls, messages and bytes under the names of Go's gRPC metrics. */
export function createRpcMetrics(options: RpcMetricsOptions): RpcObserver {
  const families = createFamilies(options);
  const versions = new ClientVersions(options.metrics);
  return {
    observeMethod: (path, kind) => new MethodMetrics(options, families, versions, path, kind),
  };
}

function createFamilies({ metrics, extensive }: RpcMetricsOptions): Families {
  const labels = ['grpc_type', 'grpc_service', 'grpc_method'];
  const { registry } = metrics;
  return {
    started: registry.labelledCounter(
      'grpc_server_started_total',
      'Total number of RPCs started on the server.',
      ...labels,
    ),
    received: registry.labelledCounter(
      'grpc_server_msg_received_total',
      'Total number of RPC stream messages received on the server.',
      ...labels,
    ),
    sent: registry.labelledCounter(
      'grpc_server_msg_sent_total',
      'Total number of gRPC stream messages sent by the server.',
      ...labels,
    ),
    handled: registry.labelledCounter(
      'grpc_server_handled_total',
      'Total number of RPCs completed on the server, regardless of success or failure.',
      ...labels,
      'grpc_code',
    ),
    seconds: extensive
      ? registry.labelledHistogram(
          'grpc_server_handling_seconds',
          'Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.',
          LATENCY_SECONDS,
          ...labels,
        )
      : undefined,
  };
}

class ClientVersions {
  readonly #requests: LabelledFamily<NumberInstrument>;
  readonly #byKind = {
    unary: new Map<string, NumberInstrument>(),
    stream: new Map<string, NumberInstrument>(),
  };

  constructor(metrics: ServerMetrics) {
    this.#requests = metrics.registry.labelledCounter(
      'etcd_server_client_requests_total',
      'The total number of client requests per client version.',
      'type',
      'client_api_version',
    );
  }

  /** Returns the counter for calls from clients with this API version. */
  counter(kind: 'unary' | 'stream', version: string): NumberInstrument {
    const counters = this.#byKind[kind];
    let counter = counters.get(version);
    if (counter === undefined) {
      const known = counters.size < MAX_CLIENT_VERSIONS ? version : UNKNOWN_VERSION;
      counter = this.#requests.with(kind, known);
      counters.set(known, counter);
    }
    return counter;
  }
}

class MethodMetrics implements MethodObserver {
  readonly #metrics: ServerMetrics['network'];
  readonly #clock: Clock;
  readonly #families: Families;
  readonly #clientCounter: (metadata: CallMetadata) => NumberInstrument;
  readonly #labels: readonly [string, string, string];
  readonly #api: string | undefined;
  readonly #handled: (NumberInstrument | undefined)[] = [];
  /** Set only for the method that sends snapshots. */
  readonly #snapshotSeconds: HistogramInstrument | undefined;
  #started: NumberInstrument | undefined;
  #received: NumberInstrument | undefined;
  #sent: NumberInstrument | undefined;
  #seconds: HistogramInstrument | undefined;

  constructor(
    options: RpcMetricsOptions,
    families: Families,
    versions: ClientVersions,
    path: string,
    kind: MethodKind,
  ) {
    this.#metrics = options.metrics.network;
    this.#clock = options.clock;
    this.#families = families;
    const type = kind === 'unary' ? 'unary' : 'stream';
    this.#clientCounter = metadataValue((metadata) =>
      versions.counter(type, metadata.get('client-api-version') ?? UNKNOWN_VERSION),
    );
    const slash = path.lastIndexOf('/');
    this.#labels = [GRPC_TYPES[kind], path.slice(1, slash), path.slice(slash + 1)];
    this.#api = STREAM_APIS.get(path);
    this.#snapshotSeconds =
      path === SERVICES.maintenance.snapshot.path
        ? options.metrics.backend.snapshotSeconds
        : undefined;
    if (PRECREATED.test(this.#labels[1])) this.#create();
  }

  #isTimed(): boolean {
    return this.#seconds !== undefined || this.#snapshotSeconds !== undefined;
  }

  #create(): void {
    this.#started = this.#families.started.with(...this.#labels);
    this.#received = this.#families.received.with(...this.#labels);
    this.#sent = this.#families.sent.with(...this.#labels);
    this.#seconds = this.#families.seconds?.with(...this.#labels);
    for (const [name, code] of CODES) {
      this.#handled[code] = this.#families.handled.with(...this.#labels, name);
    }
  }

  started(context: CallContext): number {
    if (this.#started === undefined) this.#create();
    this.#started?.inc();
    this.#clientCounter(context.metadata).inc();
    return this.#isTimed() ? this.#clock.monotonicMillis() : 0;
  }

  received(bytes: number): void {
    this.#received?.inc();
    this.#metrics.clientReceivedBytes.inc(bytes);
  }

  sent(bytes: number, messages = 1): void {
    this.#sent?.inc(messages);
    this.#metrics.clientSentBytes.inc(bytes);
  }

  handled(code: GrpcCode, started: number): void {
    this.#handled[code]?.inc();
    if (this.#api !== undefined && RECEIVE_FAILURES.has(code)) {
      this.#metrics.streamFailures.with('receive', this.#api).inc();
    }
    if (!this.#isTimed()) return;
    const seconds = (this.#clock.monotonicMillis() - started) / 1000;
    this.#seconds?.observe(seconds);
    if (code === GrpcCode.OK) this.#snapshotSeconds?.observe(seconds);
  }
}
