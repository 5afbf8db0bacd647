import {
  type CallContext,
  joinResponse,
  type RpcMethod,
  type UnaryHandler,
} from '../protocol/grpc/transport.js';
import { TxnResponse } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { IS_READ, READS } from '../protocol/proto/read-requests.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { ClientConnections } from './client-connections.js';

/** Breaks the connection of the next write that succeeds on any member, before it is answered. */
export class DroppedReply {
  isDue = false;

  intercept(methods: readonly RpcMethod[], clients: ClientConnections): RpcMethod[] {
    return methods.map((method): RpcMethod => {
      if (method.kind !== 'unary' || READS.has(method.path)) return method;
      const drop = async (request: Buffer, context: CallContext): Promise<Uint8Array> => {
        const response = joinResponse(await method.handle(request, context));
        if (this.isDue && hasWritten(method.path, request, response)) {
          this.isDue = false;
          clients.close(context.peer);
        }
        return response;
      };
      const handle: UnaryHandler = (request, context) =>
        this.isDue ? drop(request, context) : method.handle(request, context);
      return { ...method, handle };
    });
  }
}

/** Whether a successful call of a method that is not among `READS` has written. */
export function hasWritten(path: string, request: Buffer, response: Uint8Array): boolean {
  if (path === SERVICES.kv.txn.path) return hasWrite(TxnResponse.decode(response));
  return IS_READ.get(path)?.(request) !== true;
}

function hasWrite({ responses }: TxnResponse): boolean {
  return responses.some(({ response }) =>
    response?.$case === 'responseTxn'
      ? hasWrite(response.value)
      : response?.$case !== 'responseRange',
  );
}
