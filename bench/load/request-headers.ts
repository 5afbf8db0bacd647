import { encodeHeader } from '../../src/protocol/grpc/framing/hpack.js';
import type { ServerAccess } from './job.js';

/**
 * Encodes the headers of a gRPC request without using the dynamic table of HPACK, so that the same
 * bytes can be used for every request on every connection.
 */
export function encodeRequestHeaders(path: string, { port, token }: ServerAccess): Buffer {
  const METHOD_POST = 0x83;
  const SCHEME_HTTP = 0x86;
  return Buffer.concat([
    Buffer.from([METHOD_POST, SCHEME_HTTP]),
    encodeHeader(':path', path),
    encodeHeader(':authority', `127.0.0.1:${port}`),
    encodeHeader('content-type', 'application/grpc'),
    encodeHeader('user-agent', 'etcdkit-bench'),
    encodeHeader('te', 'trailers'),
    ...(token === undefined ? [] : [encodeHeader('token', token)]),
  ]);
}
