import { readFile } from 'node:fs/promises';
import { rootCertificates } from 'node:tls';

/**
 * Paths of the CA bundle on various operating systems. As in Go, the first file that exists is
 * used.
 */
const ROOT_FILES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/pki/tls/cacert.pem',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/**
 * Returns the certificates that this system trusts, in PEM. If the system has no certificates,
 * returns the root certificates bundled with Node.js. As in Go programs, SSL_CERT_FILE overrides
 * the path of the CA bundle.
 *
 * Node.js trusts only its own list by default. A company CA that is installed on the system would
 * then work with etcd's etcdctl but not with etcdkit.
 */
export async function systemRoots(
  environment: Readonly<Record<string, string | undefined>> = process.env,
): Promise<string> {
  const named = environment.SSL_CERT_FILE;
  for (const path of named ? [named] : ROOT_FILES) {
    try {
      return await readFile(path, 'utf8');
    } catch {
      // As in Go, continue with the next file.
    }
  }
  return rootCertificates.join('\n');
}
