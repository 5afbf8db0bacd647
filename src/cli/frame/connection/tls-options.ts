/**
 * Reads and checks the files of `--cert`, `--key` and `--cacert`, with etcdctl's error messages.
 * The code for certificates takes long to load, so `client-config.ts` imports this file only if a
 * flag concerns TLS.
 */

import { readFileSync } from 'node:fs';
import { toUtf8 } from '../../../base/decode-text.js';
import { errorMessage } from '../../../base/errors.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import type { ClientOptions } from '../../../client/client.js';
import { loadKeyPair } from '../../../protocol/tls/key-pair.js';
import { parseTrustedCertificates } from '../../../protocol/tls/x509/trusted-certificates.js';
import { badArguments, type CommandFailure } from '../../exit.js';
import type { GlobalValues } from '../catalog/global-flags.js';

export type TlsOptions = NonNullable<ClientOptions['tls']>;

/** The flags that configure TLS. */
type TlsFlags = Pick<
  GlobalValues,
  'cert' | 'key' | 'cacert' | 'insecure-transport' | 'insecure-skip-tls-verify'
>;

/**
 * Returns the TLS options that the flags ask for, or undefined if the flags do not ask for TLS.
 * Even with these options, the client uses no TLS if the first endpoint begins with `http://`.
 * @param discoveryName with `--insecure-discovery=false`, the domain that the server's certificate
 *   must name
 * @throws CommandFailure
 */
export function tlsOptions(
  flags: TlsFlags,
  given: ReadonlySet<string>,
  discoveryName: string | undefined,
): TlsOptions | undefined {
  for (const name of ['cert', 'key', 'cacert'] as const) {
    if (given.has(name) && flags[name] === '') {
      throw badTls(`empty string is passed to --${name} option`);
    }
  }
  const { cert, key, cacert } = flags;
  if ((cert === '') !== (key === '')) {
    throw badTls(`KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`);
  }
  const insecureSkipVerify = flags['insecure-skip-tls-verify'];
  const asked = cert !== '' || cacert !== '' || discoveryName !== undefined;
  if (!asked && flags['insecure-transport'] && !insecureSkipVerify) return undefined;
  return {
    insecureSkipVerify,
    ...(cert === '' ? {} : readPair(cert, key)),
    ...(cacert === '' ? {} : { ca: readAuthorities(cacert) }),
    serverName: discoveryName,
  };
}

function readPair(certPath: string, keyPath: string): Pick<TlsOptions, 'cert' | 'key'> {
  const cert = readPem(certPath);
  const key = readPem(keyPath);
  const pair = checkTls(() => loadKeyPair(cert, key));
  return { cert: pair.certificate, key: pair.key };
}

/**
 * Reads trusted certificates. As in etcdctl, a file with no certificates is accepted, and no server
 * is trusted in that case.
 */
function readAuthorities(path: string): Buffer {
  const pem = readPem(path);
  checkTls(() => parseTrustedCertificates(pem));
  return pem;
}

/** Turns an error in certificates or keys into a CommandFailure, before the command connects. */
function checkTls<Checked>(check: () => Checked): Checked {
  try {
    return check();
  } catch (error) {
    throw badTls(errorMessage(error));
  }
}

function readPem(path: string): Buffer {
  try {
    return toUtf8(readFileSync(path));
  } catch (error) {
    throw badTls(fileErrorText('open', path, error));
  }
}

function badTls(message: string): CommandFailure {
  return badArguments(message);
}
