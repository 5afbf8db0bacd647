import { type Span, SpanStatusCode } from '@opentelemetry/api';
import type { MethodObserver, RpcObserver } from '../../protocol/grpc/rpc-observer.js';
import type { CallContext } from '../../protocol/grpc/transport.js';
import { GrpcCode } from '../../protocol/proto/errors.js';

/** Status codes that indicate a server failure. The other codes are caused by the client. */
const FAILURES: ReadonlySet<GrpcCode> = new Set([
  GrpcCode.Unknown,
  GrpcCode.DeadlineExceeded,
  GrpcCode.Unimplemented,
  GrpcCode.Internal,
  GrpcCode.Unavailable,
  GrpcCode.DataLoss,
]);

/** Maps each status code to its name in the gRPC specification, such as `INVALID_ARGUMENT`. */
const CODE_NAMES: ReadonlyMap<GrpcCode, string> = new Map(
  Object.entries(GrpcCode).map(([name, code]) => [
    code,
    code === GrpcCode.Canceled
      ? 'CANCELLED'
      : name.replace(/([a-z])([A-Z])/g, '$1_$2').toUpperCase(),
  ]),
);

interface OpenCall {
  readonly span: Span;
  /** The number that the wrapped observer returned. */
  readonly started: number;
}

/** Starts the span of a call; returns undefined if the call is not traced. */
export type StartCallSpan = (path: string, context: CallContext) => Span | undefined;

/**
 * Creates the spans of calls. A span begins and ends when the metrics record the start and the end
 * of its call.
 */
export class CallSpans {
  readonly #start: StartCallSpan;
  readonly #byContext = new WeakMap<CallContext, Span>();
  /**
   * The traced calls in progress, keyed by the negative number that `started` returned for each.
   */
  readonly #open = new Map<number, OpenCall>();
  #lastNumber = 0;

  constructor(start: StartCallSpan) {
    this.#start = start;
  }

  /** Returns the span of a call; undefined if it is not traced. */
  of(context: CallContext): Span | undefined {
    return this.#byContext.get(context);
  }

  observe(observer: RpcObserver): RpcObserver {
    return {
      observeMethod: (path, kind) => this.#observeMethod(path, observer.observeMethod(path, kind)),
    };
  }

  #observeMethod(path: string, inner: MethodObserver): MethodObserver {
    return {
      started: (context) => {
        const started = inner.started(context);
        const span = this.#start(path, context);
        if (span === undefined) return started;
        this.#byContext.set(context, span);
        this.#lastNumber -= 1;
        this.#open.set(this.#lastNumber, { span, started });
        return this.#lastNumber;
      },
      received: (bytes) => inner.received(bytes),
      sent: (bytes, messages) => inner.sent(bytes, messages),
      handled: (code, started) => {
        const call = this.#open.get(started);
        inner.handled(code, call?.started ?? started);
        if (call === undefined) return;
        this.#open.delete(started);
        call.span.setAttribute('rpc.response.status_code', CODE_NAMES.get(code) ?? String(code));
        if (FAILURES.has(code)) call.span.setStatus({ code: SpanStatusCode.ERROR });
        call.span.end();
      },
    };
  }
}
