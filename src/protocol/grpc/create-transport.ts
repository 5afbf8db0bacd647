import { Http2Transport } from './http2/http2-transport.js';
import type { RpcTransport } from './transport.js';
import type { RpcTransportOptions } from './transport-options.js';

/** The implementation of the gRPC server: etcdkit's own HTTP/2 code, or `@grpc/grpc-js`. */
export type TransportKind = 'builtin' | 'grpc-js';

export type CreateTransport = (options: RpcTransportOptions) => RpcTransport;

/** Returns the function that creates a transport. `@grpc/grpc-js` is loaded only on demand. */
export async function transportFactory(kind: TransportKind): Promise<CreateTransport> {
  if (kind === 'builtin') return (options) => new Http2Transport(options);
  const { GrpcJsTransport } = await import('./grpc-js-transport.js');
  return (options) => new GrpcJsTransport(options);
}
