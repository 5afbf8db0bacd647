import { isError } from '../../base/errors.js';
import type { ConnectionDiagnosis } from '../diagnosis.js';
import type { Endpoint } from '../endpoint.js';
import {
  type ConnectionStage,
  diagnoseFailure,
  diagnoseFirstBytes,
  hasEnded,
  isPlaintext,
  isTlsAlert,
  plaintextExpected,
  proxyFailure,
  tlsExpected,
} from '../failed-connection.js';
import type { ConnectionOptions } from './connection-options.js';
import { currentTls } from './current-tls.js';
import { dial, tunnelTo, whenConnected } from './dial.js';

/** How long to wait for the answer to a probe, which finds out what protocol a server speaks. */
const PROBE_TIMEOUT_MILLIS = 500;
/** How long to wait for a proxy to open the tunnel for a probe. */
const PROBE_TUNNEL_MILLIS = 2_000;

/** A connection attempt that failed, and the stage that it reached. */
export interface FailedAttempt {
  readonly endpoint: Endpoint;
  readonly options: ConnectionOptions;
  readonly signal: AbortSignal;
  readonly stage: ConnectionStage;
}

/**
 * Determines why an attempt failed, and opens a probe connection if necessary. If the proxy does
 * not open a tunnel for the probe, returns the diagnosis of the original attempt.
 */
export async function diagnoseAttempt(
  attempt: FailedAttempt,
  error: Error | undefined,
): Promise<ConnectionDiagnosis> {
  if (isTunnelError(error)) return proxyFailure(attempt.endpoint.text, error.message);
  const known = diagnoseError(attempt, error);
  try {
    return (await diagnoseByProbes(attempt, error)) ?? known;
  } catch (failure) {
    if (isTunnelError(failure)) return known;
    throw failure;
  }
}

function diagnoseError(attempt: FailedAttempt, error: Error | undefined): ConnectionDiagnosis {
  const { text, secure } = attempt.endpoint;
  const { cert, staleness } = currentTls(attempt.options.tls);
  const facts = { secure, hasCertificate: cert !== undefined };
  const found = diagnoseFailure(text, attempt.stage, error, facts);
  if (found.layer !== 'tls' || staleness === undefined) return found;
  const { problem, cause = problem } = found;
  return { ...found, problem: `${problem}; ${staleness}`, cause: `${cause}; ${staleness}` };
}

function isTunnelError(error: unknown): error is Error {
  return isError(error) && error.name === 'TunnelError';
}

/**
 * Opens probe connections if they can reveal more than the failed attempt did. Returns undefined if
 * no probe applies or the probes find nothing.
 * @throws TunnelError
 */
async function diagnoseByProbes(
  attempt: FailedAttempt,
  error: NodeJS.ErrnoException | undefined,
): Promise<ConnectionDiagnosis | undefined> {
  const { stage, signal } = attempt;
  const { text, secure } = attempt.endpoint;
  if (signal.aborted) return undefined;
  if (secure && stage === 'http2' && error?.syscall === 'write') {
    // The server has hung up before our first write, and an alert that gave its reason is lost.
    const { alert } = await probeTls(attempt, 'data');
    return alert && diagnoseError(attempt, alert);
  }
  if (secure) {
    const mayBePlaintext = stage === 'tls' && hasEnded(error);
    if (!mayBePlaintext || !isPlaintext(await probeFirstBytes(attempt))) return undefined;
    return plaintextExpected(text);
  }
  if (stage !== 'http2') return undefined;
  const firstBytes = await probeFirstBytes(attempt);
  // A TLS server closes a plaintext connection, usually without an alert.
  if (
    firstBytes.length === 0 &&
    !signal.aborted &&
    (await probeTls(attempt, 'secureConnect')).speaksTls
  ) {
    return tlsExpected(text);
  }
  return diagnoseFirstBytes(text, firstBytes);
}

interface TlsProbe {
  /** Whether the server has answered the handshake, even with an alert. */
  readonly speaksTls: boolean;
  readonly alert?: Error;
}

/** Makes a TLS handshake, sends nothing else, and waits for an event of the socket or its end. */
async function probeTls(
  attempt: FailedAttempt,
  until: 'secureConnect' | 'data',
): Promise<TlsProbe> {
  const { endpoint, options, signal } = attempt;
  const tunnel = await tunnelTo(endpoint, options.clock, signal, PROBE_TUNNEL_MILLIS);
  const socket = dial({ ...endpoint, secure: true }, options.tls, tunnel);
  return new Promise((resolve) => {
    const settle = (answer: TlsProbe): void => {
      timer.cancel();
      signal.removeEventListener('abort', giveUp);
      socket.destroy();
      resolve(answer);
    };
    const giveUp = (): void => settle({ speaksTls: false });
    const timer = options.clock.setTimer(PROBE_TIMEOUT_MILLIS, giveUp);
    signal.addEventListener('abort', giveUp, { once: true });
    socket.on('error', (error: NodeJS.ErrnoException) =>
      isTlsAlert(error) ? settle({ speaksTls: true, alert: error }) : giveUp(),
    );
    socket.on('close', giveUp);
    socket.once(until, () => settle({ speaksTls: true }));
  });
}

/**
 * Connects again without TLS, sends the start of an HTTP/2 connection, and returns the first bytes
 * of the answer.
 */
async function probeFirstBytes(attempt: FailedAttempt): Promise<Buffer> {
  const { endpoint, options, signal } = attempt;
  const tunnel = await tunnelTo(endpoint, options.clock, signal, PROBE_TUNNEL_MILLIS);
  return new Promise((resolve) => {
    const socket = dial({ ...endpoint, secure: false }, options.tls, tunnel);
    const settle = (bytes: Buffer): void => {
      timer.cancel();
      signal.removeEventListener('abort', giveUp);
      socket.destroy();
      resolve(bytes);
    };
    const giveUp = (): void => settle(Buffer.alloc(0));
    const timer = options.clock.setTimer(PROBE_TIMEOUT_MILLIS, giveUp);
    signal.addEventListener('abort', giveUp, { once: true });
    socket.on('error', giveUp);
    socket.on('close', giveUp);
    socket.once('data', settle);
    whenConnected(socket, () => socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'));
  });
}
