import { AsyncLocalStorage } from 'node:async_hooks';
import { ROOT_CONTEXT, type Span, SpanKind, trace } from '@opentelemetry/api';
import { ExportResultCode, W3CTraceContextPropagator } from '@opentelemetry/core';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-grpc';
import { detectResources, envDetector, resourceFromAttributes } from '@opentelemetry/resources';
import {
  AlwaysOffSampler,
  BatchSpanProcessor,
  ParentBasedSampler,
  type SpanExporter,
  TraceIdRatioBasedSampler,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { ETCD_VERSION } from '../../base/version.js';
import type {
  CallContext,
  CallMetadata,
  RpcMethod,
  ServerStream,
} from '../../protocol/grpc/transport.js';
import { splitHostPort } from '../../protocol/net/address.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { TracingConfig } from '../config/tracing-config.js';
import { CallSpans } from './call-spans.js';
import { REQUEST_SPANS, type ReadRequestSpan, type RequestSpan } from './request-spans.js';
import {
  attempt,
  RenewalSpans,
  SingleRequestSpan,
  type SpanFollower,
  WatcherSpans,
} from './stream-spans.js';
import { TracedStream } from './traced-stream.js';
import type { Tracing } from './tracing.js';

/** How long shutdown waits for the remaining spans to be sent, in ms. */
const CLOSE_MILLIS = 2000;

export interface OpenTracingOptions {
  readonly config: TracingConfig;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Starts to send traces. This file loads OpenTelemetry's packages, so the server imports it only if
 * tracing is enabled.
 */
export function openTracing({ config, clock, logger }: OpenTracingOptions): Tracing {
  const provider = new TracerProvider({
    resource: detectResources({ detectors: [envDetector] }).merge(
      resourceFromAttributes({
        'service.name': config.serviceName,
        ...(config.instanceId === '' ? {} : { 'service.instance.id': config.instanceId }),
      }),
    ),
    sampler: new ParentBasedSampler({
      root:
        config.samplingRatio === 0
          ? new AlwaysOffSampler()
          : new TraceIdRatioBasedSampler(config.samplingRatio),
    }),
    spanProcessors: [
      new BatchSpanProcessor({
        exporter: reportingExporter(
          new OTLPTraceExporter({ url: `http://${config.address}` }),
          logger,
          config.address,
        ),
      }),
    ],
  });
  return new OpenTelemetryTracing(provider, clock, logger);
}

/**
 * Wraps an exporter to log failed exports. Of several consecutive failures, only the first is
 * logged.
 */
function reportingExporter(exporter: SpanExporter, logger: Logger, address: string): SpanExporter {
  let isFailing = false;
  return {
    export(spans, done) {
      exporter.export(spans, (result) => {
        const failed = result.code !== ExportResultCode.SUCCESS;
        if (failed && !isFailing) {
          const error = result.error === undefined ? 'unknown' : errorMessage(result.error);
          logger.warn('failed to send traces to the collector', { address, error });
        }
        isFailing = failed;
        done(result);
      });
    },
    shutdown: () => exporter.shutdown(),
  };
}

/** Reads `traceparent` and `tracestate` from the metadata of a call. */
const METADATA_GETTER = {
  get: (metadata: CallMetadata, name: string): string | undefined => metadata.get(name),
  keys: (): string[] => [],
};

class OpenTelemetryTracing implements Tracing {
  readonly #provider: TracerProvider;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #propagator = new W3CTraceContextPropagator();
  readonly #calls = new CallSpans((path, context) => this.#startCall(path, context));
  /** The span to which new spans and events belong. */
  readonly #current = new AsyncLocalStorage<Span>();

  constructor(provider: TracerProvider, clock: Clock, logger: Logger) {
    this.#provider = provider;
    this.#clock = clock;
    this.#logger = logger;
  }

  observe(observer: Parameters<Tracing['observe']>[0]): ReturnType<Tracing['observe']> {
    return this.#calls.observe(observer);
  }

  traceCalls(methods: readonly RpcMethod[]): RpcMethod[] {
    return methods.map((method): RpcMethod => {
      if (method.kind === 'unary') {
        const { handle } = method;
        return {
          ...method,
          handle: (request, context) => {
            const span = this.#calls.of(context);
            return span === undefined
              ? handle(request, context)
              : this.#current.run(span, handle, request, context);
          },
        };
      }
      const { handle } = method;
      return {
        ...method,
        handle: (stream: ServerStream) => {
          const span = this.#calls.of(stream.context);
          if (span === undefined) {
            handle(stream);
            return;
          }
          const follower = {
            received: (_message: Buffer, deliver: () => void) => this.#current.run(span, deliver),
          };
          this.#current.run(span, handle, new TracedStream(stream, follower));
        },
      };
    });
  }

  traceRequests(methods: readonly RpcMethod[]): RpcMethod[] {
    return methods.map((method): RpcMethod => {
      const read = REQUEST_SPANS.get(method.path);
      if (method.kind === 'unary') {
        return read === undefined ? method : this.#traceUnary(method, read);
      }
      const { handle } = method;
      return {
        ...method,
        handle: (stream: ServerStream) => {
          const follower = this.#followerOf(method.path, read);
          if (follower === undefined) {
            handle(stream);
            return;
          }
          stream.onClose(() => follower.closed());
          handle(new TracedStream(stream, follower));
        },
      };
    });
  }

  readonly onProposed = (result: Promise<unknown>): void => {
    const span = this.#current.getStore();
    if (span === undefined) return;
    span.addEvent('Send raft proposal');
    result.then(
      () => span.addEvent('Receive raft result'),
      (error: unknown) => span.recordException(errorMessage(error)),
    );
  };

  async close(): Promise<void> {
    const closed = this.#provider.shutdown();
    await new Promise<void>((resolve) => {
      const timer = this.#clock.setTimer(CLOSE_MILLIS, () => {
        this.#logger.warn('the collector did not accept the last traces in time');
        resolve();
      });
      // Ignore an error here: failed exports are logged by the exporter.
      const end = (): void => {
        timer.cancel();
        resolve();
      };
      closed.then(end, end);
    });
  }

  #startCall(path: string, context: CallContext): Span | undefined {
    const parent = this.#propagator.extract(ROOT_CONTEXT, context.metadata, METADATA_GETTER);
    const name = path.slice(1);
    const span = this.#provider
      .getTracer('etcdkit/grpc', ETCD_VERSION)
      .startSpan(name, { kind: SpanKind.SERVER }, parent);
    if (!span.isRecording()) return undefined;
    span.setAttributes({ 'rpc.system.name': 'grpc', 'rpc.method': name });
    if (context.local !== undefined && context.local !== '@') {
      const { host, port } = splitHostPort(context.local);
      span.setAttributes({ 'server.address': host, 'server.port': Number(port) });
    }
    return span;
  }

  #startRequest(parent: Span, { name, attributes }: RequestSpan): Span {
    const context = trace.setSpan(ROOT_CONTEXT, parent);
    return this.#provider.getTracer('etcdkit').startSpan(name, { attributes }, context);
  }

  #traceUnary(method: Extract<RpcMethod, { kind: 'unary' }>, read: ReadRequestSpan): RpcMethod {
    const { handle } = method;
    return {
      ...method,
      handle: async (request, context) => {
        const parent = this.#current.getStore();
        const described = parent === undefined ? undefined : attempt(() => read(request));
        if (parent === undefined || described === undefined) return handle(request, context);
        const span = this.#startRequest(parent, described);
        try {
          return await this.#current.run(span, handle, request, context);
        } finally {
          span.end();
        }
      },
    };
  }

  #followerOf(path: string, read: ReadRequestSpan | undefined): SpanFollower | undefined {
    const parent = this.#current.getStore();
    if (parent === undefined) return undefined;
    const start = (span: RequestSpan): Span => this.#startRequest(parent, span);
    if (path === SERVICES.watch.watch.path) return new WatcherSpans(start);
    if (read === undefined) return undefined;
    return path === SERVICES.lease.leaseKeepAlive.path
      ? new RenewalSpans(start, read)
      : new SingleRequestSpan(start, read);
  }
}
