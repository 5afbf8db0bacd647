import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import {
  namesOfSocket,
  type ServerNames,
  verifyPeer,
} from '../../protocol/tls/x509/peer-certificates.js';
import {
  parseTrustedCertificates,
  systemTrustedCertificates,
  type TrustedCertificates,
} from '../../protocol/tls/x509/trusted-certificates.js';
import type { Endpoint } from '../endpoint.js';
import type { ClientTlsOptions } from './connection-options.js';
import { currentTls } from './current-tls.js';

const trusted = new WeakMap<ClientTlsOptions, Promise<TrustedCertificates>>();

/**
 * Returns the authorities that may sign a server's certificate: the authorities in the options or,
 * by default, the system's trusted authorities. The certificates are parsed only once.
 */
async function authoritiesOf(tls: ClientTlsOptions): Promise<TrustedCertificates> {
  if (tls.ca === undefined) return systemTrustedCertificates();
  const known = trusted.get(tls);
  if (known !== undefined) return known;
  const read = Promise.resolve(tls.ca).then(parseTrustedCertificates);
  trusted.set(tls, read);
  return read;
}

/**
 * Checks the certificate of a server after the TLS handshake. The caller must not send anything
 * before this has succeeded.
 * @throws Error with Go's message
 */
export async function verifyServer(
  socket: Socket,
  { target }: Endpoint,
  tls: ClientTlsOptions,
): Promise<void> {
  if (!(socket instanceof TLSSocket)) return;
  const roots =
    tls.insecureSkipVerify === true ? undefined : (await authoritiesOf(currentTls(tls))).pool;
  const names = namesOf(target, tls);
  verifyPeer(socket, { role: 'server', roots, ...names, nowMillis: nodeClock.wallMillis() });
}

function namesOf(target: Endpoint['target'], { serverName }: ClientTlsOptions): ServerNames {
  if (serverName !== undefined) return { host: serverName };
  if (target.kind === 'unix') return namesOfSocket(target.path);
  return { host: target.kind === 'tcp' ? target.host : 'localhost' };
}
