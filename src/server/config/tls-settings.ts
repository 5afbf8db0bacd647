import type { TlsConfig, TlsVersion } from '../../protocol/tls/server/tls-config.js';
import type { Settings } from './settings.js';

export function clientTls(settings: Settings): TlsConfig {
  return {
    certFile: settings.get('cert-file'),
    keyFile: settings.get('key-file'),
    clientCertFile: settings.get('client-cert-file'),
    clientKeyFile: settings.get('client-key-file'),
    trustedCaFile: settings.get('trusted-ca-file'),
    clientCertAuth: settings.get('client-cert-auth'),
    crlFile: settings.get('client-crl-file'),
    allowedCommonNames: [],
    allowedHostnames: settings.get('client-cert-allowed-hostname'),
    isAutomatic: settings.get('auto-tls'),
    skipClientSanVerification: false,
    ...shared(settings),
  };
}

export function peerTls(settings: Settings): TlsConfig {
  return {
    certFile: settings.get('peer-cert-file'),
    keyFile: settings.get('peer-key-file'),
    clientCertFile: settings.get('peer-client-cert-file'),
    clientKeyFile: settings.get('peer-client-key-file'),
    trustedCaFile: settings.get('peer-trusted-ca-file'),
    clientCertAuth: settings.get('peer-client-cert-auth'),
    crlFile: settings.get('peer-crl-file'),
    allowedCommonNames: settings.get('peer-cert-allowed-cn'),
    allowedHostnames: settings.get('peer-cert-allowed-hostname'),
    isAutomatic: settings.get('peer-auto-tls'),
    skipClientSanVerification: settings.get('peer-skip-client-san-verification'),
    ...shared(settings),
  };
}

function shared(settings: Settings) {
  return {
    selfSignedYears: settings.number('self-signed-cert-validity'),
    cipherSuites: settings.get('cipher-suites'),
    minVersion: version(settings.get('tls-min-version'), 'TLSv1.2'),
    maxVersion: version(settings.get('tls-max-version'), 'TLSv1.3'),
  };
}

function version(text: string, unset: TlsVersion): TlsVersion {
  if (text === '') return unset;
  return text === 'TLS1.3' ? 'TLSv1.3' : 'TLSv1.2';
}
