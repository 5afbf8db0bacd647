import type { Clock } from '../../base/platform/time/clock.js';
import type { Endpoint } from '../endpoint.js';
import type { CallListener, CallStart, TransportCall } from './transport.js';

/** Size limits in bytes. */
export interface MessageLimits {
  readonly maxSendBytes: number;
  readonly maxReceiveBytes: number;
}

/**
 * TLS settings of a client. Certificates and keys are PEM, or the paths of such files, which are
 * read again for each connection.
 */
export interface ClientTlsOptions {
  /**
   * Authorities that may sign the server's certificate. Default: the system's trusted authorities.
   */
  readonly ca?: string | Buffer;
  /** Another name for `ca`: that of etcdctl's flag, and of the files of a test server. */
  readonly cacert?: string | Buffer;
  /** The client's certificate and key. Set both or neither. */
  readonly cert?: string | Buffer | undefined;
  readonly key?: string | Buffer | undefined;
  /** Whether to accept any certificate. */
  readonly insecureSkipVerify?: boolean;
  /** Name that the certificate must be valid for. Default: the endpoint's host. */
  readonly serverName?: string | undefined;
}

/** How connections are made and monitored. */
export interface ConnectionOptions extends MessageLimits {
  readonly clock: Clock;
  readonly tls: ClientTlsOptions;
  /** Interval of pings while calls are open, in milliseconds; undefined for no pings. */
  readonly keepaliveMillis: number | undefined;
  /** Whether to send pings even while no calls are open. */
  readonly pingsWhenIdle?: boolean | undefined;
  /** How long to wait for the answer to a ping before the connection counts as broken. */
  readonly keepaliveTimeoutMillis: number;
}

/** A connection on which calls can be opened until it is lost or the server sends GOAWAY. */
export interface Connection {
  readonly isUsable: boolean;
  /** Calls `listener` once when no more calls can be opened on this connection. */
  onUnusable(listener: () => void): void;
  /** Calls `listener` once when the last call has ended and the connection is closed. */
  onClosed(listener: () => void): void;
  openCall(start: CallStart, listener: CallListener): TransportCall;
  /** Opens no more calls, and closes the connection once the open calls have ended. */
  finish(): void;
  /** Closes the connection and ends all its calls. */
  destroy(): void;
}

/** Makes connections with another implementation of HTTP/2 and gRPC than the client's own. */
export interface Connector {
  /** Tells connectors apart where the options of clients are compared as JSON. */
  readonly name: string;
  /** @throws ConnectFailure */
  readonly connect: (
    endpoint: Endpoint,
    options: ConnectionOptions,
    signal: AbortSignal,
  ) => Promise<Connection>;
}
