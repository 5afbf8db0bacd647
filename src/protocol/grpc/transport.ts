import { EMPTY_BYTES } from '../../base/bytes.js';
import { Deferred, type Receiver } from '../../base/deferred.js';
import type { ClientAccount } from './clients/client-account.js';

/**
 * The interface between services and transport. Services receive encoded requests and return
 * encoded responses. No service imports a gRPC library, so switching libraries only requires a new
 * implementation of {@link RpcTransport}.
 */

/** Metadata of a call. Names are lower-case. */
export interface CallMetadata {
  /** Returns the first value with the given name; each character stands for one byte (Latin-1). */
  get(name: string): string | undefined;
}

/** One call, unary or streaming. */
export interface CallContext {
  /** Full method name, e.g. `/etcdserverpb.KV/Range`. */
  readonly method: string;
  readonly metadata: CallMetadata;
  /** Remote address as `host:port`; `@` for a unix socket, as Go prints it. */
  readonly peer: string;
  /** What the client uses of the server; undefined if the call comes from no connection. */
  readonly account?: ClientAccount | undefined;
  /** Local address in the format of `peer`; undefined for calls inside the process. */
  readonly local?: string | undefined;
  /**
   * Common name of the client's verified certificate; undefined if there is no such certificate.
   */
  readonly commonName?: string | undefined;
  /**
   * The client's deadline in milliseconds on the monotonic clock; undefined if it set no deadline.
   */
  readonly deadlineMillis: number | undefined;
  /** Aborted when the client cancels, the deadline passes or the connection breaks. */
  readonly signal: AbortSignal;
  /**
   * The service calls this with the user's name once it is known. Absent if nothing needs the name.
   */
  readonly identified?: ((username: string) => void) | undefined;
}

/** Several messages, each with its prefix; see `framing/message-prefix.ts`. */
export interface FramedMessages {
  readonly bytes: Buffer;
  readonly count: number;
}

/** A server-side stream of request and response messages. */
export interface ServerStream {
  readonly context: CallContext;
  /** Sets the listener for request messages. It is called for each of them, in order. */
  onMessage(listener: (message: Buffer) => void): void;
  /** Sets the listener for the client's half-close. The client may continue to read. */
  onHalfClose(listener: () => void): void;
  /**
   * Adds a listener for the end of the stream: a reset by the client, the deadline, a broken
   * connection, or {@link end}. Each listener is called once.
   */
  onClose(listener: () => void): void;
  /**
   * Sends one message. Returns false if the client reads too slowly; the caller should then wait
   * for `onDrain`. Messages sent in the meantime are queued.
   * @param rest the second part, if the message is given in two parts; it is not copied and must
   *   not change
   */
  send(message: Uint8Array, rest?: Buffer): boolean;
  /**
   * Like {@link send}, for several messages whose bytes must not change. Absent if the stream needs
   * the messages one by one.
   */
  sendFramed?(messages: FramedMessages): boolean;
  onDrain(listener: () => void): void;
  /** Ends the stream with OK, or with the status of `error`. */
  end(error?: unknown): void;
}

/**
 * A large response message in several pieces, whose memory counts towards a limit. Its receiver
 * must call {@link release}.
 */
export class LargeMessage {
  /** The first piece contains the response header and, for a transaction, whether it succeeded. */
  readonly pieces: readonly Buffer[];
  /** Total size of the pieces, bytes. */
  readonly length: number;
  #release: (() => void) | undefined;

  constructor(pieces: readonly Buffer[], length: number, release: () => void) {
    this.pieces = pieces;
    this.length = length;
    this.#release = release;
  }

  /**
   * Frees the memory for other responses. Must be called once the message was sent or is not
   * needed; further calls do nothing.
   */
  release(): void {
    const release = this.#release;
    this.#release = undefined;
    release?.();
  }

  /** Returns a new message with the given pieces, which takes over the reserved memory. */
  withPieces(pieces: readonly Buffer[], length: number): LargeMessage {
    const release = this.#release;
    this.#release = undefined;
    return new LargeMessage(pieces, length, () => release?.());
  }

  /** Returns the message in one piece and releases it. */
  join(): Buffer {
    const [first] = this.pieces;
    const joined =
      this.pieces.length === 1 && first !== undefined
        ? first
        : Buffer.concat(this.pieces, this.length);
    this.release();
    return joined;
  }
}

/** An encoded response. */
export type ResponseMessage = Uint8Array | LargeMessage;

/** Whether a handler has returned the response itself, and not a promise of it. */
export function isResponse(
  result: ResponseMessage | PromiseLike<ResponseMessage>,
): result is ResponseMessage {
  return result instanceof Uint8Array || result instanceof LargeMessage;
}

/** Returns the first part of a response, which contains its header. */
export function headOf(response: ResponseMessage): Uint8Array {
  return response instanceof LargeMessage ? (response.pieces[0] ?? EMPTY_BYTES) : response;
}

/** Returns a response in one piece. */
export function joinResponse(response: ResponseMessage): Uint8Array {
  return response instanceof LargeMessage ? response.join() : response;
}

/**
 * Handles one unary call. It may throw an RpcError, for example an EtcdError. Any other error
 * is sent with the code Unknown and the error's text. Frequently called methods may return a
 * `Deferred`.
 */
export type UnaryHandler = (
  request: Buffer,
  context: CallContext,
) => ResponseMessage | PromiseLike<ResponseMessage>;

/** A call that records its user's name. */
export interface IdentifiedCall extends CallContext {
  /** Empty until the user has been identified. */
  readonly username: string;
}

/**
 * Records the result of each call of a unary method, right before the response is sent.
 * Implementations must not throw.
 */
export interface UnaryRecorder {
  /**
   * Called when the request has arrived. The returned number, for example the start time, is passed
   * to {@link answered} or {@link refused}.
   */
  started(): number;
  answered(call: IdentifiedCall, request: Buffer, started: number, response: ResponseMessage): void;
  refused(call: IdentifiedCall, request: Buffer, started: number, error: unknown): void;
}

export type StreamHandler = (stream: ServerStream) => void;

export type MethodKind = 'unary' | 'serverStream' | 'bidiStream';

export type RpcMethod =
  | {
      readonly path: string;
      readonly kind: 'unary';
      readonly handle: UnaryHandler;
      readonly recorder?: UnaryRecorder;
    }
  | {
      readonly path: string;
      readonly kind: 'serverStream' | 'bidiStream';
      readonly handle: StreamHandler;
    };

/** Serves RPC methods on connections that a listener accepted. */
export interface RpcTransport {
  /** Takes over a connection whose first bytes are the HTTP/2 client preface. */
  accept(socket: import('node:net').Socket): void;
  /**
   * Takes over a connection before its TLS handshake. Returns false if the caller has to perform
   * the handshake. If this method is absent, the caller always performs it.
   */
  acceptTls?(socket: import('node:net').Socket): boolean;
  /** Refuses new calls, waits up to `graceMillis` for open calls, then ends them. */
  close(graceMillis: number): Promise<void>;
}

/** Passes what a handler returned to `receiver`, at once if the response is ready. */
export function passResult(
  result: ReturnType<UnaryHandler>,
  receiver: Receiver<ResponseMessage>,
): void {
  if (isResponse(result)) {
    receiver.resolve(result);
  } else if (result instanceof Deferred) {
    result.passTo(receiver);
  } else {
    result.then(
      (response) => receiver.resolve(response),
      (error: unknown) => receiver.reject(error),
    );
  }
}
