import { nodeTls } from './node-tls.js';

/**
 * Returns a list of cipher suites with which OpenSSL accepts RSA keys of 1024 bits or more, as Go
 * does. Since Node.js 24 the default minimum is 2048 bits, even for our own certificate. A list
 * without suites of TLS 1.2 is returned unchanged.
 *
 * @param ciphers in OpenSSL's names; undefined: the default of Node.js
 */
export function ciphersForGoKeys(ciphers: string | undefined): string {
  const list = ciphers ?? nodeTls().DEFAULT_CIPHERS;
  // OpenSSL rejects a security level in a list without suites of TLS 1.2.
  const hasOlderSuites = list.split(':').some((name) => !name.startsWith('TLS_'));
  return hasOlderSuites ? `${list}:@SECLEVEL=1` : list;
}
