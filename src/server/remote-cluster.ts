import { Client, type ClientOptions } from '../client/client.js';
import type { ClientTlsOptions } from '../client/transport/connection-options.js';
import { loadKeyPair } from '../protocol/tls/key-pair.js';
import { readNamed } from '../protocol/tls/server/certificate-source.js';
import { parseTrustedCertificates } from '../protocol/tls/x509/trusted-certificates.js';
import type { RemoteClusterSettings } from './config/remote-cluster-settings.js';
import { nodePlatform } from './platform.js';

/** The TLS files and settings with which a client identifies itself and verifies the server. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  readonly insecureSkipVerify: boolean;
}

/**
 * Reads the TLS options of a client; undefined if there are none.
 * @throws Error with Go's text
 */
export async function readTlsFiles(files: TlsFiles): Promise<ClientTlsOptions | undefined> {
  const { cert, key, ca, insecureSkipVerify } = files;
  if (cert === '' && key === '' && ca === '' && !insecureSkipVerify) return undefined;
  if ((cert === '') !== (key === '')) {
    throw new Error(`KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`);
  }
  const read = (path: string): Promise<Buffer> => readNamed(nodePlatform.readConfigFile, path);
  const authorities = ca === '' ? undefined : await read(ca);
  if (authorities !== undefined) parseTrustedCertificates(authorities);
  const pair = cert === '' ? undefined : loadKeyPair(await read(cert), await read(key));
  return {
    insecureSkipVerify,
    ...(authorities === undefined ? {} : { ca: authorities }),
    ...(pair === undefined ? {} : { cert: pair.certificate, key: pair.key }),
  };
}

/**
 * Creates a client of another cluster. It connects and logs in at its first call. The TLS files
 * are read once, here.
 * @param options further options; `endpoints` replaces those of the settings
 * @throws Error if a TLS file cannot be read or is invalid
 */
export async function openRemoteCluster(
  { endpoints, caFile, certFile, keyFile, user, password }: RemoteClusterSettings,
  options: Partial<ClientOptions> = {},
): Promise<Client> {
  const files = { ca: caFile, cert: certFile, key: keyFile, insecureSkipVerify: false };
  return new Client({ endpoints, tls: await readTlsFiles(files), user, password, ...options });
}
