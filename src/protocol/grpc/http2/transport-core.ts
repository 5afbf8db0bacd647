import type { Socket } from 'node:net';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { Clients } from '../clients/clients.js';
import type { Http2Listener, KeepAliveOptions } from '../transport-options.js';
import type { CallConnection, Http2Call } from './http2-call.js';
import type { InputTurns } from './input-turns.js';
import type { Refusal, RequestHead } from './request-head.js';

/** The interface between a transport and its connections. */
export interface TransportCore {
  readonly clock: Clock;
  readonly clients: Clients;
  readonly turns: InputTurns;
  /** Maximum memory of one connection, in bytes. */
  readonly maxHeldBytes: number;
  readonly keepAlive: KeepAliveOptions;
  readonly maxConcurrentStreams: number;
  /** Creates a call; returns undefined if the method is not served. */
  createCall(
    streamId: number,
    head: RequestHead,
    connection: CallConnection,
  ): Http2Call | undefined;
  /** Returns the response to a call of an unknown method. */
  refusalOf(path: string): Refusal;
  /**
   * Returns the handler for plain HTTP requests, or undefined if this connection accepts only gRPC.
   */
  httpOf(socket: Socket): Http2Listener | undefined;
}
