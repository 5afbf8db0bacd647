/** Reads the TLS files of every client, at its start and again for each connection. */

import { resolve } from 'node:path';
import { toUtf8 } from '../base/decode-text.js';
import { errorMessage } from '../base/errors.js';
import { fileErrorText } from '../base/platform/files/file-error-text.js';
import { readAgain, readAtOnce } from '../base/platform/files/read-at-once.js';
import { loadKeyPair } from '../protocol/tls/key-pair.js';
import { nodeTls } from '../protocol/tls/node-tls.js';
import { parseTrustedCertificates } from '../protocol/tls/x509/trusted-certificates.js';
import type { ClientOptions } from './client.js';
import { ClientConfigError } from './errors.js';
import type { ClientTlsOptions } from './transport/connection-options.js';
import {
  type CurrentTls,
  type HeldTls,
  RENEW,
  type RenewableTls,
  withSecretKey,
} from './transport/current-tls.js';

/** The settings that come from flags. An empty path names no file. */
export interface TlsFlags extends Pick<ClientTlsOptions, 'insecureSkipVerify' | 'serverName'> {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Throws if a certificate, in PEM, must not be used. */
type CertificateRule = (certificate: string) => void;

interface PemFile {
  /** Absolute, because a program may change its directory. Undefined if the PEM was given. */
  readonly path: string | undefined;
  readonly bytes: string | Buffer;
}

type PemFiles = Readonly<Record<'ca' | 'cert' | 'key', PemFile | undefined>>;

/**
 * Reads and checks the files that flags name. Returns undefined if no flag is set. As in etcd, a
 * file of authorities may have no certificates, and then no server is trusted.
 * @throws Error with Go's text
 */
export function tlsOfFlags(flags: TlsFlags, rule?: CertificateRule): ClientTlsOptions | undefined {
  if (!Object.values(flags).some(Boolean)) return undefined;
  const { ca: caPath, cert: certPath, key: keyPath, ...settings } = flags;
  if ((certPath === '') !== (keyPath === '')) {
    throw new Error(
      `KeyFile and CertFile must both be present[key: ${keyPath}, cert: ${certPath}]`,
    );
  }
  const [cert, key] = [namedFile(certPath), namedFile(keyPath)];
  const pair = cert && key && pairOf(cert, key, rule);
  const ca = namedFile(caPath);
  return renewable({ ...settings, ...pair, ...(ca && authoritiesOf(ca)) }, { ca, cert, key }, rule);
}

function namedFile(path: string): PemFile | undefined {
  try {
    return path === '' ? undefined : { path: resolve(path), bytes: readAtOnce(path) };
  } catch (error) {
    throw new Error(fileErrorText('open', path, error), { cause: error });
  }
}

/**
 * Reads the files among the settings of TLS that a program gives as PEM or as paths.
 * @throws ClientConfigError if no connection could be made with these settings
 */
export function withTlsFiles(options: ClientOptions): ClientOptions {
  const { tls, endpoints } = options;
  if (typeof tls !== 'object' || tls === null || isPlain(String(endpoints))) return options;
  const ca = givenFile('ca', tls.ca) ?? givenFile('cacert', tls.cacert);
  const [cert, key] = [givenFile('cert', tls.cert), givenFile('key', tls.key)];
  const pair = { cert: cert?.bytes, key: key?.bytes };
  try {
    if (cert !== undefined && key !== undefined) nodeTls().createSecureContext(pair);
  } catch (error) {
    throw new ClientConfigError(`tls.cert and tls.key cannot be used: ${errorMessage(error)}`);
  }
  const first = withSecretKey({ ...tls, ...pair, ...(ca && { ca: ca.bytes }) });
  return { ...options, tls: renewable(first, { ca, cert, key }) };
}

/** Whether the files of a client with this first endpoint are left unread. */
export function isPlain(endpoint: string): boolean {
  return /^(http|unix):/.test(endpoint);
}

function givenFile(name: string, given: string | Buffer | undefined): PemFile | undefined {
  // Plain JavaScript may give null.
  if (given === undefined || given === null) return undefined;
  if (typeof given !== 'string' || given === '' || given.includes('-----BEGIN')) {
    return { path: undefined, bytes: given };
  }
  let bytes: Buffer;
  try {
    bytes = readAtOnce(given);
  } catch (error) {
    // What was given for the key may be the key in another format, which must stay out of errors.
    const reason = name === 'key' ? '' : `: ${errorMessage(error)}`;
    throw new ClientConfigError(`tls.${name} is neither PEM nor the path of a file${reason}`);
  }
  if (bytes.includes('-----BEGIN')) return { path: resolve(given), bytes };
  throw new ClientConfigError(`tls.${name} names a file that is not PEM: ${given}`);
}

function pairOf(cert: PemFile, key: PemFile, rule?: CertificateRule): HeldTls {
  const pair = loadKeyPair(textOf(cert), textOf(key));
  rule?.(pair.certificate);
  return { cert: pair.certificate, secretKey: pair.key };
}

function authoritiesOf(file: PemFile): ClientTlsOptions {
  const ca = textOf(file);
  parseTrustedCertificates(ca);
  return { ca };
}

function textOf({ bytes }: PemFile): Buffer {
  return toUtf8(Buffer.from(bytes));
}

/** Lets settings follow their files. The pair and the authorities each keep their last good state. */
function renewable(first: HeldTls, files: PemFiles, rule?: CertificateRule): RenewableTls {
  let { ca, cert, key } = files;
  let current = first;
  const renewPair = (): void => {
    if (cert === undefined || key === undefined) return;
    const [newCert, newKey] = [reread(cert), reread(key)];
    if (newCert === cert && newKey === key) return;
    current = { ...current, ...pairOf(newCert, newKey, rule) };
    [cert, key] = [newCert, newKey];
  };
  const renewAuthorities = (): void => {
    const newCa = ca && reread(ca);
    if (newCa === undefined || newCa === ca) return;
    current = { ...current, ...authoritiesOf(newCa) };
    ca = newCa;
  };
  const parts = [
    [cert?.path ?? key?.path, renewPair],
    [ca?.path, renewAuthorities],
  ] as const;
  const renew = (): CurrentTls => {
    let staleness: string | undefined;
    for (const [path, renewPart] of parts) {
      try {
        renewPart();
      } catch (error) {
        staleness ??= `${path} is used as it was before: ${errorMessage(error)}`;
      }
    }
    return staleness === undefined ? current : { ...current, staleness };
  };
  return { ...first, paths: [ca?.path, cert?.path, key?.path], [RENEW]: renew };
}

/** Returns the same object if the file has not changed. */
function reread(file: PemFile): PemFile {
  const { path } = file;
  const bytes = path === undefined ? undefined : readAgain(path);
  if (bytes === undefined || bytes.equals(Buffer.from(file.bytes))) return file;
  // Go's rules skip a block without an end, so the first part of a chain would pass for all of it.
  const text = textOf({ path, bytes });
  if (text.lastIndexOf('-----END') <= text.lastIndexOf('-----BEGIN')) {
    throw new Error(`${path} is incomplete`);
  }
  return { path, bytes };
}
