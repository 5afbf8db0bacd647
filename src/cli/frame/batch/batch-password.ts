/** Lets `batch` ask for the user's password once, instead of once for each of its commands. */

import type { Flags } from '../../../base/flags/declaration.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { askSecret } from '../terminal/prompt.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * Returns the command line of `batch`. If it names a user but no password, this asks for the
 * password and adds it as `--password`, which the commands of the batch then inherit.
 */
export async function withPassword(
  input: ParsedArguments<Flags>,
  terminal: Terminal,
): Promise<ParsedArguments<Flags>> {
  const { flags, given } = input;
  const user = given.has('user') ? String(flags.user) : await userOfContext(input, terminal);
  const hasCredentials = user.includes(':') || given.has('password') || given.has('auth-jwt-token');
  if (user === '' || hasCredentials) return input;
  const password = await askSecret(terminal, 'Password: ');
  return { ...input, flags: { ...flags, password }, given: new Set([...given, 'password']) };
}

/**
 * Returns the user that `--context` stores, if that user's password must be asked for. Returns an
 * empty string if the context stores the password too, or if a variable supplies a login.
 */
async function userOfContext(
  { flags: values, given }: ParsedArguments<Flags>,
  { environment }: Terminal,
): Promise<string> {
  if (!given.has('context')) return '';
  const { ContextsFile } = await import('../connection/contexts-file.js');
  const file = new ContextsFile({ values, given }, environment);
  const { user = '', password } = await file.get(String(values.context));
  const { ETCDCTL_USER, ETCDCTL_PASSWORD, ETCDCTL_AUTH_JWT_TOKEN } = environment;
  return password || ETCDCTL_USER || ETCDCTL_PASSWORD || ETCDCTL_AUTH_JWT_TOKEN ? '' : String(user);
}
