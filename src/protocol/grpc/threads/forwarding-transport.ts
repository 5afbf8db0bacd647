import type { CallConnection, CallEnvironment, Http2Call } from '../http2/http2-call.js';
import { Http2Transport } from '../http2/http2-transport.js';
import type { RequestHead } from '../http2/request-head.js';
import type { ServedMethod } from '../rpc-observer.js';
import type { MethodKind } from '../transport.js';
import { DEFAULT_MAX_RECEIVE_BYTES, type RpcTransportOptions } from '../transport-options.js';
import type { CallForwarder } from './call-forwarder.js';
import { ForwardedStream, ForwardedUnary } from './forwarded-call.js';

/** A method that the main thread serves. */
export interface ForwardedMethod {
  readonly path: string;
  readonly kind: MethodKind;
}

export interface ForwardingOptions
  extends Omit<RpcTransportOptions, 'methods' | 'checks' | 'observer' | 'maxSendBytes'> {
  /** Must be in the same order as on the main thread, because calls refer to methods by index. */
  readonly methods: readonly ForwardedMethod[];
  /** The memory of all clients of the server, in bytes. */
  readonly budgetBytes: number;
}

function isElsewhere(): never {
  throw new Error('the main thread serves this method');
}

interface Forwarded {
  readonly index: number;
  readonly served: ServedMethod;
}

/** Serves connections on a connection thread, and passes their calls to the main thread. */
export class ForwardingTransport extends Http2Transport {
  readonly #forwarder: CallForwarder;
  readonly #environment: CallEnvironment;
  readonly #methods: ReadonlyMap<string, Forwarded>;

  constructor(options: ForwardingOptions, forwarder: CallForwarder) {
    const { clock, maxReceiveBytes: maxBytes = DEFAULT_MAX_RECEIVE_BYTES } = options;
    const methods = options.methods.map((method) => ({ ...method, handle: isElsewhere }));
    super({ ...options, methods }, options.budgetBytes);
    this.#forwarder = forwarder;
    // The main thread runs the checks, and limits the size of responses.
    this.#environment = {
      clock,
      checks: [],
      rules: { maxBytes, encoding: '' },
      maxSendBytes: Number.POSITIVE_INFINITY,
    };
    const { observer } = forwarder;
    this.#methods = new Map(
      methods.map((method, index) => [method.path, { index, served: { method, observer } }]),
    );
  }

  override createCall(
    streamId: number,
    head: RequestHead,
    connection: CallConnection,
  ): Http2Call | undefined {
    const found = this.#methods.get(head.path);
    if (found === undefined) return undefined;
    const { index, served } = found;
    const Call = served.method.kind === 'unary' ? ForwardedUnary : ForwardedStream;
    const environment = this.#environment;
    return new Call(this.#forwarder, index, streamId, head, served, connection, environment);
  }
}
