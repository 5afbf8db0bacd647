/**
 * Reads and checks the files of `--cert`, `--key` and `--cacert`, with etcdctl's error messages.
 * The code for certificates takes long to load, so `client-config.ts` imports this file only if a
 * flag concerns TLS.
 */

import { errorMessage } from '../../base/errors.js';
import type { ClientOptions } from '../../client/client.js';
import { tlsOfFlags } from '../../client/tls-files.js';
import type { GlobalValues } from '../catalog/global-flags.js';
import { badArguments } from '../exit.js';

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
      throw badArguments(`empty string is passed to --${name} option`);
    }
  }
  const { cert, key, cacert } = flags;
  const insecureSkipVerify = flags['insecure-skip-tls-verify'];
  try {
    const tls = tlsOfFlags({
      ca: cacert,
      cert,
      key,
      insecureSkipVerify,
      serverName: discoveryName,
    });
    return tls ?? (flags['insecure-transport'] ? undefined : {});
  } catch (error) {
    throw badArguments(errorMessage(error));
  }
}
