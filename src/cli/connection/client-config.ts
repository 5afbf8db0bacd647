/** Turns the global flags for TLS and for the login into options of the client, for `Session`. */

import { splitLogin } from '../../base/flags/secret-flags.js';
import type { CredentialOptions } from '../../client/credentials.js';
import type { GlobalValues } from '../catalog/global-flags.js';
import { askSecret } from '../terminal/prompt.js';
import type { Terminal } from '../terminal/terminal.js';
import type { TlsOptions } from './tls-options.js';

/**
 * Returns the TLS options that the flags ask for, or undefined if the flags do not ask for TLS. The
 * code that reads certificates is loaded only if a flag concerns TLS.
 * @param discoveryName with `--insecure-discovery=false`, the domain that the server's certificate
 *   must name
 * @throws CommandFailure
 */
export async function clientTls(
  flags: GlobalValues,
  given: ReadonlySet<string>,
  discoveryName: string | undefined,
): Promise<TlsOptions | undefined> {
  const files = ['cert', 'key', 'cacert'] as const;
  const isPlain =
    discoveryName === undefined &&
    flags['insecure-transport'] &&
    !flags['insecure-skip-tls-verify'] &&
    files.every((name) => flags[name] === '' && !given.has(name));
  if (isPlain) return undefined;
  const { tlsOptions } = await import('./tls-options.js');
  return tlsOptions(flags, given, discoveryName);
}

/**
 * Returns the credentials from the flags, and prompts for the password if it is missing. `--user
 * u:` gives an empty password; the client then does not log in.
 */
export async function authOptions(
  flags: GlobalValues,
  terminal: Terminal,
  context?: string,
): Promise<CredentialOptions> {
  const token = flags['auth-jwt-token'];
  const prompt = context === undefined ? 'Password: ' : `Password for ${context}: `;
  return token === '' ? userOptions(flags, terminal, prompt) : { token };
}

/** Returns a user name and a password. `user` may contain both. Prompts for a missing password. */
export async function userOptions(
  flags: Pick<GlobalValues, 'user' | 'password'>,
  terminal: Terminal,
  prompt: string,
): Promise<CredentialOptions> {
  if (flags.user === '') return {};
  const { user, password } = splitLogin(flags.user, flags.password);
  return { user, password: password ?? (await askSecret(terminal, prompt)) };
}
