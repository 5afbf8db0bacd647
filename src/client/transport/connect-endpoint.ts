import type { Socket } from 'node:net';
import { isError } from '../../base/errors.js';
import type { ConnectionDiagnosis } from '../diagnosis.js';
import type { Endpoint } from '../endpoint.js';
import type { ConnectionStage } from '../failed-connection.js';
import type { ConnectionOptions } from './connection-options.js';
import { CONNECT_TIMEOUT_MILLIS, dial, tunnelTo, whenConnected } from './dial.js';
import { ClientSession } from './http2/client-session.js';
import { Http2Connection } from './http2-connection.js';

/** A connection attempt failed. */
export class ConnectFailure extends Error {
  readonly diagnosis: ConnectionDiagnosis;

  constructor(diagnosis: ConnectionDiagnosis) {
    super(diagnosis.problem);
    this.name = 'ConnectFailure';
    this.diagnosis = diagnosis;
  }
}

/**
 * Connects to an endpoint and waits for the server's HTTP/2 settings, so that no request is ever
 * sent to something that is not an HTTP/2 server.
 * @throws ConnectFailure
 */
export async function connectEndpoint(
  endpoint: Endpoint,
  options: ConnectionOptions,
  signal: AbortSignal,
): Promise<Http2Connection> {
  if (endpoint.target.kind === 'invalid') {
    const { reason: problem, hint } = endpoint.target;
    const diagnosis = { endpoint: endpoint.text, layer: 'address', problem } as const;
    throw new ConnectFailure({ ...diagnosis, ...(hint === undefined ? {} : { hint }) });
  }
  const attempt = new ConnectAttempt(endpoint, options, signal);
  try {
    const session = await attempt.run();
    return new Http2Connection(endpoint, session, options);
  } catch (error) {
    const { diagnoseAttempt } = await import('./diagnose-attempt.js');
    const cause = isError(error) ? error : undefined;
    throw new ConnectFailure(await diagnoseAttempt(attempt, cause));
  }
}

/** One connection attempt. Remembers the stage that it reached. */
class ConnectAttempt {
  readonly endpoint: Endpoint;
  readonly options: ConnectionOptions;
  readonly signal: AbortSignal;
  stage: ConnectionStage = 'tcp';

  constructor(endpoint: Endpoint, options: ConnectionOptions, signal: AbortSignal) {
    this.endpoint = endpoint;
    this.options = options;
    this.signal = signal;
  }

  async run(): Promise<ClientSession> {
    const tunnel = await tunnelTo(this.endpoint, this.options.clock, this.signal);
    return new Promise((resolve, reject) => {
      const socket = dial(this.endpoint, this.options.tls, tunnel);
      const settle = (error: Error | undefined, session?: ClientSession): void => {
        timer.cancel();
        this.signal.removeEventListener('abort', onAbort);
        if (session !== undefined && error === undefined) {
          resolve(session);
          return;
        }
        socket.destroy();
        reject(error ?? new Error('connection closed'));
      };
      const onAbort = (): void => settle(new Error('client closed'));
      const timer = this.options.clock.setTimer(CONNECT_TIMEOUT_MILLIS, () =>
        settle(Object.assign(new Error('connection timed out'), { code: 'ETIMEDOUT' })),
      );
      this.signal.addEventListener('abort', onAbort, { once: true });
      socket.on('error', settle);
      socket.on('close', () => settle(undefined));
      whenConnected(tunnel ?? socket, () => {
        this.stage = this.endpoint.secure ? 'tls' : 'http2';
      });
      const whenReady = () => {
        this.#verify(socket).then(() => {
          this.stage = 'http2';
          if (!socket.destroyed) this.#openSession(socket, settle);
        }, settle);
      };
      if (this.endpoint.secure) socket.once('secureConnect', whenReady);
      else whenConnected(socket, whenReady);
    });
  }

  /**
   * Checks the certificate of a TLS server. The verification code is not loaded for plaintext
   * connections.
   */
  async #verify(socket: Socket): Promise<void> {
    if (!this.endpoint.secure) return;
    const { verifyServer } = await import('./verify-server.js');
    await verifyServer(socket, this.endpoint, this.options.tls);
  }

  #openSession(
    socket: Socket,
    settle: (error: Error | undefined, session?: ClientSession) => void,
  ): void {
    const session = new ClientSession(socket);
    session.on('error', settle);
    session.once('close', () => settle(undefined));
    session.once('remoteSettings', () => settle(undefined, session));
  }
}
