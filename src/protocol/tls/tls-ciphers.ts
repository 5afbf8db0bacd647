import { HAS_SECURITY_LEVELS } from '../../base/platform/network/tls-library.js';
import { nodeTls } from './node-tls.js';

/**
 * Adjusts a list of cipher suites so that OpenSSL accepts RSA keys of 1024 bits or more, as Go
 * does. The default minimum of Node.js is 2048 bits, even for our own certificate. A list
 * without TLS 1.2 suites is returned unchanged.
 *
 * @param ciphers OpenSSL cipher suite names; undefined: the Node.js default
 */
export function ciphersForGoKeys(ciphers: string | undefined): string {
  const list = ciphers ?? nodeTls().DEFAULT_CIPHERS;
  // OpenSSL rejects a security level in a list without TLS 1.2 suites.
  const hasOlderSuites = list.split(':').some((name) => !name.startsWith('TLS_'));
  return HAS_SECURITY_LEVELS && hasOlderSuites ? `${list}:@SECLEVEL=1` : list;
}
