import type { GrpcCode } from '../../proto/errors.js';
import type { ServedMethod } from '../http2/http2-call.js';
import { FieldMetadata } from '../http2/request-head.js';
import { silentRpcObserver } from '../rpc-observer.js';
import type { CallMetadata } from '../transport.js';
import { DEFAULT_MAX_SEND_BYTES, type RpcTransportOptions } from '../transport-options.js';
import { LargeResponses } from './large-responses.js';
import {
  keepPart,
  NO_TIMEOUT,
  RecordKind,
  type RecordReceiver,
  type RecordWriter,
} from './records.js';
import {
  RemoteCall,
  type RemoteConnection,
  type RemoteEnvironment,
  type RemoteRequest,
  RemoteUnary,
} from './remote-call.js';
import { RemoteStream } from './remote-stream.js';

/** Pairs each method of a transport with its observer, preserving the order. */
export function servedMethods(
  options: Pick<RpcTransportOptions, 'methods' | 'observer'>,
): ServedMethod[] {
  const observer = options.observer ?? silentRpcObserver;
  return options.methods.map((method) => ({
    method,
    observer: observer.observeMethod(method.path, method.kind),
  }));
}

/** Runs on the main thread and executes the calls that one connection thread forwards. */
export class CallDispatcher implements RecordReceiver {
  readonly #methods: readonly ServedMethod[];
  readonly #environment: RemoteEnvironment;
  readonly #connections: RemoteConnection[] = [];
  readonly #metadata: CallMetadata[] = [];
  /** The open calls, indexed by call number. */
  readonly #calls: (RemoteCall | undefined)[] = [];

  constructor(
    options: RpcTransportOptions,
    methods: readonly ServedMethod[],
    records: RecordWriter,
  ) {
    this.#methods = methods;
    this.#environment = {
      clock: options.clock,
      checks: options.checks ?? [],
      maxSendBytes: options.maxSendBytes ?? DEFAULT_MAX_SEND_BYTES,
      records,
      large: new LargeResponses(records, options.clock),
      forget: (number) => {
        this.#calls[number] = undefined;
      },
    };
  }

  receive(
    kind: number,
    detail: number,
    number: number,
    first: number,
    second: number,
    third: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void {
    switch (kind) {
      case RecordKind.Connection:
        this.#connections[number] = JSON.parse(bytes.toString('utf8', start, end));
        return;
      case RecordKind.Headers:
        this.#metadata[number] = new FieldMetadata(JSON.parse(bytes.toString('utf8', start, end)));
        return;
      case RecordKind.Request: {
        const request = this.#request(number, detail, first, second, third);
        const call = new RemoteUnary(request, this.#environment, keepPart(bytes, start, end));
        this.#calls[number] = call;
        call.run();
        return;
      }
      case RecordKind.Open: {
        const stream = new RemoteStream(
          this.#request(number, detail, first, second, third),
          this.#environment,
        );
        this.#calls[number] = stream;
        stream.run();
        return;
      }
      case RecordKind.Refused: {
        const request = this.#request(number, detail, first, second, NO_TIMEOUT);
        new RemoteCall(request, this.#environment).gone(third as GrpcCode);
        return;
      }
      case RecordKind.Ended:
        this.#calls[number]?.gone(first as GrpcCode);
        return;
      case RecordKind.Released:
        this.#environment.large.release(first);
        return;
      default:
        this.#receiveForStream(kind, number, first, bytes, start, end);
    }
  }

  #receiveForStream(
    kind: number,
    number: number,
    first: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void {
    const stream = this.#calls[number];
    // The stream may have ended on this thread while the record was in transit.
    if (!(stream instanceof RemoteStream)) return;
    if (kind === RecordKind.Message) stream.receive(keepPart(bytes, start, end));
    else if (kind === RecordKind.HalfClose) stream.halfClose();
    else if (kind === RecordKind.Written) stream.written(first);
    else throw new Error(`unknown record ${kind}`);
  }

  #request(
    number: number,
    method: number,
    connection: number,
    headers: number,
    timeout: number,
  ): RemoteRequest {
    return {
      number,
      served: this.#methods[method] as ServedMethod,
      connection: this.#connections[connection] as RemoteConnection,
      metadata: this.#metadata[headers] as CallMetadata,
      timeoutMillis: timeout === NO_TIMEOUT ? undefined : timeout,
    };
  }
}
