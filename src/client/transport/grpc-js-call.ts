import { type Client, type ClientDuplexStream, Metadata, type StatusObject } from '@grpc/grpc-js';
import { GrpcCode, type RpcError } from '../../protocol/proto/errors.js';
import { CallError, closingError, errorFromStatus, knownCode } from '../errors.js';
import type { CallListener, CallStart, TransportCall } from './transport.js';

/** The library's deadline is this much later than the call's, so that the call's error comes first. */
const DEADLINE_MARGIN_MILLIS = 100;

/** The texts with which the library reports a failure that it has detected itself. */
const OWN_FAILURE =
  /^(Connection dropped|Call cancelled|Stream refused|Received (RST_STREAM|HTTP status|message larger)|No (connection established|status information)|Write (error|failed)|Attempted to send|read E[A-Z]+)/;

/** A gRPC call on a channel of `@grpc/grpc-js`. On the wire, every call is a stream in both ways. */
export class GrpcJsCall implements TransportCall {
  readonly peer: string;
  readonly #stream: ClientDuplexStream<Uint8Array, Buffer>;
  readonly #listener: CallListener;
  readonly #stopContext: () => void;
  readonly #onReleased: () => void;
  #status: StatusObject | undefined;
  #isFinished = false;

  constructor(
    client: Client,
    peer: string,
    { path, metadata, context }: CallStart,
    listener: CallListener,
    onReleased: () => void,
  ) {
    this.peer = peer;
    this.#listener = listener;
    this.#onReleased = onReleased;
    const headers = new Metadata();
    for (const [name, value] of Object.entries(metadata)) headers.set(name, value);
    const remaining = context.remainingMillis() ?? Infinity;
    const deadline = Date.now() + Math.ceil(remaining) + DEADLINE_MARGIN_MILLIS;
    this.#stream = client.makeBidiStreamRequest(
      path,
      (message: Uint8Array) => Buffer.from(message),
      (message) => message,
      headers,
      { deadline },
    );
    this.#stopContext = context.onEnd((error) => this.#finish(error));
    this.#stream.on('data', (message: Buffer) => {
      if (this.#isFinished) return;
      listener.onData?.();
      listener.onMessage(message);
    });
    // The event `status` reports every error again.
    this.#stream.on('error', () => {});
    this.#stream.on('status', (status: StatusObject) => {
      this.#status = status;
    });
    // This event follows the status and the last message.
    this.#stream.on('end', () => this.#finish(this.#status && errorOf(this.#status)));
  }

  send(message: Uint8Array): void {
    if (!this.#isFinished && !this.#stream.writableEnded) this.#stream.write(message);
  }

  halfClose(): void {
    if (!this.#isFinished) this.#stream.end();
  }

  cancel(): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#stopContext();
    if (this.#status === undefined) this.#stream.cancel();
    this.#onReleased();
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  /** Ends the call because the client is closed. */
  abandon(): void {
    this.#finish(closingError());
  }

  #finish(error: RpcError | undefined): void {
    if (this.#isFinished) return;
    this.cancel();
    this.#listener.onClose(error);
  }
}

function errorOf({ code: number, details }: StatusObject): RpcError | undefined {
  const code = knownCode(number);
  if (code === GrpcCode.OK) return undefined;
  if (!OWN_FAILURE.test(details)) return errorFromStatus(code, details);
  return new CallError(code, details, { unprocessed: details.startsWith('Stream refused') });
}
