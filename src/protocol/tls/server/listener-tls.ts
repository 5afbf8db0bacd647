import { quoteGo } from '../../../base/go-format.js';
import type { Logger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { readWhole } from '../../../base/platform/files/whole-file.js';
import type { Random } from '../../../base/platform/random/random.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { type MemberUrl, splitHostPort } from '../../net/address.js';
import {
  parseTrustedCertificates,
  systemTrustedCertificates,
  type TrustedCertificates,
} from '../x509/trusted-certificates.js';
import { addressCheck, systemResolver } from './address-check.js';
import { CertificateSource, type ReadFile, readNamed } from './certificate-source.js';
import { opensslCiphers } from './cipher-suites.js';
import {
  type CertificateCheck,
  commonNameCheck,
  hostnameCheck,
  revocationCheck,
} from './client-checks.js';
import type { WatchedFile } from './expiry-watch.js';
import { selfSignedPair } from './self-signed.js';
import type { ListenerTls } from './tls-acceptor.js';
import type { TlsConfig } from './tls-config.js';

export interface ListenerTlsOptions {
  readonly endpoint: 'client' | 'peer';
  readonly config: TlsConfig;
  /** The listen URLs; an automatically generated certificate is issued for their hosts. */
  readonly urls: readonly MemberUrl[];
  readonly dataDir: string;
  /** Name of the folder in `dataDir/fixtures` for a generated certificate; default: `endpoint`. */
  readonly fixture?: string | undefined;
  readonly readFile: ReadFile;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * Prepares TLS for the client or the peer listeners, and checks everything that can be checked
 * before the first connection. Returns undefined if there is no certificate.
 * @throws Error with etcd's text
 */
export async function prepareListenerTls(
  options: ListenerTlsOptions,
): Promise<ListenerTls | undefined> {
  const { config, endpoint, logger } = options;
  const ciphers = opensslCiphers(config.cipherSuites);
  const source = await certificateSource(options);
  if (source === undefined) return undefined;
  logger.info(`starting with ${endpoint} TLS`, {
    'tls-info': tlsInfo(config, source),
    'cipher-suites': config.cipherSuites,
  });
  await source.load();
  await checkDialingPair(options);
  return {
    endpoint,
    source,
    clock: options.clock,
    clientAuthorities: await clientAuthorities(options),
    checks: certificateChecks(options),
    minVersion: config.minVersion,
    maxVersion: config.maxVersion,
    ciphers,
    watched: watchedFiles(options, source),
  };
}

/** Adds the check that a client certificate is valid for the client's address. */
export function withAddressCheck(tls: ListenerTls): ListenerTls {
  return { ...tls, checks: [...tls.checks, addressCheck(systemResolver)] };
}

async function certificateSource(
  options: ListenerTlsOptions,
): Promise<CertificateSource | undefined> {
  const { config, endpoint, logger } = options;
  const { certFile, keyFile } = config;
  const isGiven = certFile !== '' || keyFile !== '';
  if (config.isAutomatic && isGiven) {
    logger.warn(`ignoring ${endpoint} auto TLS since certs given`);
  }
  if (isGiven) {
    if (certFile === '' || keyFile === '') {
      throw new Error(
        `KeyFile and CertFile must both be present[key: ${keyFile}, cert: ${certFile}]`,
      );
    }
    return new CertificateSource(certFile, keyFile, options.readFile);
  }
  if (!config.isAutomatic) return undefined;
  const { fs } = options;
  const made = await selfSignedPair({
    ...options,
    directory: `${options.dataDir}/fixtures/${options.fixture ?? endpoint}`,
    hosts: options.urls.map(hostOf).filter((host) => host !== ''),
    validYears: config.selfSignedYears,
  });
  return new CertificateSource(made.certFile, made.keyFile, (path) => readWhole(fs, path));
}

function hostOf(url: MemberUrl): string {
  if (url.scheme.startsWith('unix')) return url.host;
  return splitHostPort(url.host).host;
}

/** Checks at start that the certificate for outgoing connections can be used. */
async function checkDialingPair({ config, readFile }: ListenerTlsOptions): Promise<void> {
  const { clientCertFile: cert, clientKeyFile: key } = config;
  if (cert === '' && key === '') return;
  if (cert === '' || key === '') {
    // The unmatched bracket is in etcd's text, too.
    throw new Error(
      `ClientKeyFile and ClientCertFile must both be present or both absent: key: ${key}, cert: ${cert}]`,
    );
  }
  await new CertificateSource(cert, key, readFile).load();
}

/**
 * Returns the trusted CAs for client certificates. If a CA file is given, clients must present a
 * certificate, even without `--client-cert-auth`.
 */
async function clientAuthorities({
  config,
  readFile,
}: ListenerTlsOptions): Promise<TrustedCertificates | undefined> {
  const { trustedCaFile, clientCertAuth } = config;
  if (trustedCaFile !== '') {
    return parseTrustedCertificates(await readNamed(readFile, trustedCaFile));
  }
  return clientCertAuth ? systemTrustedCertificates() : undefined;
}

/** @throws Error with etcd's text for mutually exclusive settings */
export function certificateChecks({
  config,
  endpoint,
  readFile,
}: Pick<ListenerTlsOptions, 'config' | 'endpoint' | 'readFile'>): CertificateCheck[] {
  const { allowedCommonNames: names, allowedHostnames: hosts } = config;
  if (names.length > 0 && hosts.length > 0) {
    throw new Error(
      `AllowedCNs and AllowedHostnames are mutually exclusive (cns=${quoteList(names)}, hostnames=${quoteList(hosts)})`,
    );
  }
  const checks: CertificateCheck[] = [];
  if (names.length > 0) checks.push(commonNameCheck(names));
  if (hosts.length > 0) checks.push(hostnameCheck(hosts));
  if (config.crlFile !== '') checks.push(revocationCheck(config.crlFile, readFile));
  if (endpoint === 'peer' && !config.skipClientSanVerification) {
    checks.push(addressCheck(systemResolver));
  }
  return checks;
}

function watchedFiles(
  { config, readFile }: ListenerTlsOptions,
  source: CertificateSource,
): WatchedFile[] {
  const named = [config.clientCertFile, config.trustedCaFile].filter((path) => path !== '');
  return [
    { path: source.certFile, readFile: source.readFile },
    ...named.map((path) => ({ path, readFile })),
  ];
}

function quoteList(names: readonly string[]): string {
  return `[${names.map(quoteGo).join(' ')}]`;
}

function tlsInfo(config: TlsConfig, { certFile, keyFile }: CertificateSource): string {
  return [
    `cert = ${certFile}`,
    `key = ${keyFile}`,
    `client-cert=${config.clientCertFile}`,
    `client-key=${config.clientKeyFile}`,
    `trusted-ca = ${config.trustedCaFile}`,
    `client-cert-auth = ${config.clientCertAuth}`,
    `crl-file = ${config.crlFile}`,
  ].join(', ');
}
