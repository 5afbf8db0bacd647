import type { CallContext } from '../../../../protocol/grpc/transport.js';

/**
 * Handles an encoded request of the KV service. Each feature of the proxy, such as a namespace or
 * ordered reads, is a KvCall that wraps another KvCall.
 */
export type KvCall = (path: string, request: Buffer, context: CallContext) => Promise<Buffer>;
