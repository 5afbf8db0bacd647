import type { Http2Server, IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Server } from '@grpc/grpc-js';
import { HOUR, MINUTE, SECOND } from '../../base/period.js';

/**
 * Access to three internals of `@grpc/grpc-js` that have no public API. The package is pinned to an
 * exact version, and each access checks what it finds, so that an incompatible upgrade fails at
 * startup.
 */

/** The object that grpc-js stores for a registered method. */
export interface MethodHandler {
  readonly func: () => void;
  readonly serialize: (message: Buffer) => Buffer;
  readonly deserialize: (bytes: Buffer) => Buffer;
  readonly type: 'bidi';
  readonly path: string;
}

/**
 * Returns a handler that passes bytes through unchanged. The call itself is served by an
 * interceptor.
 */
export function rawHandler(path: string): MethodHandler {
  return { func: () => {}, serialize: identity, deserialize: identity, type: 'bidi', path };
}

const identity = (bytes: Buffer): Buffer => bytes;

/**
 * Replaces the method look-up. For an unknown method grpc-js would return its own error text, but
 * clients of etcd expect the text of Go's gRPC library.
 */
export function replaceMethodLookup(server: Server, find: (path: string) => MethodHandler): void {
  const property = '_retrieveHandler';
  if (typeof Reflect.get(server, property) !== 'function') throw moved(property);
  Object.defineProperty(server, property, { value: find });
}

/** Returns the HTTP/2 server from which grpc-js receives its sessions and streams. */
export function http2ServerOf(server: Server): Http2Server {
  const servers: unknown = Reflect.get(server, 'http2Servers');
  if (!(servers instanceof Map) || servers.size !== 1) throw moved('http2Servers');
  const [http2Server] = servers.keys();
  return http2Server;
}

/**
 * Removes grpc-js's stream listener and returns it, so that the caller can invoke it only for gRPC
 * calls: grpc-js would answer every other request with 415.
 */
export function takeStreamListener(http2Server: Http2Server): StreamListener {
  const [listener, ...others] = http2Server.listeners('stream');
  if (listener === undefined || others.length > 0)
    throw moved('http2Servers without exactly one stream listener');
  http2Server.removeAllListeners('stream');
  return (stream, headers, flags, rawHeaders) =>
    Reflect.apply(listener, http2Server, [stream, headers, flags, rawHeaders]);
}

export type StreamListener = (
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  flags: number,
  rawHeaders: readonly string[],
) => void;

function moved(property: string): Error {
  return new Error(`this version of @grpc/grpc-js is not supported: unexpected Server.${property}`);
}

/** Longest delay that a Node timer supports, milliseconds: almost 25 days. */
const MAX_TIMER_MILLIS = 2 ** 31 - 1;

const LONG_UNITS: ReadonlyMap<string, number> = new Map([
  ['H', HOUR],
  ['M', MINUTE],
  ['S', SECOND],
]);

/**
 * Removes a deadline that is longer than a Node timer supports. grpc-js computes with 32-bit
 * numbers, so a client with a one-month deadline would get DeadlineExceeded at once.
 */
export function dropEndlessDeadline(headers: IncomingHttpHeaders): void {
  const timeout = headers['grpc-timeout'];
  if (typeof timeout !== 'string') return;
  const unitMillis = LONG_UNITS.get(timeout.slice(-1));
  if (unitMillis === undefined) return;
  if (Number(timeout.slice(0, -1)) * unitMillis > MAX_TIMER_MILLIS) delete headers['grpc-timeout'];
}
