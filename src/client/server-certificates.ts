import { X509Certificate } from 'node:crypto';
import { TLSSocket } from 'node:tls';
import { isError, toError } from '../base/errors.js';
import { nodeEnvironment } from '../base/platform/process/node-environment.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { presentedCertificates } from '../protocol/tls/presented-certificates.js';
import { diagnosisText } from './diagnosis.js';
import { type Endpoint, parseEndpoints } from './endpoint.js';
import { diagnoseFailure, proxyFailure } from './failed-connection.js';
import { withProxies } from './proxy.js';
import type { ClientTlsOptions } from './transport/connection-options.js';
import { dial, tunnelTo } from './transport/dial.js';
import { verifyServer } from './transport/verify-server.js';

/** The certificates that a server presents in a TLS handshake. */
export interface ServerCertificates {
  /** The server's own certificate first, then the other certificates that the server sent. */
  readonly chain: readonly X509Certificate[];
  /**
   * Why a client would reject the certificate, as a message for users; undefined if it is valid.
   */
  readonly problem: string | undefined;
}

/**
 * Connects to a server to read its certificates, whether or not they are trusted.
 * @throws Error with a diagnosis if there is no TLS server, or no answer within `timeoutMillis`
 */
export async function serverCertificates(
  text: string,
  tls: ClientTlsOptions,
  timeoutMillis: number,
): Promise<ServerCertificates> {
  const [endpoint] = withProxies(parseEndpoints([text], true), nodeEnvironment);
  if (endpoint === undefined || !endpoint.secure || endpoint.target.kind === 'invalid') {
    throw new Error(`${text}: not the address of a TLS server`);
  }
  const deadline = nodeClock.monotonicMillis() + timeoutMillis;
  const { signal } = new AbortController();
  const tunnel = await tunnelTo(endpoint, nodeClock, signal, timeoutMillis).catch(
    (cause: Error) => {
      throw new Error(diagnosisText(proxyFailure(text, cause.message)), { cause });
    },
  );
  // Offer HTTP/1.1 too, because peer ports do not accept HTTP/2.
  const socket = dial(endpoint, tls, tunnel, ['h2', 'http/1.1']);
  let timer: { cancel(): void } | undefined;
  try {
    await new Promise<void>((resolve, reject) => {
      const remainingMillis = Math.max(0, deadline - nodeClock.monotonicMillis());
      timer = nodeClock.setTimer(remainingMillis, () => {
        reject(Object.assign(new Error('connection timed out'), { code: 'ETIMEDOUT' }));
      });
      socket.once('error', reject);
      socket.once('close', () => reject(new Error('connection closed')));
      socket.once('secureConnect', resolve);
    });
    if (!(socket instanceof TLSSocket)) throw new Error('not a TLS connection');
    return {
      chain: presentedCertificates(socket).map((der) => new X509Certificate(der)),
      problem: await problemOf(socket, endpoint, tls),
    };
  } catch (error) {
    const cause = isError(error) ? error : undefined;
    throw new Error(diagnosisText(diagnoseFailure(text, 'tls', cause)), { cause });
  } finally {
    timer?.cancel();
    socket.on('error', () => {});
    socket.destroy();
  }
}

async function problemOf(
  socket: TLSSocket,
  endpoint: Endpoint,
  tls: ClientTlsOptions,
): Promise<string | undefined> {
  try {
    await verifyServer(socket, endpoint, tls);
    return undefined;
  } catch (error) {
    const cause = toError(error);
    return diagnosisText(diagnoseFailure(endpoint.text, 'tls', cause));
  }
}
