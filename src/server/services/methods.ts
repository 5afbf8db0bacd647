import type {
  CallContext,
  RpcMethod,
  ServerStream,
  StreamHandler,
} from '../../protocol/grpc/transport.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import type { RpcDefinition } from '../../protocol/proto/services.js';

/** grpc-go's error message for a call that ends before its request has arrived. */
const NO_REQUEST =
  'cardinality violation: received no request message from non-client-streaming RPC';

/** Decodes a request. Invalid bytes are refused with code Internal before the handler runs. */
export function decodeRequest<Request>(decode: (bytes: Buffer) => Request, bytes: Buffer): Request {
  try {
    return decode(bytes);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    const text = `grpc: error unmarshalling request: ${error.message}`;
    throw new RpcError(GrpcCode.Internal, text);
  }
}

/**
 * Creates a unary method with the generated codecs. Frequently called methods do not use this
 * function, because hand-written codecs are faster.
 */
export function unaryMethod<Request, Response>(
  definition: RpcDefinition<Request, Response, 'unary'>,
  handle: (request: Request, context: CallContext) => Response | Promise<Response>,
): RpcMethod {
  const { path, request, response } = definition;
  return {
    path,
    kind: 'unary',
    async handle(bytes, context) {
      const decoded = decodeRequest((input) => request.decode(input), bytes);
      return response.encode(await handle(decoded, context)).finish();
    },
  };
}

/**
 * Creates a method with one request and a stream of responses. `handle` sends the responses and
 * ends the stream.
 */
export function serverStreamMethod<Request, Response>(
  definition: RpcDefinition<Request, Response, 'serverStream'>,
  handle: (request: Request, stream: ServerStream) => Promise<void>,
): RpcMethod {
  const { path, request } = definition;
  const serve: StreamHandler = (stream) => {
    let received = false;
    stream.onHalfClose(() => {
      if (!received) stream.end(new RpcError(GrpcCode.Internal, NO_REQUEST));
    });
    stream.onMessage((bytes) => {
      // Ignore anything after the first request.
      if (received) return;
      received = true;
      Promise.resolve()
        .then(() =>
          handle(
            decodeRequest((input) => request.decode(input), bytes),
            stream,
          ),
        )
        .catch((error: unknown) => stream.end(error));
    });
  };
  return { path, kind: 'serverStream', handle: serve };
}

/** Resolves when the stream has room for further messages, or when the call is aborted. */
export function drained(stream: ServerStream, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) {
      resolve();
      return;
    }
    const done = (): void => {
      // Remove the listener: a long stream waits many times on the same signal.
      signal.removeEventListener('abort', done);
      resolve();
    };
    stream.onDrain(done);
    signal.addEventListener('abort', done, { once: true });
  });
}
