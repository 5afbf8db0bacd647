import type { CallContext } from '../../../../protocol/grpc/transport.js';
import type { RpcDefinition } from '../../../../protocol/proto/services.js';
import type { KvCall } from './kv-call.js';

/** Calls the KV service with message objects instead of encoded bytes. */
export async function callWith<Request, Response>(
  call: KvCall,
  { path, request: codec, response }: RpcDefinition<Request, Response, 'unary'>,
  request: Partial<Request>,
  context: CallContext,
): Promise<Response> {
  const bytes = Buffer.from(codec.encode(codec.create(request)).finish());
  return response.decode(await call(path, bytes, context));
}
