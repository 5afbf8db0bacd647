import { quoteGo } from '../../base/go-format.js';
import type { TlsConfig, TlsVersion } from '../../protocol/tls/server/tls-config.js';
import type { DiscoveryFlags } from './discovery.js';
import { ProxyStartError } from './proxy-host.js';

/**
 * The flags of `grpc-proxy start`. Durations are in milliseconds, except `resolver-ttl` (seconds)
 * and `self-signed-cert-validity` (years).
 */
export interface GrpcProxyFlags extends DiscoveryFlags {
  readonly 'listen-addr': string;
  readonly 'metrics-addr': string;
  readonly endpoints: readonly string[];
  readonly 'endpoints-auto-sync-interval': number;
  readonly 'dial-keepalive-time': number;
  readonly 'dial-keepalive-timeout': number;
  readonly 'permit-without-stream': boolean;
  readonly 'max-send-bytes': number;
  readonly 'max-recv-bytes': number;
  readonly 'advertise-client-url': string;
  readonly 'resolver-prefix': string;
  readonly 'resolver-ttl': number;
  readonly namespace: string;
  readonly 'data-dir': string;
  readonly 'grpc-keepalive-min-time': number;
  readonly 'grpc-keepalive-interval': number;
  readonly 'grpc-keepalive-timeout': number;
  readonly 'max-concurrent-streams': bigint;
  readonly cert: string;
  readonly key: string;
  readonly cacert: string;
  readonly 'insecure-skip-tls-verify': boolean;
  readonly 'cert-file': string;
  readonly 'key-file': string;
  readonly 'trusted-ca-file': string;
  readonly 'client-crl-file': string;
  readonly 'auto-tls': boolean;
  readonly 'self-signed-cert-validity': bigint;
  readonly 'listen-cipher-suites': readonly string[];
  readonly 'tls-min-version': string;
  readonly 'tls-max-version': string;
  readonly 'cache-max-age': number;
  readonly 'experimental-serializable-ordering': boolean;
  readonly 'experimental-leasing-prefix': string;
  readonly 'experimental-enable-grpc-logging': boolean;
  readonly 'enable-pprof': boolean;
  readonly debug: boolean;
}

const MAX_UINT32 = 2n ** 32n - 1n;

const TLS_VERSIONS: ReadonlyMap<string, TlsVersion> = new Map([
  ['TLS1.2', 'TLSv1.2'],
  ['TLS1.3', 'TLSv1.3'],
]);

/** Checks the values of flags and their combination. @throws ProxyStartError with etcd's text */
export function checkGrpcProxyFlags(flags: GrpcProxyFlags): void {
  const { 'resolver-prefix': prefix, 'resolver-ttl': ttl, 'advertise-client-url': url } = flags;
  if (prefix !== '' && ttl < 1) throw new ProxyStartError(`invalid resolver-ttl ${ttl}`);
  if (prefix === '' && ttl > 0) throw new ProxyStartError('invalid resolver-prefix ""');
  if (prefix !== '' && url === '') throw new ProxyStartError('invalid advertise-client-url ""');
  if (flags['auto-tls'] && flags['self-signed-cert-validity'] === 0n) {
    throw new ProxyStartError('selfSignedCertValidity is invalid,it should be greater than 0');
  }
  if (flags['cache-max-age'] < 0) throw new ProxyStartError('--cache-max-age must not be negative');
  const streams = flags['max-concurrent-streams'];
  if (streams > MAX_UINT32) {
    throw new ProxyStartError(
      `invalid argument "${streams}" for "--max-concurrent-streams" flag: value out of range`,
    );
  }
  const lowest = tlsVersion(flags, 'tls-min-version');
  const highest = tlsVersion(flags, 'tls-max-version');
  if (lowest !== undefined && highest !== undefined && lowest > highest) {
    const [least, most] = [flags['tls-min-version'], flags['tls-max-version']];
    throw new ProxyStartError(`min version (${least}) is greater than max version (${most})`);
  }
  if (lowest === 'TLSv1.3' && flags['listen-cipher-suites'].length > 0) {
    throw new ProxyStartError('cipher suites cannot be configured when only TLS1.3 is enabled');
  }
}

function tlsVersion(
  flags: GrpcProxyFlags,
  name: 'tls-min-version' | 'tls-max-version',
): TlsVersion | undefined {
  const text = flags[name];
  const version = TLS_VERSIONS.get(text);
  if (version !== undefined || text === '') return version;
  const names = [...TLS_VERSIONS.keys()].join(', ');
  throw new ProxyStartError(
    `${name} is invalid: unexpected TLS version ${quoteGo(text)} (must be one of: ${names})`,
  );
}

/** Returns the TLS settings for the clients of the proxy. */
export function listenerTlsConfig(flags: GrpcProxyFlags): TlsConfig {
  const files = ['cert-file', 'key-file', 'trusted-ca-file'] as const;
  return {
    certFile: flags['cert-file'],
    keyFile: flags['key-file'],
    clientCertFile: '',
    clientKeyFile: '',
    trustedCaFile: flags['trusted-ca-file'],
    clientCertAuth: false,
    crlFile: flags['client-crl-file'],
    allowedCommonNames: [],
    allowedHostnames: [],
    isAutomatic: flags['auto-tls'] && files.every((name) => flags[name] === ''),
    selfSignedYears: Number(flags['self-signed-cert-validity']),
    skipClientSanVerification: false,
    cipherSuites: flags['listen-cipher-suites'],
    minVersion: tlsVersion(flags, 'tls-min-version') ?? 'TLSv1.2',
    maxVersion: tlsVersion(flags, 'tls-max-version') ?? 'TLSv1.3',
  };
}
