import type { MessageCodec } from './wire/message.js';

/**
 * Which side sends a stream of messages: neither, the server, or both. etcd has no method in which
 * only the client streams.
 */
export type RpcKind = 'unary' | 'serverStream' | 'bidiStream';

export interface RpcDefinition<Request, Response, Kind extends RpcKind = RpcKind> {
  /** `/<package>.<Service>/<Method>`. */
  readonly path: string;
  readonly kind: Kind;
  readonly request: MessageCodec<Request>;
  readonly response: MessageCodec<Response>;
}

export function unary<Request, Response>(
  path: string,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
): RpcDefinition<Request, Response, 'unary'> {
  return { path, kind: 'unary', request, response };
}

export function serverStream<Request, Response>(
  path: string,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
): RpcDefinition<Request, Response, 'serverStream'> {
  return { path, kind: 'serverStream', request, response };
}

export function bidiStream<Request, Response>(
  path: string,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
): RpcDefinition<Request, Response, 'bidiStream'> {
  return { path, kind: 'bidiStream', request, response };
}
