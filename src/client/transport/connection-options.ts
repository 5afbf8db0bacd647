import type { Clock } from '../../platform/clock.js';
import type { MessageLimits } from './http2-call.js';

/** TLS settings of a client. Certificates and keys are PEM. */
export interface ClientTlsOptions {
  /**
   * Authorities that may sign the server's certificate. Default: the system's trusted authorities.
   */
  readonly ca?: string | Buffer;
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
