import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import { HOUR, MINUTE } from '../../base/period.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { Clients } from './clients/clients.js';
import type { RpcCheck, RpcObserver } from './rpc-observer.js';
import type { RpcMethod } from './transport.js';

/** Keep-alive settings of connections. All times are in milliseconds. */
export interface KeepAliveOptions {
  /**
   * Minimum interval between a client's pings. 0 selects the default of Go's gRPC library, 5
   * minutes.
   */
  readonly minTimeMillis: number;
  /** Interval between the server's own pings. 0 disables them. */
  readonly intervalMillis: number;
  /** Time in which a client must answer the server's ping. 0 disables the server's pings. */
  readonly timeoutMillis: number;
}

export type Http2Listener = (request: Http2ServerRequest, response: Http2ServerResponse) => void;

/** A request body on a connection that limits the memory of unfinished requests. */
export interface CountedBody {
  /** Number of bytes that the reader has taken from the body and still keeps; set by the reader. */
  keptBytes: number;
}

/** Options of a transport. */
export interface RpcTransportOptions {
  readonly methods: readonly RpcMethod[];
  readonly clock: Clock;
  /** The clients of the server, to which connections are added. Default: no memory budget. */
  readonly clients?: Clients;
  /**
   * Maximum size of a request message, bytes; default 2097152 (1.5 MiB request plus 512 KiB
   * overhead).
   */
  readonly maxReceiveBytes?: number;
  /** Maximum size of a response message, bytes; default 2147483647. */
  readonly maxSendBytes?: number;
  /** Maximum number of concurrent streams per connection; default 4294967295. */
  readonly maxConcurrentStreams?: number;
  readonly keepAlive?: KeepAliveOptions;
  /** Checks that run in this order before each handler. */
  readonly checks?: readonly RpcCheck[];
  readonly observer?: RpcObserver;
  /** Serves requests other than gRPC calls on TLS connections. If absent, they are refused. */
  readonly http?: Http2Listener | undefined;
}

export const DEFAULT_MAX_RECEIVE_BYTES: number = 1_572_864 + 524_288;
export const DEFAULT_MAX_SEND_BYTES: number = 2 ** 31 - 1;
export const DEFAULT_MAX_STREAMS: number = 2 ** 32 - 1;
export const DEFAULT_KEEP_ALIVE: KeepAliveOptions = {
  minTimeMillis: 5000,
  intervalMillis: 2 * HOUR,
  timeoutMillis: 20_000,
};
/** Minimum interval between a client's pings if `minTimeMillis` is 0. */
export const LIBRARY_MIN_PING_GAP_MILLIS: number = 5 * MINUTE;
