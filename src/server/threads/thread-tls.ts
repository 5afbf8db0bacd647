import { nodeClock } from '../../base/platform/time/node-clock.js';
import { CertificateSource, type ReadFile } from '../../protocol/tls/server/certificate-source.js';
import { certificateChecks } from '../../protocol/tls/server/listener-tls.js';
import type { ListenerTls } from '../../protocol/tls/server/tls-acceptor.js';
import type { TlsConfig } from '../../protocol/tls/server/tls-config.js';
import {
  parseTrustedCertificates,
  systemTrustedCertificates,
} from '../../protocol/tls/x509/trusted-certificates.js';

/** The TLS settings of client listeners in a form that can be sent to a thread. */
export interface ThreadTls {
  readonly config: TlsConfig;
  readonly certFile: string;
  readonly keyFile: string;
  /**
   * The trusted CAs as PEM, or `system` for the system's CAs. Undefined if client certificates are
   * not used.
   */
  readonly trusted: string | undefined;
  readonly ciphers: string | undefined;
}

export function threadTls(tls: ListenerTls, config: TlsConfig): ThreadTls {
  const { source, clientAuthorities, ciphers } = tls;
  const pem = config.trustedCaFile === '' ? 'system' : clientAuthorities?.pem.join('\n');
  return {
    config,
    certFile: source.certFile,
    keyFile: source.keyFile,
    trusted: clientAuthorities && pem,
    ciphers,
  };
}

/**
 * Returns the TLS settings for this thread. Like the main thread, this thread picks up renewed
 * certificates.
 */
export async function openThreadTls(settings: ThreadTls, readFile: ReadFile): Promise<ListenerTls> {
  const { config, certFile, keyFile, trusted, ciphers } = settings;
  return {
    endpoint: 'client',
    source: new CertificateSource(certFile, keyFile, readFile),
    clock: nodeClock,
    clientAuthorities:
      trusted === 'system'
        ? await systemTrustedCertificates()
        : trusted === undefined
          ? undefined
          : parseTrustedCertificates(trusted),
    checks: certificateChecks({ config, endpoint: 'client', readFile }),
    minVersion: config.minVersion,
    maxVersion: config.maxVersion,
    watched: [],
    ciphers,
  };
}
