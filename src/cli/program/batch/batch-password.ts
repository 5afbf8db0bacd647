/** Lets `batch` ask for the user's password once, instead of once for each of its commands. */

import { variableOf } from '../../../base/command-variables.js';
import type { Flags, SecretText } from '../../../base/flags/declaration.js';
import { secretText, splitLogin } from '../../../base/flags/secret-flags.js';
import type { ParsedArguments } from '../../args/flag-set.js';
import { ADDRESS_FLAGS, USER_FLAGS } from '../../catalog/global-flags.js';
import { askSecret } from '../../terminal/prompt.js';
import type { Terminal } from '../../terminal/terminal.js';

/**
 * Returns the command line of `batch`. If it names a user but no password, this asks for the
 * password and adds it as `--password`, which the commands of the batch then inherit.
 */
export async function withPassword(
  input: ParsedArguments<Flags>,
  terminal: Terminal,
): Promise<ParsedArguments<Flags>> {
  const { flags, given } = input;
  const login = given.has('user') ? flags.user : await userOfContext(input, terminal);
  const { user, password: known } = splitLogin(login as SecretText);
  const hasCredentials =
    known !== undefined || given.has('password') || given.has('auth-jwt-token');
  if (user === '' || hasCredentials) return input;
  const password = await askSecret(terminal, 'Password: ');
  const values = { ...flags, password } as typeof flags;
  return { ...input, flags: values, given: new Set([...given, 'password']) };
}

/**
 * Returns the user that `--context` stores, if that user's password must be asked for. Returns an
 * empty string if the context stores the password too, or if variables name the cluster with a login.
 */
async function userOfContext(
  { flags: values, given }: ParsedArguments<Flags>,
  { environment }: Terminal,
): Promise<SecretText> {
  if (!given.has('context')) return '';
  const { ContextsFile } = await import('../../connection/contexts-file.js');
  const file = new ContextsFile({ values, given }, environment);
  const { user = '', password } = await file.get(String(values.context));
  const isSet = (flag: string): boolean => Boolean(environment[variableOf(flag)]);
  const hasVariables = ADDRESS_FLAGS.some(isSet) && USER_FLAGS.some(isSet);
  return password || hasVariables ? '' : secretText(String(user));
}
